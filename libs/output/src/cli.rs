//! Prints what clap produces. Its own functions ignore a full disk, or panic at a closed pipe.

use std::process::ExitCode;

use crate::{stderr, stdout};

/// Prints the help, the version, or a usage error. Returns `wrong` as the exit status in the last case.
pub fn usage(error: &clap::Error, wrong: u8) -> ExitCode {
    let (stream, status) = if error.use_stderr() { (stderr(), wrong) } else { (stdout(), 0) };
    // On a terminal, let clap print, so that it chooses the colours.
    if !stream.is_terminal() || error.print().is_err() {
        stream.print(error.render());
    }
    status.into()
}

/// Prints a program's shell completion script.
pub fn completions(shell: clap_complete::Shell, mut command: clap::Command, program: &str) {
    clap_complete::generate(shell, &mut command, program, &mut stdout());
}
