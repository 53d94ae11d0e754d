//! A simulation of the lock cluster: the real nodes and the real rules of the client, in a world that repeats
//! exactly.
//!
//! This crate is internal: it is not offered to other programs.
//!
//! The nodes, their disks, the network and the clients run on one thread with a virtual clock. Everything
//! that is random on real machines (the order of tasks, the delay of a message, what a crash leaves on a
//! disk) comes from one seed. So a run that found an error can be repeated as often as needed.
//!
//! | real code | model |
//! |---|---|
//! | the consensus library, the log store, the state machine and snapshots | the disk (`disk`) |
//! | the lock service with its batches, clock and expiry | the network (`network`, `cluster/link`) |
//! | the client's [rules](lock_client::rules): which node to ask, when a session is lost | crashes, pauses, clocks (`runtime`) |
//!
//! So the simulation cannot test sockets, real disks or several threads. The tests of `lock-node` and
//! `lock-client` do.
//!
//! The seed also chooses the network's delays and each disk's speed, which stay fixed for the run (`site`).
//! A new connection costs three round trips.
//!
//! A [run](run()) has two parts. In the first part faults happen. If they leave a majority of the nodes
//! working, that majority must still commit entries (`progress`). In the second part everything is repaired,
//! and the cluster has to recover in bounded time. The checks are in `history` (what clients saw) and in
//! `cluster/agreement` (all replicas are equal). Tests plant bugs ([`Plant`]) to prove that the checks find
//! them.

mod admin;
mod client;
mod cluster;
mod disk;
mod faults;
mod history;
mod network;
mod plan;
mod progress;
mod run;
mod runtime;
pub mod scenarios;
mod site;
mod trace;
mod world;

pub use plan::{Plan, Plant};
pub use run::{Report, run};
pub use world::Counts;
