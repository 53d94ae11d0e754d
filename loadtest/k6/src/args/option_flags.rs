//! [`OptionFlags`]: the flags of k6 that only set the option of the same name, such as `--rps`.
//!
//! Their values stay text here. `options` checks them, as it checks the values of a script.

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, Error};

/// Option name, long flag, value name (`None` for a boolean), environment variable and help text.
type Flag = (&'static str, &'static str, Option<&'static str>, &'static str, &'static str);

#[rustfmt::skip]
const FLAGS: [Flag; 14] = [
    ("noSetup", "no-setup", None, "LOADTEST_NO_SETUP", "Do not call setup"),
    ("noTeardown", "no-teardown", None, "LOADTEST_NO_TEARDOWN", "Do not call teardown"),
    ("minIterationDuration", "min-iteration-duration", Some("TIME"), "LOADTEST_MIN_ITERATION_DURATION",
        "Minimum iteration duration; a faster VU sleeps for the rest"),
    ("rps", "rps", Some("N"), "LOADTEST_RPS", "Send at most this many requests per second"),
    ("batch", "batch", Some("N"), "LOADTEST_BATCH", "Maximum parallel http.batch requests"),
    ("batchPerHost", "batch-per-host", Some("N"), "LOADTEST_BATCH_PER_HOST",
        "Maximum parallel http.batch requests per host"),
    ("maxRedirects", "max-redirects", Some("N"), "LOADTEST_MAX_REDIRECTS",
        "Follow at most this many redirects"),
    ("userAgent", "user-agent", Some("TEXT"), "LOADTEST_USER_AGENT", "User-Agent header"),
    ("throw", "throw", None, "LOADTEST_THROW", "Throw an exception if a request gets no response"),
    ("discardResponseBodies", "discard-response-bodies", None, "LOADTEST_DISCARD_RESPONSE_BODIES",
        "Discard response bodies"),
    ("noConnectionReuse", "no-connection-reuse", None, "LOADTEST_NO_CONNECTION_REUSE",
        "Open a new connection for each request"),
    ("noVUConnectionReuse", "no-vu-connection-reuse", None, "LOADTEST_NO_VU_CONNECTION_REUSE",
        "Open new connections for each iteration"),
    ("systemTags", "system-tags", Some("LIST"), "LOADTEST_SYSTEM_TAGS",
        "System tags to add to samples, such as status,method"),
    ("summaryTimeUnit", "summary-time-unit", Some("UNIT"), "LOADTEST_SUMMARY_TIME_UNIT",
        "Time unit in the summary: s, ms or us"),
];

/// The name and raw value of each option set by a flag.
#[derive(Debug, Clone, Default)]
pub(crate) struct OptionFlags(pub(crate) Vec<(&'static str, String)>);

impl clap::FromArgMatches for OptionFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let mut options = Vec::new();
        for (option, _, value_name, ..) in FLAGS {
            if matches.value_source(option).is_none_or(|source| source == ValueSource::DefaultValue) {
                continue;
            }
            let text = match value_name {
                Some(_) => matches.get_one::<String>(option).cloned().unwrap_or_default(),
                None => matches.get_flag(option).to_string(),
            };
            options.push((option, text));
        }
        // This flag has its own field, which cannot tell `=false` from a missing flag.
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
        let flags = FLAGS.map(|(option, long, value_name, variable, help)| {
            let flag = Arg::new(option).long(long).env(variable).help(help);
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
