//! Hands a comparison's experiments and `--max-p99-ms` to the judge, and explains its verdict.
//!
//! A comparison is a run of `loadtest compare`. Each of its experiments has several variants, called *sides*.

mod explanation;
pub(crate) mod finding;
pub(crate) mod gaps;
mod opening_sentence;
pub(crate) mod suggestion;
pub(crate) mod traffic_curve;

use buyers::SideReport;
use buyers::judge::{self, Metric, Part, Reading, Threshold};

use super::conclusion::Conclusion;
use crate::cli::CommandLine;
use crate::experiment::Experiment;
use crate::measurements::comparison::Comparison;
use crate::measurements::experiment_report::ExperimentReport;

impl Comparison {
    /// Builds the conclusion. The suggested follow-up is derived from this run's `command_line`.
    pub(crate) fn conclude(&self, max_p99_ms: Option<f64>, command_line: &CommandLine) -> Conclusion {
        // The reports list the thresholds first.
        let mut thresholds = max_p99_ms.map(|max_ms| self.measure_latencies(max_ms));
        let parts = self.experiments.iter().map(|experiment| Part {
            name: experiment.name.name(),
            summary: finding::finding(experiment).short,
            sides: &experiment.sides,
            thresholds: thresholds.take().unwrap_or_default(),
        });
        let verdict = judge::run(judge::Run { parts: parts.collect(), ..judge::Run::default() });

        let caveats = self.caveats();
        Conclusion::explained(verdict, self.explanation(&caveats, command_line), &caveats)
    }

    /// Applies `--max-p99-ms`. Returns a single threshold without samples if it applies to no side.
    fn measure_latencies(&self, max_ms: f64) -> Vec<Threshold> {
        // The limit is meant for `last-tickets`. Without it, the limit applies to the other experiments,
        // except those that pause or partition the shop.
        let has_last_tickets = self.strategies().next().is_some();
        let is_timed = |experiment: &&ExperimentReport| {
            experiment.name == Experiment::LastTickets || (!has_last_tickets && !experiment.name.is_staged())
        };
        let threshold = |suffix: &str, reading, observed, value| {
            let rule = format!("p99 <= {max_ms} ms{suffix}");
            Threshold { rule, metric: Metric::Other, reading, observed, value, is_final: true }
        };

        let mut thresholds = Vec::new();
        for experiment in self.experiments.iter().filter(is_timed) {
            for SideReport { setting, medians, .. } in
                experiment.sides.iter().filter(|it| !it.rounds.is_empty())
            {
                let p99 = medians.served_within_ms.p99;
                let (reading, observed) = match p99 {
                    Some(ms) if ms <= max_ms => (Reading::Met, format!("{ms:.1} ms")),
                    Some(ms) => (Reading::Missed, format!("{ms:.1} ms: too slow")),
                    None => (Reading::Missed, "too slow: fewer than 99 % of the buyers were served".into()),
                };
                let suffix = format!(" ({}, {setting})", experiment.name.name());
                thresholds.push(threshold(&suffix, reading, observed, p99));
            }
        }
        if thresholds.is_empty() {
            let why = "this limit applies to none of the sides that ran".to_owned();
            thresholds.push(threshold("", Reading::NoSamples, why, None));
        }
        thresholds
    }
}
