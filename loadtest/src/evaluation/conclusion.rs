//! [`Conclusion`]: the overall result of `sale`, `run` or `compare`.
//!
//! A command evaluates each threshold and audit as a [`Check`], and combines the checks into one conclusion.
//! The exit status, terminal output and reports all derive from it, so they cannot disagree. `report` renders
//! it.

use buyers::{StrategyReport, StrategyVerdict, judge};
use chrono::{DateTime, SubsecRound as _, Utc};
use serde::{Deserialize, Serialize};
use ticketing_types::plural;

use super::caveats::Caveats;
use super::explanation::Explanation;

const EXIT_SUCCESS: u8 = 0;

/// The exit status if evidence is missing.
pub(crate) const EXIT_UNKNOWN: u8 = 2;

/// The exit status of `sale` and `compare` if the run did not finish.
pub(crate) const EXIT_INCOMPLETE: u8 = 3;

/// The exit status of `sale` and `compare` if a threshold was missed.
const EXIT_THRESHOLD: u8 = 4;

const NOT_FINISHED_REASON: &str = "The run did not finish.";

/// The result of a run. Each JSON report has it as the field `result`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Conclusion {
    pub(crate) verdict: State,
    /// `None` while the run is in progress, and therefore also after `kill -9`.
    pub(crate) exit_status: Option<u8>,
    pub(crate) reason: String,
    pub(crate) date: DateTime<Utc>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) checks: Vec<Check>,
    /// Present only for `sale` and `compare` runs that got as far as the audit.
    #[serde(rename = "story", default, skip_serializing_if = "Option::is_none")]
    pub(crate) explanation: Option<Explanation>,
}

/// One evaluated condition.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Check {
    pub(crate) kind: Kind,
    /// The condition as reports show it, such as `oversold == 0` or an experiment's name.
    pub(crate) rule: String,
    pub(crate) verdict: State,
    /// The measured value with its unit, or the reason for the verdict.
    pub(crate) observed: String,
    /// The measured number, for a threshold that has one.
    pub(crate) value: Option<f64>,
}

/// What a check is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    /// A user-defined limit.
    Threshold,
    /// A strategy's guarantees, as verified by the audit.
    Audit,
    /// Whether the run, or a part of it, finished.
    Run,
}

/// The verdict on a check or a whole run. For `sale` and `compare`, the first three mean a non-zero exit
/// status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum State {
    Fail,
    /// The evidence is missing.
    Unknown,
    /// The run did not finish.
    Incomplete,
    Pass,
    /// There was damage that the settings do not claim to prevent.
    Damage,
    /// Nothing went wrong, but the run did not exercise the condition.
    Untested,
    /// The shop cannot run this.
    Skipped,
}

impl State {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Fail => "fail",
            Self::Unknown => "unknown",
            Self::Incomplete => "incomplete",
            Self::Pass => "pass",
            Self::Damage => "damage",
            Self::Untested => "untested",
            Self::Skipped => "skipped",
        }
    }

    /// Whether this verdict makes `sale` and `compare` exit with a non-zero status, even without `--strict`.
    pub(crate) fn is_problem(self) -> bool {
        matches!(self, Self::Fail | Self::Unknown | Self::Incomplete)
    }
}

impl From<StrategyVerdict> for State {
    fn from(verdict: StrategyVerdict) -> Self {
        match verdict {
            StrategyVerdict::Fail => Self::Fail,
            StrategyVerdict::Unknown => Self::Unknown,
            StrategyVerdict::Pass => Self::Pass,
            StrategyVerdict::RaceReproduced => Self::Damage,
            StrategyVerdict::RaceNotReproduced => Self::Untested,
            StrategyVerdict::Skipped => Self::Skipped,
        }
    }
}

impl Check {
    pub(crate) fn threshold(rule: String, verdict: State, observed: String, value: Option<f64>) -> Self {
        Self { kind: Kind::Threshold, rule, verdict, observed, value }
    }

    pub(crate) fn audit(rule: String, verdict: State, observed: String) -> Self {
        Self { kind: Kind::Audit, rule, verdict, observed, value: None }
    }

    /// Records that part of a script did not finish, which makes its result unknown.
    pub(crate) fn unfinished(part: &str, observed: String) -> Self {
        let rule = format!("end of {part}");
        Self { kind: Kind::Run, rule, verdict: State::Unknown, observed, value: None }
    }

    /// Records why the run ended abnormally.
    pub(crate) fn end(verdict: State, why: &str) -> Self {
        let rule = "end of the run".to_owned();
        Self { kind: Kind::Run, rule, verdict, observed: why.to_owned(), value: None }
    }
}

