//! Prints clap's help, errors and shell completions through this crate's streams.
//!
//! clap's own printing functions ignore a full disk, or panic at a closed pipe.

use std::process::ExitCode;

use clap::Command;
use clap::builder::PossibleValuesParser;
use clap_complete::Shell;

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
pub fn completions(shell: Shell, mut command: Command, program: &str) {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, program, &mut script);
    let mut script = String::from_utf8_lossy(&script).into_owned();

    // clap_complete 4.6 encodes a hyphen in the program's name in two ways, so no subcommand would match.
    if shell == Shell::Bash {
        script = script.replace(&program.replace('-', "__subcmd__"), &program.replace('-', "__"));
    }
    stdout().print(script);
}

/// Makes the flag `--long` of a command and its subcommands complete these values. clap cannot see the values
/// of a flag with its own parser. This replaces that parser, so use the result only for [`completions`].
pub fn complete_values(command: Command, long: &str, values: &PossibleValuesParser) -> Command {
    command
        .mut_subcommands(|subcommand| complete_values(subcommand, long, values))
        .mut_args(|arg| if arg.get_long() == Some(long) { arg.value_parser(values.clone()) } else { arg })
}
