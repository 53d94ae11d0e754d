//! Log replication with Raft: the adapters and policies around [openraft](https://docs.rs/openraft).
//!
//! openraft implements the protocol: elections, replication, the commit rule, joint consensus and ReadIndex.
//! This module supplies the rest:
//!
//! | folder | responsibility |
//! |---|---|
//! | `storage` | the [write-ahead log](log), [snapshots](snapshot), the state machine and the data directory |
//! | `transport` | encrypted connections to the other members: handshake, replication stream and RPCs |
//! | `membership` | bootstrap, learner promotion and reconfiguration |
//! | `leadership` | heartbeat and election timers, leadership transfer, and the leader's health |
//! | `integrity` | checks that stop a member whose data is lost, stale or diverged |
//!
//! [`Consensus`] is the handle that the lock service uses, and `start` creates it. The folders add their own
//! methods to it. `status` and `log_tail` report its state, and `address_book` tracks address changes.

mod address_book;
mod consensus;
mod ids;
pub(crate) mod integrity;
pub(crate) mod leadership;
mod log_tail;
pub(crate) mod membership;
mod settings;
mod start;
mod status;
pub(crate) mod storage;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod transport;
pub mod types;

pub(crate) use address_book::AddressBook;
pub(crate) use consensus::nodes;
pub use consensus::{Consensus, Pending};
pub use ids::{ClusterId, DiskId};
pub use leadership::without_lease;
pub(crate) use settings::SNAPSHOT_EVERY;
pub(crate) use storage::identity::{Identity, LOST_DATA_HELP};
pub use storage::{StateMachine, log, snapshot};
pub use transport::{CommitHold, limits};
pub use types::{Batch, Cfg, PeerNode};
