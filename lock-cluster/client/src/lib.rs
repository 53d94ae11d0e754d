//! The lock cluster's Rust client: acquires named locks, provides their fencing tokens, and detects their
//! loss.
//!
//! This crate is a public interface: other programs may depend on it.
//!
//! ```no_run
//! # async fn example() -> Result<(), lock_client::LockError> {
//! use std::time::Duration;
//! use lock_client::{ClientConfig, LockClient};
//!
//! let client = LockClient::connect(ClientConfig::new(["http://127.0.0.1:8501"])).await?;
//! let grant = client.acquire(&["event/42".to_owned()], Duration::from_secs(30)).await?;
//! // … write, and let the storage check `grant.fencing_token()` …
//! grant.release().await?;
//! # Ok(()) }
//! ```
//!
//! The crate is not on crates.io. In `Cargo.toml`, name the URL of its repository, or your clone:
//! `lock-client = { git = "file:///path/to/last-ticket" }`. The repository's `docs/repair.md` has a complete
//! shop.
//!
//! # How it works
//!
//! * **Locks belong to a session,** a lease that a background task renews with keep-alives. The first acquire
//!   opens it, and all clones of a [`LockClient`] share it. If the session is lost, the next acquire opens a
//!   new one.
//! * **The client's lease expires before the cluster's,** assuming that their clocks run at nearly the same
//!   rate. The client counts the TTL from before it sent its last successful keep-alive, and the cluster from
//!   that keep-alive's arrival. If an administrator breaks a lock, the client learns of it only from its next
//!   keep-alive.
//! * **A timeout is an unknown outcome.** The client retries with the same id, at the leader or another
//!   member, until the caller's deadline. The cluster deduplicates these retries.
//! * **Requests are hedged.** While the client tries other members, it still accepts a slow one's response.
//!   So a distant cluster needs no tuning, only enough time: see [`ClientConfig::ttl`].
//! * **Release on drop.** An acquire that is dropped or times out is released in the background, and so is a
//!   dropped [`Grant`].
//! * **Calls are multiplexed.** A [`LockClient`]'s calls to a member share one connection (the *pipe*, see
//!   [`lock_api`]).
//!
//! [`rules`] contains the protocol logic, without I/O (sans-I/O). The other modules carry out its decisions.
//!
//! # What a lock cannot do
//!
//! A process can pause between checking [`Grant::is_lost`] and writing. Only storage that rejects a stale
//! [`Grant::fencing_token`] is protected against that late write. That method explains the check for a
//! read-modify-write.

mod client;
mod clock;
mod cluster;
mod config;
mod error;
mod grant;
mod hedging;
mod lazy_pipe;
mod pipe;
pub mod rules;
mod session;
mod shared;
mod status;
mod token_floor;
mod transport;

pub use client::LockClient;
pub use cluster::ClusterClient;
pub use config::ClientConfig;
pub use error::LockError;
pub use grant::Grant;
pub use session::KeepAlivePause;
