//! `--strict`: a sale that proves nothing must not pass in CI.

use crate::evaluation::conclusion::{Conclusion, EXIT_UNKNOWN, Kind, State};

/// Turns exit status 0 into [`EXIT_UNKNOWN`] if the audit or a threshold is untested, for example because no
/// buyers competed for a last seat.
pub(super) fn apply(conclusion: &mut Conclusion) {
    if conclusion.status() != 0 {
        return;
    }
    let Some(untested) = conclusion.checks.iter().find(|check| check.verdict == State::Untested) else {
        return;
    };

    let subject = match untested.kind {
        Kind::Threshold => format!("`{}`", untested.rule),
        Kind::Audit | Kind::Run => "the result".to_owned(),
    };
    conclusion.reason += &format!(" --strict fails because {subject} is untested.");
    conclusion.exit_status = Some(EXIT_UNKNOWN);
    if conclusion.verdict == State::Pass {
        conclusion.verdict = State::Untested;
    }
}
