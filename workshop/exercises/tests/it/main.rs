//! The judge as a learner uses it: the real program, with real programs in Python, JavaScript, Rust and sh.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "the test harness captures it")]
#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod attempts;
mod bad_programs;
mod calls;
mod causes;
mod clocks;
mod commands;
mod javascript;
mod loops;
mod mutants;
mod outages;
mod plan;
mod python;
mod runtimes;
mod starters;
mod support;
mod worlds;
