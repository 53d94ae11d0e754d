//! Deterministic simulation testing for the lock cluster: runs the real member code and client logic under
//! injected faults.
//!
//! The members, their disks, the network and the clients run on one thread with a virtual clock. One seed
//! determines all nondeterminism: task order, message delays, and what a crash leaves on a disk. So every
//! failing run is reproducible.
//!
//! | real code | simulated |
//! |---|---|
//! | openraft, the log store, the state machine and snapshots | the disk (`disk`) |
//! | the lock service with its batches, clock and expiry | the network (`network`, `cluster/link`) |
//! | the client's [rules](lock_client::rules): which member to ask, when a session is lost | crashes, pauses, clocks (`runtime`) |
//!
//! So the simulation cannot test sockets, real disks or several threads. The tests of `lock-node` and
//! `lock-client` do.
//!
//! The seed also chooses the network's delays and each disk's speed, which stay fixed for the run (`site`). A
//! new connection costs three round trips.
//!
//! A [run](run()) has two phases. The first injects faults, during which a working quorum must still commit
//! entries (liveness, in `progress`). The second heals all faults, and the cluster must recover in bounded
//! time. The safety checks are in `history` (what clients observed, including a bounded search for
//! linearizability violations) and `cluster/agreement` (all replicas are equal). Tests plant bugs ([`Plant`])
//! to prove that the checks find them.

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
