//! [`Next`]: the command that a run's summary suggests.

use serde::{Deserialize, Serialize};

use crate::cli::CommandLine;

/// The one command to run next.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Next {
    /// For example: "To see the lock and check prevent this".
    pub(crate) purpose: String,
    pub(crate) command: String,
}

impl Next {
    pub(crate) fn new(purpose: &str, command: &CommandLine) -> Self {
        let fill_in = if command.hides_password() { " (replace *** with the password)" } else { "" };
        Self { purpose: format!("{purpose}{fill_in}"), command: command.to_string() }
    }
}
