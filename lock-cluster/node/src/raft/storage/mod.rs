//! A member's persistent state, and openraft's storage traits on top of it.
//!
//! | in the data directory | module | content |
//! |---|---|---|
//! | `log/` | [`log`] | the write-ahead log: entries and the vote |
//! | `snapshots/` | [`snapshot`] | the newest snapshot |
//! | `identity` | `identity` | the ids of the member, its disk and its cluster |
//!
//! `data_dir` opens all three, after `upgrade` has converted an old format. The `state_machine` is in memory,
//! and openraft rebuilds it from the snapshot and the log at startup.

mod data_dir;
pub(super) mod durable;
pub(crate) mod identity;
pub mod log;
pub mod snapshot;
mod state_machine;
pub(crate) mod upgrade;

pub(crate) use data_dir::DataDir;
pub use state_machine::StateMachine;
