//! Formats the human-readable reason for a round's or a strategy's verdict.

use ticketing_types::audit::Verdict;
use ticketing_types::plural;

use super::HELD_LOCK;
use crate::stats::median;
use crate::{RoundReport, StormReport, StrategyVerdict};

pub(super) fn round_reason(report: &RoundReport) -> String {
    let details = |verdict| details(report, verdict);
    match report.verdict {
        StrategyVerdict::Fail => details(Verdict::Fail),
        StrategyVerdict::Unknown if report.checks.get("I9").is_some_and(|c| c.verdict == Verdict::Fail) => {
            details(Verdict::Fail)
        }
        StrategyVerdict::Unknown => details(Verdict::Unknown),
        StrategyVerdict::RaceReproduced if !report.is_counted() => details(Verdict::Fail),
        _ => numbers(report),
    }
}

/// Describes the checks with this verdict. Checks with identical details, as after a missing audit, are
/// grouped.
fn details(report: &RoundReport, verdict: Verdict) -> String {
    let mut groups: Vec<(String, &str)> = Vec::new();
    for (name, check) in report.checks.iter().filter(|(_, check)| check.verdict == verdict) {
        match groups.iter_mut().find(|(_, detail)| *detail == check.detail) {
            Some((names, _)) => *names += &format!(", {name}"),
            None => groups.push((name.clone(), &check.detail)),
        }
    }
    groups.iter().map(|(names, detail)| format!("{names}: {detail}")).collect::<Vec<_>>().join("; ")
}

fn numbers(report: &RoundReport) -> String {
    let mut words = vec![format!("sold {} of {}", report.sold, report.capacity)];
    let lost_201 = report.lost_201;
    let storm = |number: fn(&StormReport) -> i64| report.storm.as_ref().map_or(0, number);
    for (n, one, several) in [
        (report.oversold, "oversold", "oversold"),
        (report.undersold, "left unsold", "left unsold"),
        (report.double_charged, "extra charge", "extra charges"),
        (report.charged_without_ticket, "charged without a ticket", "charged without a ticket"),
        (report.ticket_without_charge, "ticket without a charge", "tickets without a charge"),
        (storm(|s| s.double_charged), "extra charge in the retry storm", "extra charges in the retry storm"),
        (storm(|s| s.wrong_duplicates), "wrong response to a retry", "wrong responses to retries"),
        (lost_201, "sale lost", "sales lost"),
    ] {
        if n > 0 {
            words.push(format!("{n} {}", if n == 1 { one } else { several }));
        }
    }
    if words.len() == 1 {
        words.push("nothing oversold, no buyer charged twice".into());
        if report.verdict == StrategyVerdict::RaceReproduced {
            words.push(format!("but the race left wrong records ({})", details(report, Verdict::Fail)));
        }
    }
    if report.unserved > 0 {
        words.push(format!("{} not served", plural(report.unserved, "buyer")));
    }
    words.join(", ")
}

pub(super) fn strategy_reason(verdict: StrategyVerdict, rounds: &[RoundReport]) -> String {
    // Medians say nothing about a single round.
    if let [round] = rounds
        && (verdict == StrategyVerdict::RaceReproduced || round.checks.contains_key(HELD_LOCK))
    {
        return round.reason.clone();
    }
    let n = rounds.len();
    let of_all = plural(rounds.len(), "round");
    let how_often = |what: &str, number: fn(&RoundReport) -> i64| {
        let times = rounds.iter().filter(|r| number(r) > 0).count();
        let median = median(rounds.iter().map(|r| number(r) as f64));
        (times > 0).then(|| format!("{what} in {times} of {of_all} (median {median})"))
    };
    let worst_round = || {
        let round = rounds.iter().find(|r| r.verdict == verdict);
        round.map_or_else(String::new, |r| format!("seed {}: {}", r.seed, r.reason))
    };
    let unserved: i64 = rounds.iter().map(|r| r.unserved).sum();
    let buyers: i64 = rounds.iter().map(|r| r.buyers).sum();
    let unserved = (unserved > 0).then(|| format!("{unserved} of {buyers} buyers were not served"));
    match verdict {
        StrategyVerdict::Fail | StrategyVerdict::Unknown => worst_round(),
        StrategyVerdict::RaceReproduced => {
            let damage = [
                how_often("oversold", |r| r.oversold),
                how_often("extra charges", |r| r.double_charged),
                how_often("extra charges in the retry storm", |r| {
                    r.storm.as_ref().map_or(0, |s| s.double_charged)
                }),
            ];
            let damage: Vec<_> = damage.into_iter().flatten().collect();
            if damage.is_empty() {
                return worst_round();
            }
            damage.into_iter().chain(unserved).collect::<Vec<_>>().join(", ")
        }
        StrategyVerdict::RaceNotReproduced => match unserved {
            Some(unserved) => format!("no damage, which these settings do not guarantee; but {unserved}"),
            None => format!("nothing went wrong in {of_all}, but these settings do not guarantee that"),
        },
        StrategyVerdict::Pass => match unserved {
            Some(unserved) => format!("all invariants held, but {unserved}"),
            None => format!("all invariants held in {n} of {of_all}"),
        },
        StrategyVerdict::Skipped => String::new(),
    }
}
