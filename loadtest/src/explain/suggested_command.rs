//! [`SuggestedCommand`]: the follow-up command in a run's summary.

use serde::{Deserialize, Serialize};

use crate::cli::CommandLine;

/// A shell command for the user to paste, and the phrase that introduces it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct SuggestedCommand {
    /// For example: "To see the lock and check prevent this".
    pub(crate) purpose: String,
    pub(crate) command: String,
}

impl SuggestedCommand {
    /// Suggests a `loadtest` command. If it has a redacted password, the purpose tells the user to fill that
    /// in.
    pub(crate) fn new(purpose: &str, command: &CommandLine) -> Self {
        let password_hint = if command.hides_password() { " (replace *** with the password)" } else { "" };
        Self { purpose: format!("{purpose}{password_hint}"), command: command.to_string() }
    }
}
