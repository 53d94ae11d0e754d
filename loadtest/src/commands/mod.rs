//! The commands of `loadtest`. Each has a function `run`, which takes its flags and returns the exit status.
//!
//! `compare` and `sale` only plan and send. They hand their `results` to `load_test`, which does the rest.

pub mod compare;
mod k6_outcome;
mod load_test;
mod results;
pub mod run;
pub mod sale;
mod signals;
pub mod throughput;
mod venue;

#[cfg(test)]
pub(crate) use self::load_test::conclude;
