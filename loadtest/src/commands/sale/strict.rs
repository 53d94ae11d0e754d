//! `--strict`: a sale that proves nothing must not pass in CI.

use crate::evaluation::conclusion::{Conclusion, EXIT_UNKNOWN, State};

/// Turns exit status 0 into 2 if the audit or a threshold is untested.
pub(super) fn apply(conclusion: &mut Conclusion) {
    let is_untested = conclusion.checks.iter().any(|check| check.verdict == State::Untested);
    if conclusion.status() != 0 || !is_untested {
        return;
    }
    conclusion.exit_status = Some(EXIT_UNKNOWN);
    conclusion.reason += " That fails --strict.";
    if conclusion.verdict == State::Pass {
        conclusion.verdict = State::Untested;
    }
}
