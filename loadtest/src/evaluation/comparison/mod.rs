//! Evaluates a comparison: one check per experiment, and one per side that `--max-p99-ms` applies to.
//!
//! A comparison is a run of `loadtest compare`. Each of its experiments has several variants, called *sides*.

mod explanation;
pub(crate) mod finding;
pub(crate) mod gaps;
mod opening_sentence;
pub(crate) mod outcome;
mod suggestion;
pub(crate) mod traffic_curve;

use super::conclusion::{Check, Conclusion, State};
use crate::cli::CommandLine;
use crate::experiment::Experiment;
use crate::measurements::comparison::{Comparison, ExperimentReport, SideReport};

impl Comparison {
    /// Builds the conclusion. The suggested follow-up is derived from this run's `command_line`.
    pub(crate) fn conclude(&self, max_p99_ms: Option<f64>, command_line: &CommandLine) -> Conclusion {
        let mut checks = max_p99_ms.map(|max_ms| self.check_latencies(max_ms)).unwrap_or_default();
        for experiment in &self.experiments {
            let finding = experiment.finding();
            checks.push(Check::audit(experiment.name.name(), finding.outcome, finding.short));
        }

        let sides = self.experiments.iter().flat_map(|experiment| &experiment.sides);
        let sides: Vec<_> = sides.map(|side| side.result.clone()).collect();
        let caveats = self.caveats();
        Conclusion::of_shop(&sides, checks)
            .with_explanation(self.explanation(&caveats, command_line), &caveats)
    }

    /// Applies `--max-p99-ms`. Returns a single "untested" check if it applies to no side.
    fn check_latencies(&self, max_ms: f64) -> Vec<Check> {
        // The limit is meant for `last-tickets`. Without it, the limit applies to the other experiments,
        // except those that pause or partition the shop.
        let has_last_tickets = self.strategies().next().is_some();
        let is_timed = |experiment: &&ExperimentReport| {
            experiment.name == Experiment::LastTickets || (!has_last_tickets && !experiment.name.is_staged())
        };

        let mut checks = Vec::new();
        for experiment in self.experiments.iter().filter(is_timed) {
            for side in experiment.sides.iter().filter(|side| !side.result.rounds.is_empty()) {
                checks.push(check_latency(experiment.name, side, max_ms));
            }
        }

        if checks.is_empty() {
            let why = "this limit applies to none of the sides that ran".to_owned();
            return vec![Check::threshold(format!("p99 <= {max_ms} ms"), State::Untested, why, None)];
        }
        checks
    }
}

/// Checks a side's p99 time to serve a buyer (the median over its rounds) against `max_ms`.
fn check_latency(experiment: Experiment, side: &SideReport, max_ms: f64) -> Check {
    let p99 = side.result.medians.served_within_ms.p99;
    let (verdict, observed) = match p99 {
        Some(ms) if ms <= max_ms => (State::Pass, format!("{ms:.1} ms")),
        Some(ms) => (State::Fail, format!("{ms:.1} ms: too slow")),
        None => (State::Fail, "too slow: fewer than 99 % of the buyers were served".to_owned()),
    };
    let rule = format!("p99 <= {max_ms} ms ({}, {})", experiment.name(), side.setting);
    Check::threshold(rule, verdict, observed, p99)
}
