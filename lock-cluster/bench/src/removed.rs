//! Error messages that name the replacements for commands and flags removed since version 0.1.

use clap::error::{ContextKind, ErrorKind};

/// Turns "unexpected argument" into advice, if the argument once existed.
pub(crate) fn explain(error: clap::Error) -> clap::Error {
    let argument = error.get(ContextKind::InvalidArg).map(ToString::to_string).unwrap_or_default();
    let advice = match argument.as_str() {
        "sessions" => "use --clients; each client has its own session",
        "names" | "steady" => "use --rounds and --measure-ms for a long run, and watch the members with top",
        "--warm-up-ms" => "the warm-up is a third of --measure-ms",
        "--shared" | "--ttl-seconds" => {
            "each client has its own session with a fixed time to live; use --clients"
        }
        "--failover-clients" => "one client measures each of the --failovers",
        "--json" | "--svg" => "save the table that is printed",
        "--cases" | "--targets" => {
            "all cases run on both clusters; choose their sizes with --clients and --waiters"
        }
        _ => return error,
    };
    clap::Error::raw(
        ErrorKind::UnknownArgument,
        format!("{argument} was removed: {advice} (see CHANGELOG.md)\n"),
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_removed_argument_names_its_replacement() {
        for (argument, advice) in
            [("sessions", "use --clients"), ("--warm-up-ms=5", "a third of --measure-ms")]
        {
            let parse_error = testkit::try_parse_flags::<crate::Args>(["lock-bench", argument]).unwrap_err();
            let error = super::explain(parse_error);
            assert!(error.to_string().contains(advice), "{error}");
        }
    }
}
