//! Tests of the test helpers.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod cluster;
mod database;
mod environment;
mod program;
mod tools;
