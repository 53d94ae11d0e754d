//! `last-ticket exercise` without the shop. It builds in seconds, and the tests of this crate run it.

use std::process::ExitCode;

use clap::Parser as _;

/// The exit status for an invalid command line.
const USAGE_ERROR: u8 = 2;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let output = kit_output::Output::start("exercises");
    let status = match exercises::ExerciseArgs::try_parse() {
        Ok(args) => exercises::run(args).await,
        Err(error) => kit_output::usage(&error, USAGE_ERROR),
    };
    output.finish(status, exercises::COULD_NOT_RUN)
}
