//! Parses and checks the command line of a program inside the test's own process.

use std::ffi::OsString;

use clap::{Command, Parser};

/// Parses a command line as if no environment variable were set. `clippy.toml` forbids clap's own methods for
/// that.
///
/// # Panics
/// If the command line is wrong.
#[track_caller]
pub fn parse_flags<P: Parser>(words: impl IntoIterator<Item: Into<OsString> + Clone>) -> P {
    try_parse_flags(words).unwrap_or_else(|error| panic!("{error}"))
}

/// Like [`parse_flags`], for a command line that may be wrong.
///
/// # Errors
/// The error that the program would print.
pub fn try_parse_flags<P: Parser>(
    words: impl IntoIterator<Item: Into<OsString> + Clone>,
) -> Result<P, clap::Error> {
    #[expect(clippy::disallowed_methods, reason = "this is its replacement")]
    let matches = service_kit::args::without_variables(P::command()).try_get_matches_from(words)?;
    P::from_arg_matches(&matches)
}

/// Checks that each flag of a program and of its subcommands has an environment variable and a help text. The
/// variable must not collide with one that Kubernetes sets.
#[track_caller]
pub fn check_flags(command: Command) {
    command.clone().debug_assert();
    let mut missing = Vec::new();
    check(&command, &mut missing);
    assert!(missing.is_empty(), "{missing:#?}");
}

fn check(command: &Command, missing: &mut Vec<String>) {
    for flag in command.get_arguments() {
        let Some(long) = flag.get_long() else { continue };
        let of = || format!("--{long} of {}", command.get_name());
        if flag.get_env().is_none() {
            missing.push(format!("{} has no environment variable", of()));
        }
        if flag.get_env().is_some_and(|name| is_set_by_kubernetes(&name.to_string_lossy())) {
            missing.push(format!("{} has a variable that a Service of Kubernetes can set", of()));
        }
        if flag.get_help().is_none() {
            missing.push(format!("{} has no help text", of()));
        }
    }
    command.get_subcommands().for_each(|command| check(command, missing));
}

/// A Service `x` sets `X_PORT`, `X_PORT_80_TCP…`, `X_SERVICE_HOST` and `X_SERVICE_PORT…`.
fn is_set_by_kubernetes(name: &str) -> bool {
    // This name is released, so `only_own_variables` looks at its value instead.
    name != "GATEWAY_PORT"
        && (name.ends_with("_PORT") || name.contains("_PORT_") || name.ends_with("_SERVICE_HOST"))
}
