//! [`Story`]: what a run against the shop has shown, in sentences for a reader who does not know the project.
//!
//! The terminal and the reports begin with it. `sale` and `compare` each write the sentences about their
//! damage, and `facts` those that they share.

use buyers::{RoundReport, judge};
use serde::{Deserialize, Serialize};
use ticketing_types::audit::Verdict;

use super::caveats::Facts;
use super::suggested_command::Next;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Story {
    /// For example: "Without a lock, the shop sold 571 tickets for 500 seats."
    pub(crate) happened: String,
    /// What has disturbed the run. Each element begins a new line.
    #[serde(default)]
    pub(crate) warnings: Vec<String>,
    /// The reasons of the verdict, the most important first. Each element begins a new line.
    pub(crate) why: Vec<String>,
    /// What the run has not tested.
    #[serde(default)]
    pub(crate) untested: Vec<String>,
    /// Its texts are empty if no command would help. Programs that read the JSON expect an object.
    next: Next,
}

impl Story {
    pub(crate) fn new(happened: String, facts: &Facts, why: Vec<String>, next: Option<Next>) -> Self {
        Self {
            happened,
            warnings: facts.warnings(),
            why,
            untested: facts.untested.clone(),
            next: next.unwrap_or_default(),
        }
    }

    pub(crate) fn next(&self) -> Option<&Next> {
        Some(&self.next).filter(|next| !next.command.is_empty())
    }
}

/// Says why a round lacks evidence. One cause spoils many checks, so this takes the one that is closest to
/// the cause.
pub(crate) fn why_unknown(round: &RoundReport) -> Option<String> {
    const CLOSEST_FIRST: [&str; 4] = [judge::RETRIES, judge::SERVED, judge::RACE, judge::ELECTION];
    let closest = CLOSEST_FIRST.iter().filter_map(|name| round.checks.get(*name));
    let check = closest.chain(round.checks.values()).find(|check| check.verdict == Verdict::Unknown)?;
    Some(briefly(&check.detail))
}

/// Shortens the reason of a verdict, which can list many records.
pub(crate) fn briefly(reason: &str) -> String {
    const LENGTH_MAX: usize = 200;
    console::truncate_str(reason.trim_end_matches('.'), LENGTH_MAX, "… (--details has the rest)").into_owned()
}
