//! Tracks which environment variables supplied settings.
//!
//! Names such as `DATABASE_URL` and `PORT` are common, so they may have been set for another project. The
//! startup message and errors therefore name each variable in use, but not its value, which may be secret.

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

/// In this variable, `loadtest` lists the variables that it derived from its own flags. They are not
/// reported, because the user did not set them.
const SET_BY_LOADTEST: &str = "LAST_TICKET_FROM_FLAGS";

/// The names of the environment variables in use.
#[derive(Debug, Clone, Default)]
pub(crate) struct Variables(Vec<String>);

impl Variables {
    /// Finds the variables that set a flag of the selected command.
    pub(crate) fn used_by(command: &Command, matches: &ArgMatches) -> Self {
        if let Some((name, matches)) = matches.subcommand()
            && let Some(command) = command.find_subcommand(name)
        {
            return Self::used_by(command, matches);
        }

        let set_by_loadtest = std::env::var(SET_BY_LOADTEST).unwrap_or_default();
        let mut names = Vec::new();
        for arg in command.get_arguments() {
            let Some(name) = arg.get_env() else { continue };
            if matches.value_source(arg.get_id().as_str()) != Some(ValueSource::EnvVariable) {
                continue;
            }

            let has_value = std::env::var_os(name).is_some_and(|value| !value.is_empty());
            let name = name.to_string_lossy().into_owned();
            let is_from_loadtest = set_by_loadtest.split(',').any(|listed| listed == name);
            if has_value && !is_from_loadtest {
                names.push(name);
            }
        }
        Self(names)
    }

    /// Returns the comma-separated names, or `None` if there are none.
    pub(crate) fn list(&self) -> Option<String> {
        (!self.0.is_empty()).then(|| self.0.join(", "))
    }

    /// Returns the suffix ` (from the variable NAME)` if that variable is in use, or an empty string.
    pub(crate) fn source(&self, name: &str) -> String {
        if self.0.iter().any(|used| used == name) {
            format!(" (from the variable {name})")
        } else {
            String::new()
        }
    }
}
