//! Evaluates a comparison: one check per experiment, and one per side that `--max-p99-ms` applies to.

pub(crate) mod damage;
mod explanation;
pub(crate) mod finding;
pub(crate) mod gaps;
mod opening_sentence;
mod suggestion;
pub(crate) mod traffic_curve;

use super::conclusion::{Check, Conclusion, State};
use crate::cli::CommandLine;
use crate::experiment::Experiment;
use crate::measurements::comparison::{Comparison, ExperimentReport, SideReport};

impl Comparison {
    /// Builds the conclusion. `line` is this run's command line, from which a follow-up is suggested.
    pub(crate) fn conclude(&self, max_p99_ms: Option<f64>, line: &CommandLine) -> Conclusion {
        let mut checks = max_p99_ms.map(|max_ms| self.latencies(max_ms)).unwrap_or_default();
        checks.extend(self.experiments.iter().map(|experiment| {
            let finding = experiment.finding();
            Check::audit(experiment.name.name(), finding.outcome, finding.short)
        }));
        let sides = self.experiments.iter().flat_map(|experiment| &experiment.sides);
        let sides: Vec<_> = sides.map(|side| side.result.clone()).collect();
        let caveats = self.caveats();
        Conclusion::of_shop(&sides, checks).with_explanation(self.explanation(&caveats, line), &caveats)
    }

    fn latencies(&self, max_ms: f64) -> Vec<Check> {
        // The other experiments cause retries on purpose, so their latency counts only if `last-tickets` did
        // not run.
        let is_timed = |it: &&ExperimentReport| {
            it.name == Experiment::LastTickets || (self.strategies.is_empty() && !it.name.is_staged())
        };
        let sides = self.experiments.iter().filter(is_timed).flat_map(|experiment| {
            let ran = experiment.sides.iter().filter(|side| !side.result.rounds.is_empty());
            ran.map(|side| latency(experiment.name, side, max_ms))
        });
        let checks: Vec<_> = sides.collect();
        if checks.is_empty() {
            let why = "this limit applies to none of the sides that ran".to_owned();
            return vec![Check::threshold(format!("p99 <= {max_ms} ms"), State::Untested, why, None)];
        }
        checks
    }
}

/// Checks a side's p99 time to serve a buyer (the median over its rounds) against `max_ms`.
fn latency(experiment: Experiment, side: &SideReport, max_ms: f64) -> Check {
    let p99 = side.result.medians.served_within_ms.p99;
    let (verdict, observed) = match p99 {
        Some(ms) if ms <= max_ms => (State::Pass, format!("{ms:.1} ms")),
        Some(ms) => (State::Fail, format!("{ms:.1} ms: too slow")),
        None => (State::Fail, "too slow: fewer than 99 % of the buyers were served".to_owned()),
    };
    let rule = format!("p99 <= {max_ms} ms ({}, {})", experiment.name(), side.setting);
    Check::threshold(rule, verdict, observed, p99)
}
