//! The commands of `loadtest`. Each has a function `run`, which takes its flags and returns the exit status.

pub mod compare;
mod health_probe;
pub mod race;
pub mod run;
pub mod sale;
pub mod throughput;
