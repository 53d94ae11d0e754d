//! The payment gateway's business logic, without HTTP or SQL.
//!
//! | module | what it contains |
//! |---|---|
//! | [`card`] | the behaviour of each test card |
//! | [`history`] | the ledger entries of one reference, and their sums |
//! | [`ledger`] | executes a call: reads, decides, appends |
//! | [`rules`] | turns a call into a new ledger entry, a replay or a rejection |

pub(crate) mod card;
pub(crate) mod history;
pub(crate) mod ledger;
pub(crate) mod rules;
