//! Keeps a shop from selling unless its four databases belong together (decision 0037).
//!
//! If one database is replaced with an empty one, its service loses all record of earlier sales, so a retry
//! would be charged again, or a seat sold again. The same can happen with an older copy, or with two
//! instances of one service on different databases. To detect all three:
//!
//! 1. Each database has a random id, such as `checkout-3f9a0c61d2e4`.
//! 2. A service's *partners* are the services that it calls, or that call it. Before an instance first
//!    exchanges a write with one, it adds a *mark* to its own database. It renews the mark after each second
//!    with such writes.
//! 3. Each call between services, each health check and each response has these ids in a header. The partner
//!    stores the database ids and the latest mark: before an instance's first write, and then in the
//!    background.
//! 4. A database with another id than the stored one was replaced. One that lacks the stored mark is an older
//!    copy.
//!
//! | file | what it does |
//! |---|---|
//! | `id.rs` | the ids and marks, and their text form |
//! | `header.rs` | what one instance says about the databases |
//! | `mismatch.rs` | compares the instances, and says what to do |
//! | `store.rs` | reads and writes the ids |
//! | `known.rs` | an instance's cached ids, and what it must add to them |
//! | `cache.rs` | keeps those ids in step with the database |
//! | `partners.rs` | checks one instance's calls and responses |

mod cache;
mod header;
mod id;
mod known;
mod mismatch;
mod partners;
mod store;

pub use id::Service;
pub use mismatch::Mismatch;
pub use partners::Partners;
