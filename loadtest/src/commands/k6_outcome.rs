//! Describes the result of `loadtest run`. That command audits nothing, and keeps k6's exit statuses.

use buyers::Verdict;
use buyers::judge::{Check, Kind, Run};
use goose_k6::{Exit, Outcome};
use kit_output::errln;
use ticketing_types::plural;

use crate::explain::conclusion::Conclusion;
use crate::measurements::threshold::compare::of_script;

/// Concludes `loadtest run`, and prints any problems that k6's summary has no place for.
///
/// k6 passes a test even if checks failed, iterations threw exceptions or `handleSummary` could not write its
/// files. The exit `status` follows k6, but the conclusion records these problems.
pub(crate) fn conclude(outcome: &Outcome, status: u8) -> Conclusion {
    let mut checks = unfinished_parts(outcome);
    let problems: String = checks.iter().map(|problem| format!("{}. ", problem.observed)).collect();
    checks.extend(of_script(outcome).iter().map(|threshold| threshold.judge(None, &Run::default())));
    if let Some(failure) = &outcome.failure
        && !matches!(failure.exit, Exit::Thresholds | Exit::MarkedFailed)
    {
        checks.push(Check::end(Verdict::Incomplete, &failure.message));
    }

    // Search backwards: an interruption is the last check, and may be why thresholds were missed.
    let verdicts = || checks.iter().map(|check| check.verdict);
    let verdict = verdicts().rfind(|verdict| verdict.is_problem()).or(verdicts().max());

    let passes: u64 = outcome.checks.iter().map(|check| check.passes).sum();
    let failed_checks = match outcome.checks.iter().map(|check| check.fails).sum::<u64>() {
        0 => String::new(),
        fails => format!("{fails} of {} failed. ", plural(passes + fails, "check")),
    };
    let reason = format!("{problems}{failed_checks}{}", summarize_checks(&checks));
    let conclusion = Conclusion::new(verdict.unwrap_or(Verdict::Untested), Some(status), reason, checks);
    if !problems.is_empty() {
        errln!("{}", conclusion.result());
    }
    conclusion
}

/// Returns an *unknown* check for each part of the script that did not finish.
fn unfinished_parts(outcome: &Outcome) -> Vec<Check> {
    let Outcome { thrown_iterations: thrown, abandoned_requests: abandoned, .. } = *outcome;
    let exceptions =
        format!("{thrown} of {} ended with an exception", plural(outcome.iterations, "iteration"));
    let requests = plural(abandoned, "request");
    let omitted = format!("The metrics omit {requests} whose iteration ended before the response came");
    let parts = [
        ("iterations", (thrown > 0).then_some(exceptions)),
        ("requests", (abandoned > 0).then_some(omitted)),
        ("handleSummary", outcome.missing_files.clone()),
    ];
    let check = |(part, why): (_, Option<String>)| {
        Some(Check { rule: format!("end of {part}"), ..Check::end(Verdict::Unknown, &why?) })
    };
    parts.into_iter().filter_map(check).collect()
}

/// Says how a k6 script ended, and counts its thresholds by verdict: "3 thresholds: 1 failed, 2 passed."
fn summarize_checks(checks: &[Check]) -> String {
    let (thresholds, others): (Vec<_>, Vec<_>) =
        checks.iter().partition(|check| check.kind == Kind::Threshold);
    let ending = others.iter().find_map(|check| match check.verdict {
        Verdict::Incomplete => Some("The run did not finish."),
        Verdict::Fail => Some("The run failed."),
        _ => None,
    });
    if thresholds.is_empty() {
        return ending.unwrap_or("No threshold was evaluated.").to_owned();
    }

    let words = [(Verdict::Fail, "failed"), (Verdict::Pass, "passed"), (Verdict::Untested, "untested")];
    let mut counts = Vec::new();
    for (state, word) in words {
        let count = thresholds.iter().filter(|check| check.verdict == state).count();
        if count > 0 {
            counts.push(format!("{count} {word}"));
        }
    }
    let ending = ending.map_or_default(|sentence| format!("{sentence} "));
    format!("{ending}{}: {}.", plural(thresholds.len(), "threshold"), counts.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_the_metrics_omit_makes_the_result_unknown() {
        for (abandoned_requests, verdict) in [(0, Verdict::Untested), (1, Verdict::Unknown)] {
            let outcome = Outcome { abandoned_requests, ..Outcome::default() };
            assert_eq!(conclude(&outcome, 0).verdict, verdict);
        }
    }
}
