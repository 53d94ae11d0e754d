//! Lets a boolean flag take an optional value, as in k6: `--quiet=true` or `--quiet=false`.

use std::ffi::OsStr;

use clap::builder::{BoolishValueParser, FalseyValueParser, TypedValueParser};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, Command, Error};

/// Gives a boolean flag an optional value. Returns any other flag unchanged.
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
        .value_parser(SwitchParser)
}

/// Parses a boolean. The command line is strict, so a misspelled `false` is rejected. An environment variable
/// is true unless it is empty or false-like, such as `0` or `no`.
#[derive(Clone)]
struct SwitchParser;

impl TypedValueParser for SwitchParser {
    type Value = bool;

    fn parse_ref(&self, command: &Command, flag: Option<&Arg>, value: &OsStr) -> Result<bool, Error> {
        BoolishValueParser::new().parse_ref(command, flag, value)
    }

    /// The variant of `parse_ref` in which clap also says where the value came from.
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
