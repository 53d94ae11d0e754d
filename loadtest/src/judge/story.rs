//! [`Story`]: what a run against the shop has shown, in sentences for a reader who does not know the project.
//!
//! The terminal and the reports begin with it. `sale` and `compare` each write their own.

use serde::{Deserialize, Serialize};

use crate::cli::CommandLine;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Story {
    /// For example: "Without a lock, the shop sold 571 tickets for 500 seats."
    pub(crate) happened: String,
    /// The cause, and whether it was expected. Each element begins a new line.
    pub(crate) why: Vec<String>,
    pub(crate) next: Next,
}

/// The one command to run next.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Next {
    /// For example: "To see the lock prevent this".
    pub(crate) purpose: String,
    pub(crate) command: String,
}

impl Next {
    pub(crate) fn new(purpose: &str, command: &CommandLine) -> Self {
        Self { purpose: purpose.to_owned(), command: command.to_string() }
    }

    /// Suggests the same run with all counts and reasons.
    pub(crate) fn details(line: CommandLine) -> Self {
        Self::new("To repeat the run with all counts and reasons", &line.with_switch("details"))
    }
}

/// Shortens the reason of a verdict, which can list many records. `--details` and the JSON report have all of
/// it.
pub(crate) fn briefly(reason: &str) -> String {
    const LENGTH_MAX: usize = 200;
    console::truncate_str(reason.trim_end_matches('.'), LENGTH_MAX, "…").into_owned()
}
