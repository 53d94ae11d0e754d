//! `last-ticket exercise` without the shop. It builds in seconds, and the tests of this crate run it.

use std::process::ExitCode;

use clap::Parser as _;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let output = kit_output::Output::start("exercises");
    let status = match exercises::ExerciseArgs::try_parse() {
        Ok(args) => exercises::run(args).await,
        Err(error) => kit_output::usage(&error, 2),
    };
    output.finish(status, exercises::COULD_NOT_RUN)
}
