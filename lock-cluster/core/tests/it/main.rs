//! Tests of the state machine: readable scripts, a comparison with a simple model, and limits.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "the test harness captures it")]
// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]

mod corrupt_snapshots;
mod histories;
mod limits;
mod model;
mod properties;
mod queries;
mod reference;
mod restore;
mod scale;
mod scripts;
mod values;
