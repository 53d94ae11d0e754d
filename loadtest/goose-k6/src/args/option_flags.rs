//! [`OptionFlags`]: the flags of k6 that only set the option of the same name, such as `--rps`.
//!
//! Their values stay text here. `options` checks them, as it checks the values of a script.

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, Error};

struct Flag {
    /// The option's name in a script, which is also the flag's id in clap.
    option: &'static str,
    long: &'static str,
    /// The placeholder in the help text, or `None` for a boolean flag.
    value_name: Option<&'static str>,
    env: &'static str,
    help: &'static str,
}

const FLAGS: [Flag; 14] = [
    Flag {
        option: "noSetup",
        long: "no-setup",
        value_name: None,
        env: "LOADTEST_NO_SETUP",
        help: "Do not call setup",
    },
    Flag {
        option: "noTeardown",
        long: "no-teardown",
        value_name: None,
        env: "LOADTEST_NO_TEARDOWN",
        help: "Do not call teardown",
    },
    Flag {
        option: "minIterationDuration",
        long: "min-iteration-duration",
        value_name: Some("TIME"),
        env: "LOADTEST_MIN_ITERATION_DURATION",
        help: "Minimum iteration duration; a faster VU sleeps for the rest",
    },
    Flag {
        option: "rps",
        long: "rps",
        value_name: Some("N"),
        env: "LOADTEST_RPS",
        help: "Send at most this many requests per second",
    },
    Flag {
        option: "batch",
        long: "batch",
        value_name: Some("N"),
        env: "LOADTEST_BATCH",
        help: "Maximum parallel http.batch requests",
    },
    Flag {
        option: "batchPerHost",
        long: "batch-per-host",
        value_name: Some("N"),
        env: "LOADTEST_BATCH_PER_HOST",
        help: "Maximum parallel http.batch requests per host",
    },
    Flag {
        option: "maxRedirects",
        long: "max-redirects",
        value_name: Some("N"),
        env: "LOADTEST_MAX_REDIRECTS",
        help: "Follow at most this many redirects",
    },
    Flag {
        option: "userAgent",
        long: "user-agent",
        value_name: Some("TEXT"),
        env: "LOADTEST_USER_AGENT",
        help: "User-Agent header",
    },
    Flag {
        option: "throw",
        long: "throw",
        value_name: None,
        env: "LOADTEST_THROW",
        help: "Throw an exception if a request gets no response",
    },
    Flag {
        option: "discardResponseBodies",
        long: "discard-response-bodies",
        value_name: None,
        env: "LOADTEST_DISCARD_RESPONSE_BODIES",
        help: "Discard response bodies",
    },
    Flag {
        option: "noConnectionReuse",
        long: "no-connection-reuse",
        value_name: None,
        env: "LOADTEST_NO_CONNECTION_REUSE",
        help: "Open a new connection for each request",
    },
    Flag {
        option: "noVUConnectionReuse",
        long: "no-vu-connection-reuse",
        value_name: None,
        env: "LOADTEST_NO_VU_CONNECTION_REUSE",
        help: "Open new connections for each iteration",
    },
    Flag {
        option: "systemTags",
        long: "system-tags",
        value_name: Some("LIST"),
        env: "LOADTEST_SYSTEM_TAGS",
        help: "System tags to add to samples, such as status,method",
    },
    Flag {
        option: "summaryTimeUnit",
        long: "summary-time-unit",
        value_name: Some("UNIT"),
        env: "LOADTEST_SUMMARY_TIME_UNIT",
        help: "Time unit in the summary: s, ms or us",
    },
];

/// The name and raw value of each option set by a flag.
#[derive(Debug, Clone, Default)]
pub(crate) struct OptionFlags(pub(crate) Vec<(&'static str, String)>);

impl clap::FromArgMatches for OptionFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let mut options = Vec::new();
        for Flag { option, value_name, .. } in FLAGS {
            if matches.value_source(option).is_none_or(|source| source == ValueSource::DefaultValue) {
                continue;
            }
            let text = match value_name {
                Some(_) => matches.get_one::<String>(option).cloned().unwrap_or_default(),
                None => matches.get_flag(option).to_string(),
            };
            options.push((option, text));
        }

        // This flag has its own field in `RunArgs`, which cannot tell `=false` from a missing flag.
        const INSECURE: &str = "insecure_skip_tls_verify";
        if matches.value_source(INSECURE) == Some(ValueSource::CommandLine) && !matches.get_flag(INSECURE) {
            options.push(("insecureSkipTLSVerify", false.to_string()));
        }
        Ok(Self(options))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        self.0.extend(Self::from_arg_matches(matches)?.0);
        Ok(())
    }
}

impl clap::Args for OptionFlags {
    fn augment_args(command: Command) -> Command {
        let flags = FLAGS.map(|Flag { option, long, value_name, env, help }| {
            let flag = Arg::new(option).long(long).env(env).help(help);
            match value_name {
                Some(name) => flag.value_name(name),
                None => flag.action(ArgAction::SetTrue),
            }
        });
        command.args(flags).mut_arg("throw", |flag| flag.short('w'))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}
