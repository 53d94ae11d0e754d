//! Lets a flag without a value also be written as in k6: `--quiet=true` or `--quiet=false`.

use std::ffi::OsStr;

use clap::builder::{BoolishValueParser, FalseyValueParser, TypedValueParser};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, Command, Error};

/// Gives a flag without a value an optional one. Returns any other flag as it is.
pub(super) fn with_optional_value(flag: Arg) -> Arg {
    if !matches!(flag.get_action(), ArgAction::SetTrue) {
        return flag;
    }
    flag.action(ArgAction::Set)
        .num_args(0..=1)
        .require_equals(true)
        .default_value("false")
        .default_missing_value("true")
        .hide_default_value(true)
        .value_name("BOOL")
        .value_parser(Switch)
}

/// On the command line, a misspelled `false` is refused. A variable is true unless it is empty or says no.
#[derive(Clone)]
struct Switch;

impl TypedValueParser for Switch {
    type Value = bool;

    fn parse_ref(&self, command: &Command, flag: Option<&Arg>, value: &OsStr) -> Result<bool, Error> {
        BoolishValueParser::new().parse_ref(command, flag, value)
    }

    fn parse_ref_(
        &self,
        command: &Command,
        flag: Option<&Arg>,
        value: &OsStr,
        source: ValueSource,
    ) -> Result<bool, Error> {
        match source {
            ValueSource::EnvVariable => FalseyValueParser::new().parse_ref(command, flag, value),
            _ => self.parse_ref(command, flag, value),
        }
    }
}
