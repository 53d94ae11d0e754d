//! How a critical section is guarded: the strategies of the laboratory.
//!
//! A service writes its section once (read, compare, write). It calls [`Guards::enter`] before and gets an [`Entry`], which
//! contains the [`WriteRule`]: what the write at the end of the section has to check.
//!
//! | strategy | waits for | rule | right |
//! |---|---|---|---|
//! | `none` | nothing | `Plain` | never |
//! | `process` | a mutex in this instance | `Plain` | with one instance |
//! | `raft` | the lock cluster | `Fenced` | always: the row refuses a holder that has lost its lock |
//! | `raft-unfenced` | the lock cluster | `Plain` | unless a holder is paused for longer than its session lives |
//! | `raft-early` | the lock cluster, until it has read | `Plain` | never: the write comes after the release |
//! | `raft-global` | one lock for the whole shop | `CompareVersion` | always, but buyers of different events wait for each other |
//! | `atomic` | nothing | `Conditional` | always: the condition is on the row that the write changes |
//! | `optimistic` | nothing | `CompareVersion` | always; under contention much work is done twice ([`Attempts`]) |
//! | `row`, `advisory` | a lock of PostgreSQL, in the transaction of the section | `CompareVersion` | always |
//! | `transaction` | nothing | `Plain` | never: the level read committed allows the race |
//! | `serializable` | nothing | `Plain` | always: PostgreSQL refuses an outdated write, and the section begins again |
//! | `etcd`, `consul` | a lock service | `CompareVersion` | always |
//! | `redis` | a key that expires | `Plain` | unless a holder is paused for longer than the key lives |
//! | `redis-checked` | the same key | `CompareVersion` | always, also if Redis loses the key |
//!
//! Requests with different strategies may write to the same row. Those that are always right are also right together: every
//! write changes the row's version, and a write that was computed from an old version is refused.
//!
//! The folder `strategy` has one file for each lock, which says how it works and what breaks it.
//!
//! The table is about seats. Checkout and billing protect the money with [`Guards::enter_charge`] and a [`fence`].
//!
//! Enter before you take a database connection. Otherwise the requests that wait for a lock occupy all connections.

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
pub use queue::Mutexes;
pub use service_kit::{Attempts, pause_after};

/// The earlier name of [`ClientConnection`].
#[deprecated(since = "0.6.0", note = "use `ClientConnection`")]
pub type Client = ClientConnection;
