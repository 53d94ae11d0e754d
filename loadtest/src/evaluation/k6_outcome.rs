//! Converts a k6 script's outcome into checks. `goose-k6` has already evaluated the thresholds.

use goose_k6::{Exit, Outcome};

use super::conclusion::{Check, State};

/// Returns one check per threshold, followed by one for any failure that the thresholds do not explain.
pub(crate) fn checks(outcome: &Outcome) -> Vec<Check> {
    let mut checks = Vec::new();
    for threshold in &outcome.thresholds {
        let verdict = if !threshold.is_met {
            State::Fail
        } else if threshold.value.is_none() {
            // k6 passes a threshold without a measured value, but that proves nothing.
            State::Untested
        } else {
            State::Pass
        };
        let observed = threshold.observed.clone();
        checks.push(Check::threshold(threshold.rule.clone(), verdict, observed, threshold.value));
    }

    if let Some(failure) = &outcome.failure {
        let has_missed_threshold = outcome.thresholds.iter().any(|threshold| !threshold.is_met);
        match failure.exit {
            // That threshold's check already reports the failure.
            Exit::Thresholds if has_missed_threshold => {}
            Exit::Thresholds | Exit::MarkedFailed => checks.push(Check::end(State::Fail, &failure.message)),
            _ => checks.push(Check::end(State::Incomplete, &failure.message)),
        }
    }
    checks
}
