//! [`SuggestedCommand`]: the follow-up command in a run's summary.

use serde::{Deserialize, Serialize};

use crate::cli::CommandLine;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct SuggestedCommand {
    /// For example: "To see the lock and check prevent this".
    pub(crate) purpose: String,
    pub(crate) command: String,
}

impl SuggestedCommand {
    pub(crate) fn new(purpose: &str, command: &CommandLine) -> Self {
        let fill_in = if command.hides_password() { " (replace *** with the password)" } else { "" };
        Self { purpose: format!("{purpose}{fill_in}"), command: command.to_string() }
    }
}
