//! Explains verdicts in sentences, with the numbers.

use ticketing_types::audit::Verdict;
use ticketing_types::plural;

use crate::stats::median;
use crate::{RoundReport, StormReport, StrategyVerdict};

pub(super) fn reason_of_round(report: &RoundReport) -> String {
    let details = |verdict: Verdict| {
        let named = report.checks.iter().filter(|(_, c)| c.verdict == verdict);
        named.map(|(name, c)| format!("{name}: {}", c.detail)).collect::<Vec<_>>().join("; ")
    };
    match report.verdict {
        StrategyVerdict::Fail => details(Verdict::Fail),
        StrategyVerdict::Unknown if report.checks.get("I9").is_some_and(|c| c.verdict == Verdict::Fail) => {
            details(Verdict::Fail)
        }
        StrategyVerdict::Unknown => details(Verdict::Unknown),
        _ => numbers(report),
    }
}

fn numbers(report: &RoundReport) -> String {
    let mut words = vec![format!("sold {} of {}", report.sold, report.capacity)];
    let lost_201 = report.lost_201;
    let storm = |number: fn(&StormReport) -> i64| report.storm.as_ref().map_or(0, number);
    for (n, what) in [
        (report.oversold, "oversold"),
        (report.undersold, "left unsold"),
        (report.double_charged, "double charges"),
        (report.charged_without_ticket, "charged without a ticket"),
        (report.ticket_without_charge, "tickets without a charge"),
        (storm(|s| s.double_charged), "double charges in the retry storm"),
        (storm(|s| s.wrong_duplicates), "wrong answers to retries"),
        (lost_201, "sales lost"),
        (report.unserved, "buyers not served"),
    ] {
        if n > 0 {
            words.push(format!("{n} {what}"));
        }
    }
    if words.len() == 1 {
        words.push("nothing oversold, no buyer charged twice".into());
    }
    words.join(", ")
}

pub(super) fn reason_of_strategy(verdict: StrategyVerdict, rounds: &[RoundReport]) -> String {
    let (n, of_all) = (rounds.len(), plural(rounds.len(), "round"));
    let how_often = |what: &str, number: fn(&RoundReport) -> i64| {
        let times = rounds.iter().filter(|r| number(r) > 0).count();
        let median = median(rounds.iter().map(|r| number(r) as f64));
        (times > 0).then(|| format!("{what} in {times} of {of_all} (median {median})"))
    };
    match verdict {
        StrategyVerdict::Fail | StrategyVerdict::Unknown => rounds
            .iter()
            .find(|r| r.verdict == verdict)
            .map_or_else(String::new, |r| format!("seed {}: {}", r.seed, r.reason)),
        StrategyVerdict::RaceReproduced => {
            let damage = [
                how_often("oversold", |r| r.oversold),
                how_often("double charges", |r| r.double_charged),
                how_often("double charges of the retry storm", |r| {
                    r.storm.as_ref().map_or(0, |s| s.double_charged)
                }),
            ];
            let damage = damage.into_iter().flatten().reduce(|all, next| format!("{all}, {next}"));
            damage.unwrap_or_else(|| "nothing oversold or charged twice, but other checks failed".to_owned())
        }
        StrategyVerdict::RaceNotReproduced => {
            format!("nothing went wrong in {of_all}, but these settings do not promise that")
        }
        StrategyVerdict::Pass => match how_often("buyers were not served", |r| r.unserved) {
            Some(unserved) => format!("every promise kept, but {unserved}"),
            None => format!("every promise kept in {n} of {of_all}"),
        },
        StrategyVerdict::Skipped => String::new(),
    }
}
