//! [`Variables`]: the environment variables from which this run has taken settings.
//!
//! Names such as `DATABASE_URL` and `PORT` are common, so a shell may have them for another project. The
//! start message and the errors name each variable that was used. Their values may be secret, and are not
//! shown.

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

/// `loadtest` passes its own flags on as variables, and lists their names in this one. The user has not set
/// them.
const FROM_FLAGS: &str = "LAST_TICKET_FROM_FLAGS";

/// The names of the variables.
#[derive(Debug, Clone, Default)]
pub(crate) struct Variables(Vec<String>);

impl Variables {
    /// Finds the variables that have given a value to a flag of the chosen command.
    pub(crate) fn used_by(command: &Command, matches: &ArgMatches) -> Self {
        if let Some((name, matches)) = matches.subcommand()
            && let Some(command) = command.find_subcommand(name)
        {
            return Self::used_by(command, matches);
        }
        let names = command.get_arguments().filter_map(|arg| {
            let name = arg.get_env()?;
            let is_used = matches.value_source(arg.get_id().as_str()) == Some(ValueSource::EnvVariable);
            (is_used && !std::env::var_os(name)?.is_empty()).then(|| name.to_string_lossy().into_owned())
        });
        let from_flags = std::env::var(FROM_FLAGS).unwrap_or_default();
        Self(names.filter(|name| !from_flags.split(',').any(|listed| listed == name)).collect())
    }

    /// Returns the names as a list for people, unless there are none.
    pub(crate) fn list(&self) -> Option<String> {
        (!self.0.is_empty()).then(|| self.0.join(", "))
    }

    /// Returns words that name the variable as the source of a setting, if it is the source.
    pub(crate) fn source(&self, name: &str) -> String {
        if self.0.iter().any(|used| used == name) {
            format!(" (from the variable {name})")
        } else {
            String::new()
        }
    }
}