impl Conclusion {
    /// Concludes a run against the shop. `sides` has one result per tested variant, such as a strategy.
    /// `checks` must already include their verdicts.
    pub(crate) fn of_shop(sides: &[StrategyReport], checks: Vec<Check>) -> Self {
        let any_check_is = |state| checks.iter().any(|check| check.verdict == state);
        // `judge` knows nothing of unknown or incomplete checks, so those can override its status.
        let (status, verdict) = match judge::exit_status(sides, any_check_is(State::Fail)) {
            EXIT_SUCCESS | EXIT_THRESHOLD if any_check_is(State::Unknown) => (EXIT_UNKNOWN, State::Unknown),
            EXIT_SUCCESS if any_check_is(State::Incomplete) => (EXIT_INCOMPLETE, State::Incomplete),
            EXIT_SUCCESS => (EXIT_SUCCESS, best_verdict(&checks, Kind::Audit)),
            EXIT_UNKNOWN => (EXIT_UNKNOWN, State::Unknown),
            EXIT_INCOMPLETE => (EXIT_INCOMPLETE, State::Incomplete),
            status => (status, State::Fail),
        };

        let reason = match verdict {
            State::Pass => "No guarantee was violated.",
            State::Damage => "Damage was expected.",
            State::Fail if status == EXIT_THRESHOLD => "A threshold was missed.",
            State::Fail => "An invariant was violated.",
            State::Unknown => "There is not enough evidence for a verdict.",
            State::Incomplete if any_check_is(State::Incomplete) => NOT_FINISHED_REASON,
            State::Incomplete | State::Skipped => "The shop cannot run any part of this.",
            State::Untested => "A protection was not tested.",
        };
        Self { reason: reason.to_owned(), ..Self::new(verdict, Some(status), checks) }
    }

    /// Attaches the explanation, and adds unserved buyers and untested cases to `reason`.
    pub(crate) fn with_explanation(self, mut explanation: Explanation, caveats: &Caveats) -> Self {
        // The explanation ignores thresholds, but must not read like a pass if one was missed.
        let has_damage =
            self.checks.iter().any(|check| check.kind == Kind::Audit && check.verdict == State::Damage);
        if self.exit_status == Some(EXIT_THRESHOLD) && !has_damage {
            explanation.happened += " But the run missed a threshold.";
        }
        Self { reason: self.reason_with_gaps(caveats), explanation: Some(explanation), ..self }
    }

    /// Returns `reason`, extended or replaced by sentences on unserved buyers and untested cases.
    fn reason_with_gaps(&self, caveats: &Caveats) -> String {
        let Caveats { buyers, untested, .. } = caveats;
        let mut sentences = Vec::new();
        if buyers.not_served() > 0 && !self.verdict.is_problem() {
            sentences.push(format!("Not served: {} of {} buyers.", buyers.not_served(), buyers.buyers()));
        }
        let has_run_nothing = self.verdict == State::Incomplete && buyers.buyers() == 0;
        if !untested.is_empty() && !has_run_nothing {
            sentences.push(format!("Not tested: {}.", untested.join("; ")));
        }

        // For these verdicts the generic reason adds nothing, so it is only a fallback.
        let is_obvious = matches!(self.verdict, State::Pass | State::Untested | State::Unknown);
        if sentences.is_empty() || !is_obvious {
            sentences.insert(0, self.reason.clone());
        }
        sentences.join(" ")
    }

    /// Concludes a k6 script run. `status` is k6's exit status.
    pub(crate) fn of_script(status: u8, checks: Vec<Check>) -> Self {
        // Search backwards: an interruption is the last check, and may be why thresholds were missed.
        let problem = checks.iter().rev().map(|check| check.verdict).find(|verdict| verdict.is_problem());
        Self::new(problem.unwrap_or_else(|| best_verdict(&checks, Kind::Threshold)), Some(status), checks)
    }

    /// Concludes a run that failed without results, or is still in progress.
    pub(crate) fn incomplete(exit_status: Option<u8>, why: &str) -> Self {
        let conclusion = Self::new(State::Incomplete, exit_status, vec![Check::end(State::Incomplete, why)]);
        Self { reason: NOT_FINISHED_REASON.to_owned(), ..conclusion }
    }

    fn new(verdict: State, exit_status: Option<u8>, checks: Vec<Check>) -> Self {
        Self {
            verdict,
            exit_status,
            reason: summarize_checks(&checks),
            date: Utc::now().trunc_subsecs(0),
            checks,
            explanation: None,
        }
    }

    /// Returns the exit status. A run that is still in progress counts as incomplete.
    pub(crate) fn status(&self) -> u8 {
        self.exit_status.unwrap_or(EXIT_INCOMPLETE)
    }
}

/// Returns the verdict on a run without problems. It passes only if a check of kind `deciding_kind` passed.
fn best_verdict(checks: &[Check], deciding_kind: Kind) -> State {
    let any_check_is =
        |state| checks.iter().any(|check| check.kind == deciding_kind && check.verdict == state);
    if any_check_is(State::Pass) {
        State::Pass
    } else if any_check_is(State::Damage) {
        State::Damage
    } else {
        State::Untested
    }
}

/// Says how a k6 script ended, and counts its thresholds by verdict: "3 thresholds: 1 failed, 2 passed."
fn summarize_checks(checks: &[Check]) -> String {
    let (thresholds, others): (Vec<_>, Vec<_>) =
        checks.iter().partition(|check| check.kind == Kind::Threshold);
    let ending = others.iter().find_map(|check| match check.verdict {
        State::Incomplete => Some(NOT_FINISHED_REASON),
        State::Fail => Some("The run failed."),
        _ => None,
    });
    if thresholds.is_empty() {
        return ending.unwrap_or("No threshold was evaluated.").to_owned();
    }

    let words = [(State::Fail, "failed"), (State::Pass, "passed"), (State::Untested, "untested")];
    let mut counts = Vec::new();
    for (state, word) in words {
        let count = thresholds.iter().filter(|check| check.verdict == state).count();
        if count > 0 {
            counts.push(format!("{count} {word}"));
        }
    }
    let ending = ending.map(|sentence| format!("{sentence} ")).unwrap_or_default();
    format!("{ending}{}: {}.", plural(thresholds.len(), "threshold"), counts.join(", "))
}
