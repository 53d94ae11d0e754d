//! Formats the human-readable reason for a round's or a side's verdict.

use ticketing_types::audit::{InvariantId, Verdict as Outcome};
use ticketing_types::plural;

use super::race::RaceCheck;
use super::{CheckId, Verdict};
use crate::RoundReport;
use crate::stats::median;

/// Explains a round's verdict: by its race, by the checks that did not pass, or by its counts.
pub(super) fn round_reason(report: &RoundReport, race: &RaceCheck) -> String {
    let has_server_errors = report.outcome_of(InvariantId::I9) == Some(Outcome::Fail);
    match report.verdict {
        verdict if verdict == race.verdict && race.id == CheckId::HeldLock => race.detail.clone(),
        Verdict::Untested if race.verdict == Verdict::Untested => race.detail.clone(),
        Verdict::Fail => describe_checks(report, Outcome::Fail),
        Verdict::Unknown if has_server_errors => describe_checks(report, Outcome::Fail),
        Verdict::Unknown => describe_checks(report, Outcome::Unknown),
        // An incomplete audit has no reliable counts.
        Verdict::Damage if !report.is_counted() => describe_checks(report, Outcome::Fail),
        _ => describe_counts(report),
    }
}

/// Describes the checks with this verdict. Checks with identical details, as after a missing audit, are
/// grouped.
fn describe_checks(report: &RoundReport, verdict: Outcome) -> String {
    let mut groups: Vec<(String, &str)> = Vec::new();
    for (name, check) in report.checks.iter().filter(|(_, check)| check.verdict == verdict) {
        match groups.iter_mut().find(|(_, detail)| *detail == check.detail) {
            Some((names, _)) => *names += &format!(", {name}"),
            None => groups.push((name.to_string(), &check.detail)),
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
        if report.verdict == Verdict::Damage {
            let failed_checks = describe_checks(report, Outcome::Fail);
            parts.push(format!("but the race left wrong records ({failed_checks})"));
        }
    }
    if report.unserved > 0 {
        parts.push(format!("{} not served", plural(report.unserved, "buyer")));
    }
    parts.join(", ")
}

/// Explains why these rounds of a side have this verdict together.
pub(super) fn side_reason(verdict: Verdict, rounds: &[RoundReport]) -> String {
    // Here the first round's own reason says more than a summary would.
    let first = &rounds[0];
    let has_raced = rounds.iter().any(|round| round.protections.has_raced);
    if (rounds.len() == 1 && (verdict == Verdict::Damage || first.checks.contains_key(&CheckId::HeldLock)))
        || (verdict == Verdict::Untested && !has_raced)
    {
        return first.reason.clone();
    }

    let all_rounds = plural(rounds.len(), "round");
    let unserved = describe_unserved(rounds);
    match verdict {
        Verdict::Damage => {
            let mut parts = describe_anomalies(rounds);
            if parts.is_empty() {
                return describe_first_round_with(verdict, rounds);
            }
            parts.extend(unserved);
            parts.join(", ")
        }
        Verdict::Untested => match unserved {
            Some(unserved) => format!("no damage, which these settings do not guarantee; but {unserved}"),
            None => format!("nothing went wrong in {all_rounds}, but these settings do not guarantee that"),
        },
        Verdict::Pass => match unserved {
            Some(unserved) => format!("all invariants held, but {unserved}"),
            None => format!("all invariants held in {} of {all_rounds}", rounds.len()),
        },
        _ => describe_first_round_with(verdict, rounds),
    }
}

/// Returns the seed and the reason of the first round that has this verdict.
fn describe_first_round_with(verdict: Verdict, rounds: &[RoundReport]) -> String {
    let round = rounds.iter().find(|round| round.verdict == verdict).unwrap_or(&rounds[0]);
    format!("seed {}: {}", round.seed, round.reason)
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
