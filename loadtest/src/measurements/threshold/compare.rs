//! Measures the thresholds of `loadtest compare`: `--max-p99-ms`, and those of a k6 script.

use buyers::SideReport;
use buyers::judge::{Metric, Reading, Threshold};
use goose_k6::{Exit, Outcome};

use crate::cli::CompareArgs;
use crate::experiment::Experiment;
use crate::measurements::experiment_report::ExperimentReport;

/// k6's metrics that time a request or an iteration.
const LATENCIES: [&str; 3] = ["http_req_duration", "http_req_waiting", "iteration_duration"];

/// Returns the thresholds, followed by any failure of a finished script that they do not explain.
pub(crate) fn of_script(outcome: &Outcome) -> Vec<Threshold> {
    let threshold = |rule: &str, metric, reading, observed: &str, value| Threshold {
        rule: rule.to_owned(),
        metric,
        reading,
        observed: observed.to_owned(),
        value,
        is_final: true,
    };
    let mut thresholds = Vec::new();
    for result in &outcome.thresholds {
        let reading = match (result.is_met, result.value) {
            (false, _) => Reading::Missed,
            // k6 passes a threshold without a measured value, but that proves nothing.
            (true, None) => Reading::NoSamples,
            (true, Some(_)) => Reading::Met,
        };
        let metric = if LATENCIES.contains(&result.metric.as_str()) { Metric::Other } else { Metric::Script };
        thresholds.push(threshold(&result.rule, metric, reading, &result.observed, result.value));
    }

    let is_explained = outcome.thresholds.iter().any(|result| !result.is_met);
    if let Some(failure) = &outcome.failure
        && (failure.exit == Exit::MarkedFailed || (failure.exit == Exit::Thresholds && !is_explained))
    {
        thresholds.push(threshold(
            "end of the run",
            Metric::ScriptEnd,
            Reading::Missed,
            &failure.message,
            None,
        ));
    }
    thresholds
}

/// Applies `--max-p99-ms`. Returns a single threshold without samples if it applies to no side.
pub(crate) fn of_experiments(args: &CompareArgs, experiments: &[ExperimentReport]) -> Vec<Threshold> {
    let Some(max_ms) = args.max_p99_ms else { return Vec::new() };
    // The limit is meant for `last-tickets`. Without it, the limit applies to the other experiments, except
    // those that pause or partition the shop.
    let has_last_tickets = args.experiments.contains(&Experiment::LastTickets);
    let is_timed = |experiment: &&ExperimentReport| {
        experiment.name == Experiment::LastTickets || (!has_last_tickets && !experiment.name.is_staged())
    };
    let threshold = |suffix: &str, reading, observed, value| {
        let rule = format!("p99 <= {max_ms} ms{suffix}");
        Threshold { rule, metric: Metric::Other, reading, observed, value, is_final: false }
    };

    let mut thresholds = Vec::new();
    for experiment in experiments.iter().filter(is_timed) {
        for SideReport { setting, medians, .. } in experiment.sides.iter().filter(|it| !it.rounds.is_empty())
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
