//! Judges a whole run of `loadtest sale` or `loadtest compare`, and decides its exit status.

use serde::{Deserialize, Serialize};

use super::Verdict::{self, Damage, Fail, Incomplete, Pass, Skipped, Unknown, Untested};
use super::experiment;
use crate::{RoundReport, SideReport};

const EXIT_VIOLATION: u8 = 1;
const EXIT_NO_EVIDENCE: u8 = 2;
/// The exit status of a run that did not finish.
pub const EXIT_INCOMPLETE: u8 = 3;
/// The exit status of a run that missed a threshold.
pub const EXIT_THRESHOLD: u8 = 4;

/// The inputs for a run's verdict.
#[derive(Debug, Default)]
pub struct Run<'a> {
    /// The experiments, the runs of a script, or the one sale.
    pub parts: Vec<Part<'a>>,
    /// Whether the parts are strategies that share their thresholds. One with expected damage may miss them.
    pub shares_thresholds: bool,
    /// Says that the load generator sent its buyers too late for their latencies to be trusted.
    pub lateness: Option<String>,
    /// Whether every part must be tested (`--strict`).
    pub is_strict: bool,
    /// Whether Ctrl-C or a controller ended the sale early.
    pub was_stopped: bool,
}

/// An experiment, one run of a script, or a sale.
#[derive(Debug)]
pub struct Part<'a> {
    /// The name of its check in the reports.
    pub name: String,
    /// What that check says was observed.
    pub summary: String,
    /// Its sides. A sale and a script's run have one.
    pub sides: &'a [SideReport],
    /// The user's limits for this part.
    pub thresholds: Vec<Threshold>,
}

/// A user's limit, and what was measured for it.
#[derive(Debug, Clone)]
pub struct Threshold {
    /// The condition, such as `oversold == 0`.
    pub rule: String,
    /// What it limits.
    pub metric: Metric,
    /// How the measured value compares with the limit.
    pub reading: Reading,
    /// The measured value with its unit, or why there is none.
    pub observed: String,
    /// The measured number.
    pub value: Option<f64>,
    /// Whether more buyers could not have changed the reading.
    pub is_final: bool,
}

/// What a threshold limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Metric {
    /// Oversold seats.
    Oversold,
    /// Seats that stayed free although a buyer got "sold out".
    Undersold,
    /// Extra charges.
    DoubleCharged,
    /// A figure that needs no race, such as a latency.
    Other,
    /// A k6 script's metric, except a latency. Only the script knows whether it could have missed its limit.
    Script,
    /// Whether a k6 script marked itself as failed.
    ScriptEnd,
}

/// How a measured value compares with its limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reading {
    /// It is within the limit.
    Met,
    /// It is not.
    Missed,
    /// It could not be measured.
    Unmeasured,
    /// Nothing happened that the limit applies to.
    NoSamples,
}

/// The verdict on one threshold, on one part, or on how the run ended.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Check {
    /// What it is about.
    pub kind: Kind,
    /// The condition as reports show it, such as `oversold == 0` or an experiment's name.
    pub rule: String,
    /// Its verdict.
    pub verdict: Verdict,
    /// The measured value with its unit, or the reason for the verdict.
    pub observed: String,
    /// The measured number, for a threshold that has one.
    pub value: Option<f64>,
}

/// What a check is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// A user-defined limit.
    Threshold,
    /// A strategy's guarantees, as verified by the audit.
    Audit,
    /// Whether the run, or a part of it, finished.
    Run,
}

/// The verdict on a run.
#[derive(Debug, Clone)]
pub struct RunVerdict {
    /// The verdict.
    pub verdict: Verdict,
    /// The process's exit status.
    pub exit_status: u8,
    /// A sentence with the reason.
    pub reason: String,
    /// Each part's thresholds, followed by its own check.
    pub checks: Vec<Check>,
}

