//! Concurrency control: interchangeable strategies that protect a read-modify-write critical section.
//!
//! They include distributed locks with and without fencing tokens, database locks, optimistic locking and
//! conditional updates. Some are deliberately unsafe, to demonstrate a race condition.
//!
//! A service implements its critical section once: read, decide, write. It first calls [`Guards::enter`],
//! which acquires the strategy's lock, if any. The resulting [`Entry`] contains the [`WriteRule`]: the
//! condition that the final write must check.
//!
//! The table in [`Strategy::properties`](ticketing_types::Strategy::properties) defines each strategy's lock,
//! its write check, and when it can oversell. This crate implements that table. The files in `strategy/`
//! explain how each distributed or database lock works, and how it can fail.
//!
//! Strategies that never oversell can be mixed on one row. Every write increments the row's version, and a
//! write that was computed from a stale version is rejected.
//!
//! Inventory protects its seats in this way. Checkout and billing prevent double charges with
//! [`Guards::enter_charge`] and a [`fence`].
//!
//! Call `enter` before taking a database connection. Otherwise the requests that wait for a lock exhaust the
//! connection pool.

#![allow(missing_docs, reason = "a name that says everything needs no comment")]

mod args;
mod cluster_check;
mod connection;
mod default_strategy;
mod entry;
mod error;
mod experiments;
pub mod fence;
mod guards;
mod handoff;
mod metrics;
mod observer;
mod queue;
mod strategy;
mod wait_times;

pub use args::{ChargeArgs, GuardArgs, HandoffArgs, LockServerArgs};
pub use cluster_check::ShopRun;
pub use connection::ClientConnection;
pub use default_strategy::ServerProbe;
pub use entry::{Entry, WriteRule};
pub use error::GuardError;
pub use guards::Guards;
pub use lock_client::ClientConfig;
pub use observer::{ObservedSection, ObservedWrite, Observer};
