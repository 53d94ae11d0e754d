//! A member of the lock cluster: a library to embed in any tokio program, and a program.
//!
//! This crate is an interface: it is offered to other programs.
//!
//! Each module uses only those after it:
//!
//! * `http` reads requests and writes answers.
//! * [`service`] turns requests into commands, and the replies to commands into answers.
//! * [`raft`] makes all members apply the same commands in the same order, and keeps them on disk. It uses
//!   the consensus library, openraft. Outside of it, only [`runtime`] uses that library, for its async
//!   runtime.
//! * [`replica`] holds the state (`lock-core`) and the requests that wait for a change of it.
//!
//! [`Node`] starts all of them: `Node::start(config).await?`, and `node.shutdown().await` at the end.
//! [`HostedNode`] does the same for a program that has other work. The examples `lone_node`,
//! `three_in_one_process` and `client` show how.
//!
//! # What it guarantees
//!
//! As long as a majority of the members keep what they have written to their disks:
//!
//! * **One holder.** A lock is granted when the grant is on the disks of a majority, and to one session at a
//!   time. Every grant has a higher fencing token than all earlier ones in the whole cluster.
//! * **The same answer again.** A repeated `acquire_id` gets its first answer: from another member, after an
//!   election, and after a restart of all members.
//! * **First come, first served**, in the order of the log. Several names are granted together or not at all,
//!   so that acquires never deadlock.
//! * **A session lives for its time to live** after its last keep-alive was *sent*, through elections and
//!   changes of any wall clock. It ends at most a second and an election later.
//! * **A client that leaves holds nothing**: a dropped acquire ends at once, and the rest with the session.
//! * **A look is up to date**: a leader that a majority has confirmed after the request answers it.
//!
//! # What it does not guarantee
//!
//! * **A lock alone does not protect a database: check the token.** A holder can be stopped for longer than
//!   its time to live, between its last look at the lock and its write. By then another session may hold the
//!   lock. Only a database that refuses lower [fencing tokens](lock_core::FencingToken) than the highest that
//!   it has seen is safe.
//! * Without a majority nothing is granted, and no session ends.
//! * A member whose disk was lost must come back under a new id, or be removed first. Otherwise it is
//!   refused.
//! * Members are trusted: one that knows the secret can do anything. Clients are not trusted, and everything
//!   they use is limited.

pub mod cli;
pub mod config;
pub mod faults;
mod hosted;
mod http;
pub mod node;
pub mod raft;
mod reachability;
pub mod replica;
pub mod runtime;
pub mod service;
mod slowness;
mod stored;
mod timing;

#[cfg(test)]
mod cluster_tests;

pub use config::{ConfigError, Member, NodeConfig, NodeSetup, Secret};
pub use faults::NodeFaults;
pub use hosted::HostedNode;
pub use node::Node;
pub use runtime::{ServiceRt, Tokio};
pub use service::LockService;
pub use stored::Stored;
pub use timing::Timing;
