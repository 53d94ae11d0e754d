//! `last-ticket exercise` without the shop. It builds in seconds, and the tests of this crate run it.

use std::process::ExitCode;

use clap::Parser as _;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    exercises::run(exercises::ExerciseArgs::parse()).await
}