/// Judges a run.
pub fn run(mut run: Run<'_>) -> RunVerdict {
    let mut checks = Vec::new();
    let mut has_tested_a_protection = false;
    let mut has_met_a_threshold = false;
    for Part { name, summary, sides, thresholds } in std::mem::take(&mut run.parts) {
        let verdict = experiment(sides);
        // A sale's double clicks count, even if it had seats for all.
        let mut rounds = sides.iter().flat_map(|side| &side.rounds).map(|round| round.protections);
        has_tested_a_protection |= rounds.any(|round| !round.has_raced && round.charges == Pass)
            || sides.iter().any(|side| side.verdict.is_tested() || side.tested == Pass);
        for threshold in thresholds {
            let metric = threshold.metric;
            let check = threshold.judge(sides.first(), &run);
            has_met_a_threshold |= check.verdict == Pass && metric != Metric::Script;
            checks.push(check);
        }
        checks.push(Check { kind: Kind::Audit, rule: name, verdict, observed: summary, value: None });
    }
    checks.extend(run.lateness.map(|why| Check::end(Unknown, &why)));
    if run.was_stopped {
        checks.push(Check::end(Incomplete, "the sale was stopped early"));
    }

    let find = |kind, verdict| checks.iter().find(|check| check.kind == kind && check.verdict == verdict);
    let any_part_is = |verdict| find(Kind::Audit, verdict).is_some();
    let any_check_is = |verdict| checks.iter().any(|check| check.verdict == verdict);
    let mut parts = checks.iter().filter(|check| check.kind == Kind::Audit);
    let untested_threshold = find(Kind::Threshold, Untested)
        .map(|check| format!("The threshold `{}` was not tested.", check.rule));

    let (verdict, exit_status, reason) = if any_part_is(Fail) {
        (Fail, EXIT_VIOLATION, "An invariant was violated.")
    } else if any_check_is(Unknown) {
        (Unknown, EXIT_NO_EVIDENCE, "There is not enough evidence for a verdict.")
    } else if parts.all(|part| part.verdict == Skipped) {
        (Incomplete, EXIT_INCOMPLETE, "The shop cannot run any part of this.")
    } else if find(Kind::Threshold, Fail).is_some() {
        (Fail, EXIT_THRESHOLD, "A threshold was missed.")
    } else if any_check_is(Fail) {
        (Fail, EXIT_THRESHOLD, "The script marked itself as failed.")
    } else if any_check_is(Incomplete) {
        (Incomplete, EXIT_INCOMPLETE, "The run did not finish.")
    } else if let Some(reason) = &untested_threshold {
        (Untested, EXIT_NO_EVIDENCE, reason.as_str())
    } else if !has_tested_a_protection && !has_met_a_threshold {
        (Untested, EXIT_NO_EVIDENCE, "The run tested nothing.")
    } else if run.is_strict && any_part_is(Untested) {
        (Untested, EXIT_NO_EVIDENCE, "--strict fails because the result is untested.")
    } else if any_part_is(Pass) {
        (Pass, 0, "No guarantee was violated.")
    } else if any_part_is(Damage) {
        (Damage, 0, "Damage was expected.")
    } else if has_tested_a_protection {
        (Untested, 0, "Only one of the two protections was tested.")
    } else {
        (Untested, 0, "Only thresholds were tested.")
    };
    RunVerdict { verdict, exit_status, reason: reason.to_owned(), checks }
}

impl Threshold {
    /// Judges a threshold on the sale or script that `side` reports.
    pub fn judge(self, side: Option<&SideReport>, run: &Run<'_>) -> Check {
        let Self { rule, metric, reading, observed, value, is_final } = self;
        let rounds = side.map_or(&[][..], |side| &side.rounds);
        let why_untested = metric.why_untested(rounds).filter(|_| value == Some(0.0));

        let (verdict, observed) = match (reading, why_untested) {
            (Reading::Unmeasured, _) => (Unknown, observed),
            (Reading::NoSamples, _) => (Untested, observed),
            (Reading::Met, Some(why)) => (Untested, why.to_owned()),
            _ if run.was_stopped && !is_final => {
                (Incomplete, format!("it was {observed} when the sale was stopped"))
            }
            (Reading::Met, None) => (Pass, observed),
            (Reading::Missed, _)
                if run.shares_thresholds && side.is_some_and(|side| side.verdict == Damage) =>
            {
                (Damage, observed)
            }
            (Reading::Missed, _) => (Fail, observed),
        };
        let kind = if metric == Metric::ScriptEnd { Kind::Run } else { Kind::Threshold };
        Check { kind, rule, verdict, observed, value }
    }
}

impl Metric {
    /// Returns why a count of 0 proves nothing, if these rounds could not have caused such damage.
    fn why_untested(self, rounds: &[RoundReport]) -> Option<&'static str> {
        let mut contention = rounds.iter().map(|round| round.protections.contention);
        match self {
            Self::Oversold if contention.all(|it| it.last_seats == 0) => {
                Some("no buyers competed for a last seat")
            }
            Self::DoubleCharged if contention.all(|it| it.double_clicks == 0) => {
                Some("no double click tested it")
            }
            Self::Undersold if rounds.iter().all(|round| round.sold_out == 0) => {
                Some("no buyer got \"sold out\"")
            }
            _ => None,
        }
    }
}

impl Check {
    /// Records why the run ended abnormally.
    pub fn end(verdict: Verdict, why: &str) -> Self {
        let rule = "end of the run".to_owned();
        Self { kind: Kind::Run, rule, verdict, observed: why.to_owned(), value: None }
    }
}
