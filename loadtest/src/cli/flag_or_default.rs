//! [`Given`]: distinguishes explicit flag values from defaults. A sale's script overrides only defaults.
//!
//! A value from an environment variable counts as explicit. In contrast, `Typed` keeps only what was on the
//! command line, to suggest a follow-up command.

use clap::parser::ValueSource;
use clap::{ArgMatches, Command, Error};

use super::parse::is_all;

/// Which flags were set explicitly, on the command line or in the environment.
#[derive(Debug, Clone, Copy, Default)]
pub struct Given {
    /// `--events`
    pub events: bool,
    /// `--capacity`
    pub capacity: bool,
    /// `--strategy`, if it is on the command line. `--strategies` overrides its variable.
    pub strategy: bool,
    /// `--strategies`
    pub strategies: bool,
    /// `--strategies`, unless it is `all`
    pub named_strategies: bool,
}

impl clap::FromArgMatches for Given {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        // clap panics if asked about a flag that the command does not have.
        let is_given = |id| {
            matches.ids().any(|known| known == id)
                && matches.value_source(id) != Some(ValueSource::DefaultValue)
        };
        Ok(Self {
            events: is_given("events"),
            capacity: is_given("capacity"),
            strategy: is_given("strategy")
                && matches.value_source("strategy") == Some(ValueSource::CommandLine),
            strategies: is_given("strategies"),
            named_strategies: is_given("strategies")
                && !matches
                    .get_raw("strategies")
                    .into_iter()
                    .flatten()
                    .any(|it| is_all(&it.to_string_lossy())),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Defines no flags; it only inspects the parent command's matches.
impl clap::Args for Given {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
