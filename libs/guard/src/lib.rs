//! The strategies that protect a critical section.
//!
//! A service writes its section once (read, decide, write). It calls [`Guards::enter`] before and gets an
//! [`Entry`], which contains the [`WriteRule`]: what the write at the end of the section has to check.
//!
//! The table in [`Strategy::properties`](ticketing_types::Strategy::properties) says which lock each
//! strategy takes, what its write checks, and when it can oversell. This crate does what it says.
//!
//! Requests with different strategies may write to the same row. Those that never oversell are also right
//! together: every write changes the row's version, and a write that was computed from an old version is
//! refused.
//!
//! The folder `strategy` has one file for each lock, which says how it works and what breaks it.
//!
//! That table is about seats. Checkout and billing protect the money with [`Guards::enter_charge`] and a
//! [`fence`].
//!
//! Enter before you take a database connection. Otherwise the requests that wait for a lock occupy all
//! connections.
//!
//! This crate is internal: it is not offered to other programs.

#![allow(missing_docs, reason = "a name that says everything needs no comment")]

mod admission;
mod args;
mod connection;
mod cost;
mod default_strategy;
mod entry;
mod error;
mod experiments;
pub mod fence;
mod guards;
mod observer;
mod passing;
mod queue;
mod strategy;
mod wait_times;

pub use admission::ShopRun;
pub use args::{ChargeArgs, GuardArgs, PassingArgs, RivalArgs};
pub use connection::ClientConnection;
pub use default_strategy::ServerProbe;
pub use entry::{Entry, WriteRule};
pub use error::GuardError;
pub use guards::Guards;
pub use lock_client::ClientConfig;
pub use observer::{ObservedSection, ObservedWrite, Observer};
pub use queue::Mutexes;
pub use service_kit::{Attempts, pause_after};

/// The earlier name of [`ClientConnection`].
#[deprecated(since = "0.6.0", note = "use `ClientConnection`")]
pub type Client = ClientConnection;
