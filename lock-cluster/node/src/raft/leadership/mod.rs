//! Decides when leadership changes. Safety never depends on these modules, only availability.
//!
//! * `timers` triggers heartbeats and elections.
//! * `health` detects a leader that cannot commit, which then pauses its heartbeats.
//! * `transfer` transfers leadership before a graceful shutdown.

mod health;
mod timers;
mod transfer;

#[cfg(test)]
pub(super) use timers::HEARTBEAT;
pub(super) use timers::Timers;
pub use timers::without_lease;
