//! Formats the human-readable reason for a round's or a strategy's verdict.

use ticketing_types::audit::Verdict;
use ticketing_types::plural;

use super::HELD_LOCK;
use crate::stats::median;
use crate::{RoundReport, StrategyVerdict};

/// Explains a round's verdict, either by the checks that did not pass or by the round's counts.
pub(super) fn round_reason(report: &RoundReport) -> String {
    // A violation of I9 (no unexpected server errors) can make a round unknown instead of failed.
    let has_server_errors = report.checks.get("I9").is_some_and(|check| check.verdict == Verdict::Fail);
    match report.verdict {
        StrategyVerdict::Fail => describe_checks(report, Verdict::Fail),
        StrategyVerdict::Unknown if has_server_errors => describe_checks(report, Verdict::Fail),
        StrategyVerdict::Unknown => describe_checks(report, Verdict::Unknown),
        // An incomplete audit has no reliable counts.
        StrategyVerdict::RaceReproduced if !report.is_counted() => describe_checks(report, Verdict::Fail),
        _ => describe_counts(report),
    }
}

/// Describes the checks with this verdict. Checks with identical details, as after a missing audit, are
/// grouped.
fn describe_checks(report: &RoundReport, verdict: Verdict) -> String {
    let mut groups: Vec<(String, &str)> = Vec::new();
    for (name, check) in report.checks.iter().filter(|(_, check)| check.verdict == verdict) {
        match groups.iter_mut().find(|(_, detail)| *detail == check.detail) {
            Some((names, _)) => *names += &format!(", {name}"),
            None => groups.push((name.clone(), &check.detail)),
        }
    }
    groups.iter().map(|(names, detail)| format!("{names}: {detail}")).collect::<Vec<_>>().join("; ")
}

/// Lists the tickets sold and the anomalies, for example `sold 12 of 10, 2 oversold`.
fn describe_counts(report: &RoundReport) -> String {
    let mut parts = vec![format!("sold {} of {}", report.sold, report.capacity)];

    let storm_charges = extra_charges_in_storm(report);
    let wrong_duplicates = report.storm.as_ref().map_or(0, |storm| storm.wrong_duplicates);
    // Each row has a count, its singular label and its plural label.
    let anomalies = [
        (report.oversold, "oversold", "oversold"),
        (report.undersold, "left unsold", "left unsold"),
        (report.double_charged, "extra charge", "extra charges"),
        (report.charged_without_ticket, "charged without a ticket", "charged without a ticket"),
        (report.ticket_without_charge, "ticket without a charge", "tickets without a charge"),
        (storm_charges, "extra charge in the retry storm", "extra charges in the retry storm"),
        (wrong_duplicates, "wrong response to a retry", "wrong responses to retries"),
        (report.lost_201, "sale lost", "sales lost"),
    ];
    for (count, singular_label, plural_label) in anomalies {
        if count > 0 {
            let label = if count == 1 { singular_label } else { plural_label };
            parts.push(format!("{count} {label}"));
        }
    }

    let has_anomalies = anomalies.iter().any(|&(count, ..)| count > 0);
    if !has_anomalies {
        parts.push("nothing oversold, no buyer charged twice".into());
        if report.verdict == StrategyVerdict::RaceReproduced {
            let failed_checks = describe_checks(report, Verdict::Fail);
            parts.push(format!("but the race left wrong records ({failed_checks})"));
        }
    }
    if report.unserved > 0 {
        parts.push(format!("{} not served", plural(report.unserved, "buyer")));
    }
    parts.join(", ")
}

/// Explains a strategy's verdict, which is the worst one of its rounds.
pub(super) fn strategy_reason(verdict: StrategyVerdict, rounds: &[RoundReport]) -> String {
    // A single round's own reason says more than a summary would.
    if let [round] = rounds
        && (verdict == StrategyVerdict::RaceReproduced || round.checks.contains_key(HELD_LOCK))
    {
        return round.reason.clone();
    }

    let all_rounds = plural(rounds.len(), "round");
    let unserved = describe_unserved(rounds);
    match verdict {
        StrategyVerdict::Fail | StrategyVerdict::Unknown => describe_first_round_with(verdict, rounds),
        StrategyVerdict::RaceReproduced => {
            let mut parts = describe_anomalies(rounds);
            if parts.is_empty() {
                return describe_first_round_with(verdict, rounds);
            }
            parts.extend(unserved);
            parts.join(", ")
        }
        StrategyVerdict::RaceNotReproduced => match unserved {
            Some(unserved) => format!("no damage, which these settings do not guarantee; but {unserved}"),
            None => format!("nothing went wrong in {all_rounds}, but these settings do not guarantee that"),
        },
        StrategyVerdict::Pass => match unserved {
            Some(unserved) => format!("all invariants held, but {unserved}"),
            None => format!("all invariants held in {} of {all_rounds}", rounds.len()),
        },
        StrategyVerdict::Skipped => String::new(),
    }
}

/// Returns the seed and the reason of the first round that has this verdict.
fn describe_first_round_with(verdict: StrategyVerdict, rounds: &[RoundReport]) -> String {
    match rounds.iter().find(|round| round.verdict == verdict) {
        Some(round) => format!("seed {}: {}", round.seed, round.reason),
        None => String::new(),
    }
}

/// Says how often seats were oversold or cards charged twice: `oversold in 2 of 3 rounds (median 7)`.
fn describe_anomalies(rounds: &[RoundReport]) -> Vec<String> {
    let all_rounds = plural(rounds.len(), "round");
    let mut parts = Vec::new();
    let mut describe = |label: &str, count: fn(&RoundReport) -> i64| {
        let affected = rounds.iter().filter(|round| count(round) > 0).count();
        if affected > 0 {
            let median = median(rounds.iter().map(|round| count(round) as f64));
            parts.push(format!("{label} in {affected} of {all_rounds} (median {median})"));
        }
    };

    describe("oversold", |round| round.oversold);
    describe("extra charges", |round| round.double_charged);
    describe("extra charges in the retry storm", extra_charges_in_storm);
    parts
}

/// Says how many buyers got neither a ticket nor a final rejection, if there are any.
fn describe_unserved(rounds: &[RoundReport]) -> Option<String> {
    let unserved: i64 = rounds.iter().map(|round| round.unserved).sum();
    let buyers: i64 = rounds.iter().map(|round| round.buyers).sum();
    (unserved > 0).then(|| format!("{unserved} of {buyers} buyers were not served"))
}

fn extra_charges_in_storm(report: &RoundReport) -> i64 {
    report.storm.as_ref().map_or(0, |storm| storm.double_charged)
}
