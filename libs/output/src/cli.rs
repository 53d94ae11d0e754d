//! Prints clap's help, errors and shell completions through this crate's streams.
//!
//! clap's own printing functions ignore a full disk, or panic at a closed pipe.

use std::process::ExitCode;

use crate::{stderr, stdout};

/// Prints the help, the version, or a usage error. Returns `error_status` for a usage error, and otherwise 0.
pub fn usage(error: &clap::Error, error_status: u8) -> ExitCode {
    let (stream, status) = if error.use_stderr() { (stderr(), error_status) } else { (stdout(), 0) };

    // On a terminal, let clap print, so that it chooses the colours.
    let is_printed = stream.is_terminal() && error.print().is_ok();
    if !is_printed {
        stream.print(error.render());
    }
    status.into()
}

/// Prints a program's shell completion script.
pub fn completions(shell: clap_complete::Shell, mut command: clap::Command, program: &str) {
    clap_complete::generate(shell, &mut command, program, &mut stdout());
}
