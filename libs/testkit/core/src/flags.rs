//! Parses and checks the command line of a program inside the test's own process.

use std::ffi::OsString;

use clap::{Command, Parser};

/// Parses a command line as if no environment variable were set. `clippy.toml` forbids clap's own parsing
/// methods, which would read the variables of the developer's shell.
///
/// # Panics
/// If the command line is invalid.
#[track_caller]
pub fn parse_flags<P: Parser>(args: impl IntoIterator<Item: Into<OsString> + Clone>) -> P {
    try_parse_flags(args).unwrap_or_else(|error| panic!("{error}"))
}

/// Like [`parse_flags`], for a command line that may be invalid.
///
/// # Errors
/// The error that the program would print.
pub fn try_parse_flags<P: Parser>(
    args: impl IntoIterator<Item: Into<OsString> + Clone>,
) -> Result<P, clap::Error> {
    #[expect(clippy::disallowed_methods, reason = "this is its replacement")]
    let matches = service_kit::args::without_variables(P::command()).try_get_matches_from(args)?;
    P::from_arg_matches(&matches)
}

/// Checks that each long flag of a program and its subcommands has an environment variable and a help text.
/// The variable must not collide with one that Kubernetes sets.
#[track_caller]
pub fn check_flags(command: Command) {
    command.clone().debug_assert();

    let mut violations = Vec::new();
    collect_violations(&command, &mut violations);
    assert!(violations.is_empty(), "{violations:#?}");
}

/// Adds a message for each rule of [`check_flags`] that `command` or one of its subcommands breaks.
fn collect_violations(command: &Command, violations: &mut Vec<String>) {
    for flag in command.get_arguments() {
        let Some(long_name) = flag.get_long() else { continue };
        let label = format!("--{long_name} of {}", command.get_name());

        match flag.get_env() {
            None => violations.push(format!("{label} has no environment variable")),
            Some(variable) if collides_with_kubernetes(&variable.to_string_lossy()) => {
                violations.push(format!("{label} has a variable that a Service of Kubernetes can set"));
            }
            Some(_) => {}
        }
        if flag.get_help().is_none() {
            violations.push(format!("{label} has no help text"));
        }
    }

    for subcommand in command.get_subcommands() {
        collect_violations(subcommand, violations);
    }
}

/// Whether Kubernetes may set this variable in a pod. For a Service named `x`, it sets `X_PORT`,
/// `X_PORT_80_TCP…`, `X_SERVICE_HOST` and `X_SERVICE_PORT…`.
fn collides_with_kubernetes(variable: &str) -> bool {
    // This name is documented, so it stays. Instead, `service_kit::args::only_own_variables` ignores the
    // variable if its value looks like one from Kubernetes.
    if variable == "GATEWAY_PORT" {
        return false;
    }
    variable.ends_with("_PORT") || variable.contains("_PORT_") || variable.ends_with("_SERVICE_HOST")
}
