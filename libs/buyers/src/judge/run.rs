//! Judges a whole run of `loadtest sale` or `loadtest compare`, and decides its exit status.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use ticketing_types::Strategy;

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
    /// The experiments, or the strategies of a script or a sale.
    pub parts: &'a [Part],
    /// Whether the parts are strategies that share their thresholds. One with expected damage may miss them.
    pub shares_thresholds: bool,
    /// Says that the load generator sent its buyers too late for their latencies to be trusted.
    pub lateness: Option<String>,
    /// Whether every part must be tested (`--strict`).
    pub is_strict: bool,
    /// Whether a signal or a controller ended the run early.
    pub was_stopped: bool,
}

/// An experiment, or what one strategy did in a sale or in one run of a script.
#[derive(Debug, Default)]
pub struct Part {
    /// The experiment's name. A part without one has a single side.
    pub experiment: Option<String>,
    /// Its sides.
    pub sides: Vec<SideReport>,
    /// The user's limits for this part.
    pub thresholds: Vec<Threshold>,
    /// Whether the user asked for its strategies by name, so that none may be skipped.
    pub is_named: bool,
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
    /// The strategy, for the audit of a sale or a script.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strategy: Option<Strategy>,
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
pub fn run(run: &Run<'_>) -> RunVerdict {
    let mut checks = Vec::new();
    let mut has_met_a_threshold = false;
    for part in run.parts {
        for threshold in &part.thresholds {
            let check = threshold.judge(part.sides.first(), run);
            has_met_a_threshold |= check.verdict == Pass && threshold.metric != Metric::Script;
            checks.push(check);
        }
        checks.push(part.check());
    }
    checks.extend(run.lateness.iter().map(|why| Check::end(Unknown, why)));
    if run.was_stopped {
        checks.push(Check::end(Incomplete, "the run was stopped early"));
    }

    let find = |kind, verdict| checks.iter().find(|check| check.kind == kind && check.verdict == verdict);
    let any_check_is = |verdict| checks.iter().any(|check| check.verdict == verdict);
    let untested_threshold = find(Kind::Threshold, Untested)
        .map(|check| format!("The threshold `{}` was not tested.", check.rule));

    let comparisons = comparisons(run.parts);
    let sides = || run.parts.iter().flat_map(|part| &part.sides);
    let any_side_is = |verdict| sides().any(|side| side.verdict == verdict);
    let mut named_sides = run.parts.iter().filter(|part| part.is_named).flat_map(|part| &part.sides);
    // A sale's double clicks count, even if it had seats for all.
    let mut rounds = sides().flat_map(|side| &side.rounds).map(|round| round.protections);
    let has_tested_a_protection = rounds.any(|round| !round.has_raced && round.charges == Pass)
        || sides().any(|side| side.verdict.is_tested() || side.tested == Pass);

    let (verdict, exit_status, reason) = if any_side_is(Fail) {
        (Fail, EXIT_VIOLATION, "An invariant was violated.")
    } else if any_check_is(Unknown) {
        (Unknown, EXIT_NO_EVIDENCE, "There is not enough evidence for a verdict.")
    } else if sides().all(|side| side.verdict == Skipped) {
        (Incomplete, EXIT_INCOMPLETE, "The shop cannot run any part of this.")
    } else if find(Kind::Threshold, Fail).is_some() {
        (Fail, EXIT_THRESHOLD, "A threshold was missed.")
    } else if any_check_is(Fail) {
        (Fail, EXIT_THRESHOLD, "The script marked itself as failed.")
    } else if any_check_is(Incomplete) {
        (Incomplete, EXIT_INCOMPLETE, "The run did not finish.")
    } else if named_sides.any(|side| side.verdict == Skipped) {
        (Untested, EXIT_NO_EVIDENCE, "A strategy that you named could not run.")
    } else if let Some(reason) = &untested_threshold {
        (Untested, EXIT_NO_EVIDENCE, reason.as_str())
    } else if !has_tested_a_protection && !has_met_a_threshold {
        (Untested, EXIT_NO_EVIDENCE, "The run tested nothing.")
    } else if run.is_strict && comparisons.contains(&Untested) {
        (Untested, EXIT_NO_EVIDENCE, "--strict fails because the result is untested.")
    } else if comparisons.contains(&Pass) && any_side_is(Pass) {
        (Pass, 0, "No guarantee was violated.")
    } else if comparisons.iter().any(|verdict| verdict.is_tested()) && any_side_is(Damage) {
        (Damage, 0, "Damage was expected.")
    } else if has_tested_a_protection {
        (Untested, 0, "Not every protection was tested.")
    } else {
        (Untested, 0, "Only thresholds were tested.")
    };
    RunVerdict { verdict, exit_status, reason: reason.to_owned(), checks }
}

/// Returns the verdict on each experiment. The strategies of a script or a sale are ranked like the sides of
/// one experiment, each with its greatest verdict in any round.
fn comparisons(parts: &[Part]) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    let mut strategies: BTreeMap<Strategy, &SideReport> = BTreeMap::new();
    for part in parts {
        if part.experiment.is_some() {
            verdicts.push(experiment(&part.sides));
        } else if let [side] = &part.sides[..]
            && strategies.get(&side.name).is_none_or(|other| other.verdict < side.verdict)
        {
            strategies.insert(side.name, side);
        }
    }
    verdicts.push(experiment(strategies.into_values()));
    verdicts
}

impl Part {
    /// Returns the part that consists of this strategy's side.
    pub fn of_strategy(side: SideReport, thresholds: Vec<Threshold>, is_named: bool) -> Self {
        Self { experiment: None, sides: vec![side], thresholds, is_named }
    }

    fn check(&self) -> Check {
        let (rule, strategy) = match &self.experiment {
            Some(name) => (name.clone(), None),
            None => (format!("audit ({})", self.sides[0].name), Some(self.sides[0].name)),
        };
        let observed = self.sides[0].reason.clone();
        Check { kind: Kind::Audit, rule, verdict: experiment(&self.sides), observed, value: None, strategy }
    }
}

impl Threshold {
    /// Judges a threshold on the sale or script that `side` reports.
    pub fn judge(&self, side: Option<&SideReport>, run: &Run<'_>) -> Check {
        let Self { rule, metric, reading, observed, value, is_final } = self.clone();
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
        let rule = match side {
            Some(side) if run.shares_thresholds => format!("{rule} ({})", side.name),
            _ => rule,
        };
        Check { kind, rule, verdict, observed, value, strategy: None }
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
        Self { kind: Kind::Run, rule, verdict, observed: why.to_owned(), value: None, strategy: None }
    }
}
