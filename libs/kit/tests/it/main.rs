//! The kit over real sockets: a service of a few routes, and the clients that call it.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a verdict")]

mod faults;
mod instances;
mod peer;
mod profile;
mod reserved_port;
mod responses;
mod shutdown;
mod support;
