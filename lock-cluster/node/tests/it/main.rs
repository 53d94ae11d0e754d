//! A lock cluster as its clients see it: three real nodes on loopback, real HTTP, real disks.
//!
//! Most tests run the nodes inside the test's process, where one can be shut down and started again; those
//! about `kill -9` run the program. Each test starts its own cluster.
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
