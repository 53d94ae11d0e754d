//! Replicates the log: everything that uses the consensus library (openraft).
//!
//! The library does elections, replication, the commit rule, changes of members and linearizable reads. It
//! decides when a follower needs a snapshot. It needs from us:
//!
//! | what | where |
//! |---|---|
//! | a durable log and a durable vote | [`log`] |
//! | a state machine | `state_machine`, which applies entries to the [replica](crate::replica) |
//! | snapshots | [`snapshot`] |
//! | a network | `peer`: encrypted connections to the other members |
//! | settings | `settings` |
//! | the times of heartbeats and elections | `timers`, and `health` for a leader that must give way |
//!
//! `consensus` is the handle that the service uses, and `start` makes it. `membership` and `promotion` change
//! the members. `members` and `identity` make sure that a member keeps its disk and its cluster. `addresses`
//! knows where the members are. `status` and `tail` report. `hand_over` finds a successor for a leader that
//! stops.

mod addresses;
mod commit_hold;
mod consensus;
mod durable;
#[cfg(test)]
pub(crate) mod flush_tests;
mod hand_over;
mod health;
pub(crate) mod identity;
mod ids;
#[cfg(test)]
mod joining_tests;
pub mod log;
mod members;
mod membership;
pub(crate) mod peer;
mod promotion;
mod settings;
pub mod snapshot;
mod start;
mod state_machine;
mod status;
mod tail;
mod timers;
pub mod types;

pub(crate) use addresses::AddressBook;
pub use commit_hold::{COMMIT_HELD, CommitHold};
pub(crate) use consensus::nodes;
pub use consensus::{Consensus, Pending};
pub(crate) use identity::{Identity, LOST_DATA_HELP};
pub use ids::{ClusterId, DiskId};
pub use peer::pace;
pub(crate) use settings::SNAPSHOT_EVERY;
pub use state_machine::StateMachine;
pub use timers::without_lease;
pub use types::{Batch, Cfg, PeerNode};
