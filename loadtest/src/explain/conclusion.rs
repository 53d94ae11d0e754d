//! [`Conclusion`]: the judge's verdict on a run, with its date and its explanation.
//!
//! The exit status, terminal output and reports all come from it, so they cannot disagree. `report` renders
//! it.

use std::time::Duration;

use buyers::Verdict;
use buyers::judge::{Check, EXIT_INCOMPLETE, EXIT_THRESHOLD, Kind, RunVerdict};
use serde::{Deserialize, Serialize};
use timestamp::Timestamp;

use super::caveats::Caveats;
use super::explanation::Explanation;

/// The result of a run. Each JSON report has it as the field `result`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Conclusion {
    pub(crate) verdict: Verdict,
    /// `None` while the run is in progress, and therefore also after `kill -9`.
    pub(crate) exit_status: Option<u8>,
    pub(crate) reason: String,
    pub(crate) date: Timestamp,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) checks: Vec<Check>,
    /// Present only for `sale` and `compare` runs that got as far as the audit.
    #[serde(rename = "story", default, skip_serializing_if = "Option::is_none")]
    pub(crate) explanation: Option<Explanation>,
    /// How long each of the checks took, if that was measured. Only JUnit XML has it.
    #[serde(skip)]
    pub(crate) times: Vec<Duration>,
}

impl Conclusion {
    /// Adds the explanation to the verdict on a sale or a comparison.
    pub(crate) fn explained(run: RunVerdict, mut explanation: Explanation, caveats: &Caveats) -> Self {
        if run.checks.iter().any(|check| check.kind == Kind::Run && check.verdict == Verdict::Incomplete) {
            explanation.happened += " The run was stopped early.";
        }
        // The explanation ignores thresholds, but must not read like a pass if one was missed.
        let has_damage =
            run.checks.iter().any(|check| check.kind == Kind::Audit && check.verdict == Verdict::Damage);
        if run.exit_status == EXIT_THRESHOLD && !has_damage {
            let is_missed = |check: &Check| check.kind == Kind::Threshold && check.verdict == Verdict::Fail;
            let has_missed = run.checks.iter().any(is_missed);
            explanation.happened +=
                if has_missed { " But the run missed a threshold." } else { " But the script failed." };
        }
        let reason = reason_with_gaps(&run, caveats);
        let conclusion = Self::new(run.verdict, Some(run.exit_status), reason, run.checks);
        Self { explanation: Some(explanation), ..conclusion }
    }

    /// Concludes a run that failed without results, or is still in progress.
    pub(crate) fn incomplete(exit_status: Option<u8>, why: &str) -> Self {
        let checks = vec![Check::end(Verdict::Incomplete, why)];
        Self::new(Verdict::Incomplete, exit_status, "The run did not finish.".to_owned(), checks)
    }

    pub(crate) fn new(verdict: Verdict, exit_status: Option<u8>, reason: String, checks: Vec<Check>) -> Self {
        let date = Timestamp::now().truncate_to_second();
        Self { verdict, exit_status, reason, date, checks, explanation: None, times: Vec::new() }
    }

    /// Returns the exit status. A run that is still in progress counts as incomplete.
    pub(crate) fn status(&self) -> u8 {
        self.exit_status.unwrap_or(EXIT_INCOMPLETE)
    }
}

/// Returns the run's reason, extended or replaced by sentences on unserved buyers and untested cases.
fn reason_with_gaps(run: &RunVerdict, caveats: &Caveats) -> String {
    let Caveats { buyers, untested, .. } = caveats;
    let mut sentences = Vec::new();
    if buyers.not_served() > 0 && !run.verdict.is_problem() {
        sentences.push(format!("Not served: {} of {} buyers.", buyers.not_served(), buyers.buyers()));
    }
    let has_run_nothing = run.verdict == Verdict::Incomplete && buyers.buyers() == 0;
    if !untested.is_empty() && !has_run_nothing {
        sentences.push(format!("Not tested: {}.", untested.join("; ")));
    }

    // For these results the judge's reason adds nothing, so it is only a fallback.
    let is_obvious = matches!(
        (run.verdict, run.exit_status),
        (Verdict::Pass | Verdict::Untested, 0) | (Verdict::Unknown, _)
    );
    if sentences.is_empty() || !is_obvious {
        sentences.insert(0, run.reason.clone());
    }
    sentences.join(" ")
}
