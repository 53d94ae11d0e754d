//! Converts a k6 script's outcome into checks. `goose-k6` has already evaluated the thresholds.

use goose_k6::{Exit, Outcome};

use super::conclusion::{Check, State};

/// Returns one check per threshold, followed by one for any failure that the thresholds do not explain.
pub(crate) fn checks(outcome: &Outcome) -> Vec<Check> {
    let thresholds = outcome.thresholds.iter().map(|it| {
        let verdict = match (it.is_met, it.value) {
            (false, _) => State::Fail,
            (true, Some(_)) => State::Pass,
            // k6 passes a threshold without a measured value, but that proves nothing.
            (true, None) => State::Untested,
        };
        Check::threshold(it.rule.clone(), verdict, it.observed.clone(), it.value)
    });
    let end = outcome.failure.as_ref().and_then(|failure| match failure.exit {
        Exit::Thresholds if outcome.thresholds.iter().any(|it| !it.is_met) => None,
        Exit::Thresholds | Exit::MarkedFailed => Some(Check::end(State::Fail, &failure.message)),
        _ => Some(Check::end(State::Incomplete, &failure.message)),
    });
    thresholds.chain(end).collect()
}
