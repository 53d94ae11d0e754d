//! [`Explanation`]: a run's result in prose, for a reader who does not know the project.
//!
//! The terminal summary and the reports begin with it. `sale` and `compare` each describe their own counts,
//! and `caveats` provides the sentences that they share.

use buyers::RoundReport;
use serde::{Deserialize, Serialize};
use ticketing_types::audit;

use super::caveats::Caveats;
use super::suggested_command::SuggestedCommand;

/// What happened in a run, why, and what to try next.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Explanation {
    /// For example: "Without a lock, the shop sold 571 tickets for 500 seats."
    pub(crate) happened: String,
    /// What disturbed the run. Each element starts a new line.
    #[serde(default)]
    pub(crate) warnings: Vec<String>,
    /// The reasons for the verdict, most important first. Each element starts a new line.
    pub(crate) why: Vec<String>,
    /// What the run did not test.
    #[serde(default)]
    pub(crate) untested: Vec<String>,
    /// Has empty strings if no command would help. Not an `Option`, because JSON consumers expect an object.
    next: SuggestedCommand,
}

impl Explanation {
    pub(crate) fn new(
        happened: String,
        caveats: &Caveats,
        why: Vec<String>,
        next: Option<SuggestedCommand>,
    ) -> Self {
        Self {
            happened,
            warnings: caveats.warnings(),
            why,
            untested: caveats.untested.clone(),
            next: next.unwrap_or_default(),
        }
    }

    /// Returns the suggested follow-up command, if there is one.
    pub(crate) fn next(&self) -> Option<&SuggestedCommand> {
        if self.next.command.is_empty() { None } else { Some(&self.next) }
    }
}

/// Returns why a round lacks evidence. One problem can make many checks unknown, so this picks the check
/// closest to the root cause.
pub(crate) fn why_unknown(round: &RoundReport) -> Option<String> {
    let check = round.checks.values().find(|check| check.verdict == audit::Verdict::Unknown)?;
    Some(truncate_reason(&check.detail))
}

/// Truncates a verdict's reason, which can list many records.
pub(crate) fn truncate_reason(reason: &str) -> String {
    const LENGTH_MAX: usize = 200;
    console::truncate_str(reason.trim_end_matches('.'), LENGTH_MAX, "… (--details has the rest)").into_owned()
}
