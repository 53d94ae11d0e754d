//! Integration tests for `service-kit`: a small service and its clients, in-process and over sockets.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod faults;
mod header_check;
mod instances;
mod peer;
mod profile;
mod reserved_port;
mod responses;
mod shutdown;
mod support;
