//! `--strict`: a sale that proves nothing must not pass in CI.

use crate::evaluation::conclusion::{Conclusion, EXIT_UNKNOWN, Kind, State};

/// Turns exit status 0 into 2 if the audit or a threshold is untested.
pub(super) fn apply(conclusion: &mut Conclusion) {
    let untested = conclusion.checks.iter().find(|check| check.verdict == State::Untested);
    let Some(untested) = untested.filter(|_| conclusion.status() == 0) else { return };
    let what = match untested.kind {
        Kind::Threshold => format!("`{}`", untested.rule),
        Kind::Audit | Kind::Run => "the result".to_owned(),
    };
    conclusion.reason += &format!(" --strict fails because {what} is untested.");
    conclusion.exit_status = Some(EXIT_UNKNOWN);
    if conclusion.verdict == State::Pass {
        conclusion.verdict = State::Untested;
    }
}
