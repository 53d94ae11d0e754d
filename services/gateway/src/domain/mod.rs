//! What the card gateway decides, without HTTP and without SQL.
//!
//! | module | what it has |
//! |---|---|
//! | [`card`] | the behaviour of each test card |
//! | [`history`] | the ledger lines of one reference, and their sums |
//! | [`ledger`] | executes a call: reads, decides, appends |
//! | [`rules`] | decides on a call: a new ledger line, or a refusal |

pub(crate) mod card;
pub(crate) mod history;
pub(crate) mod ledger;
pub(crate) mod rules;
