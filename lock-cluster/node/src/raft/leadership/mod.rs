//! Decides when leadership changes. Safety never depends on these modules, only availability.
//!
//! * `timers` triggers heartbeats and elections.
//! * `health` detects a leader that cannot commit, which then pauses its heartbeats.
//! * `transfer` transfers leadership before a graceful shutdown.
//! * `monitor` only logs these changes.

mod health;
mod monitor;
mod timers;
mod transfer;

pub(crate) use monitor::LeaderMonitor;
#[cfg(test)]
pub(super) use timers::HEARTBEAT;
pub(super) use timers::Timers;
pub use timers::without_lease;
