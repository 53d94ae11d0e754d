//! A lock cluster as its clients see it: real nodes on loopback, real HTTP, real disks.
//!
//! `process`, `faults` and `safeguards` run the `lock-node` binary. The other modules run their nodes inside
//! the test's process. No two tests share a cluster.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "the test harness captures it")]

mod admin;
mod api;
mod backup;
mod bad_input;
mod balancer;
mod cancelled;
mod client;
mod cluster;
mod examples;
mod failover;
mod faults;
mod load;
mod locks;
mod membership;
mod openapi;
mod pipe;
mod piped_client;
mod process;
mod proxy;
mod safeguards;
mod sessions;
