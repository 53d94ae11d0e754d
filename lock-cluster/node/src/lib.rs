//! One member (Raft node) of the lock cluster, as a library for any tokio program and as a standalone binary.
//!
//! This crate is a public interface: other programs may depend on it.
//!
//! A request passes through four layers. Each uses only the layers listed after it:
//!
//! * `http` parses requests and writes responses.
//! * [`service`] turns requests into commands, and batches them into log entries.
//! * [`raft`] persists and replicates the log with openraft. Elsewhere, only [`runtime`] uses openraft, for
//!   its async runtime trait.
//! * [`replica`] holds the state machine (`lock-core`) and the requests that wait for a lock.
//!
//! [`Node`] runs all four: call `Node::start(config).await?`, and finally `node.shutdown().await`.
//! [`HostedNode`] ties a member to the lifecycle of a program that has other work. See the examples
//! `lone_node`, `three_in_one_process` and `client`.
//!
//! # Guarantees
//!
//! These hold as long as a majority of the members keep what they have written to their disks:
//!
//! * **Mutual exclusion.** The cluster grants a lock to one session at a time, and only once a quorum has the
//!   grant on disk. Each grant has a higher fencing token than all earlier grants in the cluster.
//! * **Idempotent retries.** A retried `acquire_id` never causes a second grant, even after an election or a
//!   restart of all members. While the grant is held, the retry returns the same fencing token.
//! * **FIFO order.** Waiters are served in log order. A request for several locks gets all or none, so such
//!   requests cannot deadlock each other. A client that holds one lock while it waits for another still can.
//! * **A session is a lease that never expires early.** It lasts for at least its TTL after its last
//!   successful keep-alive was *sent*, through elections and wall clock changes, assuming that monotonic
//!   clocks run at nearly the same rate. It expires within a second after that, plus the delay of that
//!   keep-alive and the time without a working leader.
//! * **Locks end with their session,** so a vanished client's locks are released when its session expires. A
//!   dropped acquire is usually abandoned at once.
//! * **Linearizable reads** of locks (ReadIndex): the leader first confirms its leadership with a quorum. A
//!   member's status is local, and may be stale.
//!
//! # Limits
//!
//! * **A lock alone does not protect a database: check the fencing token.** A holder can pause for longer
//!   than its TTL between checking its lock and writing. By then, another session may hold the lock. The
//!   database must reject a [fencing token](lock_core::FencingToken) that is lower than the highest it has
//!   seen. For a read-modify-write, it must also check a version at the write. If no two requests share a
//!   token, it can store the token before the read instead.
//! * Without a quorum, nothing is granted and no session expires.
//! * A member that has lost its disk is rejected until it is removed and added again, or joins under a new
//!   id.
//! * Members are trusted: anyone with the cluster's secret can do anything. Clients are not trusted, and
//!   their use of resources is bounded.

pub mod cli;
mod cluster_log;
pub mod config;
pub mod faults;
mod hosted;
mod http;
mod latency_monitor;
pub mod node;
pub mod raft;
mod reachability;
pub mod replica;
pub mod runtime;
pub mod service;
mod stored;
mod timing;

#[cfg(test)]
mod cluster_tests;

pub use config::{ConfigError, Member, NodeConfig, NodeSetup, Secret};
pub use faults::NodeFaults;
pub use hosted::HostedNode;
pub use node::Node;
pub use runtime::{ServiceRt, Tokio};
pub use service::{Batching, LockService};
pub use stored::Stored;
pub use timing::Timing;
