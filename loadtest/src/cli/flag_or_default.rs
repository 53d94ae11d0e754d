//! [`Given`]: tells the value of a flag from its default. A script of a sale replaces only the default.
//!
//! A value from a variable counts as given. `Typed` has another job: it keeps only the words of the command
//! line, to suggest the next command.

use clap::parser::ValueSource;
use clap::{ArgMatches, Command, Error};

/// Which flags come from the command line or from a variable.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct Given {
    /// `--events`
    pub events: bool,
    /// `--capacity`
    pub capacity: bool,
}

impl clap::FromArgMatches for Given {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let is_given =
            |id| matches.value_source(id).is_some_and(|source| source != ValueSource::DefaultValue);
        Ok(Self { events: is_given("events"), capacity: is_given("capacity") })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// It adds no flag.
impl clap::Args for Given {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
