//! Judges a round. Pure: records and audits in, verdicts and sentences out.
//!
//! A round is judged by what its settings promise: see `promises`.
//!
//! Only buyers can check I9 (no answer that contention must not cause), and that every 201 is still true.

mod promises;
mod words;

use std::collections::BTreeMap;

use ticketing_types::Strategy;
use ticketing_types::audit::{AuditReport, Invariant, Verdict};

use self::words::{reason_of_round, reason_of_strategy};
use crate::stats::{Percentiles, median};
use crate::{
    Answer, Evidence, LockPrice, Medians, Record, RoundReport, StormReport, StrategyReport, StrategyVerdict,
    storm,
};

/// The check that every completed purchase still exists.
pub const SEEN_201: &str = "seen_201";
/// The check that each key has one answer.
pub const ONE_ANSWER_PER_KEY: &str = "one_answer_per_key";
/// The promises that the audit checks.
const AUDITED: [&str; 9] = ["I1", "I2", "I3", "I4", "I5", "I6", "I7", "I8", "I10"];

/// Judges one round.
pub fn round(evidence: &Evidence) -> RoundReport {
    let Evidence { plan, burst, .. } = evidence;
    let sum = |number: fn(&AuditReport) -> i64| evidence.audits.iter().flatten().map(number).sum::<i64>();
    let storm = plan.storm.map(|_| storm_report(evidence));
    let checks = checks(evidence);
    let verdict = checks.iter().map(|(name, check)| promises::verdict(evidence, name, check)).max();
    let seconds = burst.wall.as_secs_f64();
    let count = |is: fn(&Answer) -> bool| burst.records.iter().filter(|r| is(&r.answer)).count() as i64;
    let buyers = burst.served_after_ms();
    let served = buyers.values().flatten().count();
    let mut report = RoundReport {
        seed: plan.seed,
        event_id: plan.event_id(0),
        strategy: plan.strategy,
        charge_strategy: Some(evidence.charge_strategy()),
        payment_key: plan.payment_key(),
        fault: plan.fault.as_ref().map(ToString::to_string),
        capacity: i64::from(plan.capacity) * i64::from(plan.events),
        buyers: buyers.len() as i64,
        sold: sum(|a| a.sold),
        sold_out: count(Answer::is_sold_out),
        unavailable: count(|answer| answer.status == Some(503)),
        unserved: (buyers.len() - served) as i64,
        goose_requests: None,
        oversold: sum(|a| a.oversold),
        undersold: sum(|a| a.undersold),
        double_charged: sum(|a| a.double_charged),
        charged_without_ticket: sum(|a| a.charged_without_ticket),
        ticket_without_charge: sum(|a| a.ticket_without_charge),
        outcomes: outcomes(&burst.records),
        wall_ms: seconds * 1000.0,
        purchases_per_s: if seconds > 0.0 { served as f64 / seconds } else { 0.0 },
        latency_ms: Percentiles::of(buyers.into_values().flatten()),
        lock_wait_ms: Percentiles::of(
            burst.records.iter().filter_map(|r| r.answer.timings).map(|t| t.lock_wait_ms),
        ),
        lock_price: evidence.lock_price,
        grants_per_sale: evidence.lock_use.grants_per_sale(sum(|a| a.sold).unsigned_abs()),
        storm,
        lost_201: evidence.kept.lost.len() as i64,
        checks,
        verdict: verdict.unwrap_or(StrategyVerdict::Unknown),
        reason: String::new(),
    };
    report.reason = reason_of_round(&report);
    report
}

/// Judges a strategy by its rounds.
pub fn strategy(name: Strategy, rounds: Vec<RoundReport>) -> StrategyReport {
    let Some(verdict) = rounds.iter().map(|r| r.verdict).max() else {
        return StrategyReport::skipped(name, "no round was run");
    };
    let reason = reason_of_strategy(verdict, &rounds);
    let medians = medians(&rounds);
    StrategyReport { name, verdict, reason, rounds, medians }
}

/// Returns the exit status of a load test: 0 all promises kept, 1 a promise broken, 2 unknown, 3 no strategy could run, 4 a
/// threshold missed. A broken promise outweighs a slow answer.
pub fn exit_status(strategies: &[StrategyReport], threshold_missed: bool) -> u8 {
    let any = |verdict| strategies.iter().any(|s| s.verdict == verdict);
    if any(StrategyVerdict::Fail) {
        1
    } else if any(StrategyVerdict::Unknown) {
        2
    } else if strategies.iter().all(|s| s.verdict == StrategyVerdict::Skipped) {
        3
    } else if threshold_missed {
        4
    } else {
        0
    }
}

fn outcomes(records: &[Record]) -> BTreeMap<String, u64> {
    let mut outcomes = BTreeMap::new();
    for record in records {
        *outcomes.entry(record.answer.label()).or_default() += 1;
    }
    outcomes
}

fn storm_report(evidence: &Evidence) -> StormReport {
    let audit = evidence.storm_audit.as_ref();
    StormReport {
        event_id: evidence.plan.storm_event_id(),
        buyers: evidence.plan.storm.map_or(0, |s| i64::from(s.triples + s.lost_replies)),
        requests: evidence.storm.len() as i64,
        sold: audit.map_or(0, |a| a.sold),
        double_charged: audit.map_or(0, |a| a.double_charged),
        wrong_duplicates: storm::wrong_duplicates(&evidence.storm) as i64,
        outcomes: outcomes(&evidence.storm),
    }
}

fn checks(evidence: &Evidence) -> BTreeMap<String, Invariant> {
    let mut checks: BTreeMap<String, Invariant> =
        AUDITED.into_iter().map(|name| (name.to_owned(), audited(evidence, name))).collect();
    if !evidence.at_rest {
        let seconds = evidence.plan.rest_timeout.as_secs();
        let not_yet = unknown(format!("purchases were pending or holds stood after {seconds} s"));
        worsen(&mut checks, "I6", not_yet);
    }
    checks.insert("I9".into(), answers(evidence));
    checks.insert(SEEN_201.into(), seen_201(evidence));
    if evidence.plan.storm.is_some() || evidence.plan.clicks > 1 {
        let (burst, storm) = (&evidence.burst.records, &evidence.storm);
        let requests = burst.len() + storm.len();
        let one_answer = match storm::wrong_duplicates(burst) + storm::wrong_duplicates(storm) {
            0 => pass(format!(
                "{requests} requests got one answer per key, a replay of it, or a request to wait"
            )),
            n => fail(format!("{n} of {requests} answers were a second answer under the same key")),
        };
        checks.insert(ONE_ANSWER_PER_KEY.into(), one_answer);
    }
    checks
}

/// Returns the worst verdict of all audits on one promise.
fn audited(evidence: &Evidence, name: &str) -> Invariant {
    let unread = |what: &str| unknown(format!("the audit of the {what} could not be read"));
    let of = |audit: &AuditReport| audit.invariants.get(name).cloned().unwrap_or_else(|| unread("event"));
    let mut all = match &evidence.audits {
        Some(audits) => audits.iter().map(of).collect(),
        None => vec![unread("burst")],
    };
    if evidence.plan.storm.is_some() {
        let storm = evidence.storm_audit.as_ref().map_or_else(|| unread("storm"), of);
        all.push(Invariant { detail: format!("retry storm: {}", storm.detail), ..storm });
    }
    // The first one of the worst.
    all.into_iter().rev().max_by_key(|check| check.verdict).unwrap_or_else(|| unread("burst"))
}

/// I9: contention causes no 5xx other than 503 with `Retry-After`.
fn answers(evidence: &Evidence) -> Invariant {
    // A lost answer leaves nothing unknown if the buyer has learned the outcome from a retry.
    let served = evidence.burst.served_after_ms();
    let burst = evidence.burst.records.iter().filter(|r| !r.answer.is_silent() || served[&r.index].is_none());
    // In the storm, buyers close connections on purpose.
    let storm = evidence.storm.iter().filter(|r| !r.answer.is_silent());
    let all: Vec<&Record> = burst.chain(storm).collect();
    let total = all.len();
    let count = |wrong: &dyn Fn(&Record) -> bool| {
        let mut labels: BTreeMap<String, u64> = BTreeMap::new();
        for record in all.iter().filter(|r| wrong(r)) {
            *labels.entry(record.answer.label()).or_default() += 1;
        }
        let words: Vec<_> = labels.iter().map(|(label, n)| format!("{n} × {label}")).collect();
        (labels.values().sum::<u64>(), words.join(", "))
    };
    let (wrong, which) = count(&|r| !r.answer.is_silent() && !r.answer.is_allowed());
    if wrong > 0 {
        return fail(format!("{wrong} of {total} answers must not be caused by contention: {which}"));
    }
    let (silent, which) = count(&|r| r.answer.is_silent());
    if silent > 0 {
        return unknown(format!("{silent} of {total} requests got no answer: {which}"));
    }
    pass(format!("all {total} answers were a sale, a refusal, or 503 with Retry-After"))
}

fn seen_201(evidence: &Evidence) -> Invariant {
    let kept = &evidence.kept;
    if let Some(example) = kept.lost.first() {
        fail(format!(
            "{} of {} completed purchases are missing or have changed: {example}",
            kept.lost.len(),
            kept.seen
        ))
    } else if kept.unreadable > 0 {
        unknown(format!("{} of {} completed purchases could not be read", kept.unreadable, kept.seen))
    } else {
        pass(format!("all {} completed purchases still have their tickets", kept.seen))
    }
}

fn worsen(checks: &mut BTreeMap<String, Invariant>, name: &str, other: Invariant) {
    let check = checks.entry(name.to_owned()).or_insert_with(|| other.clone());
    if other.verdict > check.verdict {
        *check = other;
    }
}

fn pass(detail: String) -> Invariant {
    Invariant { verdict: Verdict::Pass, detail }
}

fn unknown(detail: String) -> Invariant {
    Invariant { verdict: Verdict::Unknown, detail }
}

fn fail(detail: String) -> Invariant {
    Invariant { verdict: Verdict::Fail, detail }
}

fn medians(rounds: &[RoundReport]) -> Medians {
    let of = |number: fn(&RoundReport) -> f64| median(rounds.iter().map(number));
    let prices: Vec<LockPrice> = rounds.iter().filter_map(|round| round.lock_price).collect();
    let price = |phase: fn(&LockPrice) -> f64| median(prices.iter().map(phase));
    Medians {
        purchases_per_s: of(|r| r.purchases_per_s),
        latency_ms: Percentiles {
            p50: of(|r| r.latency_ms.p50),
            p95: of(|r| r.latency_ms.p95),
            p99: of(|r| r.latency_ms.p99),
            max: of(|r| r.latency_ms.max),
        },
        lock_price: (!prices.is_empty()).then(|| LockPrice {
            waiting: price(|p| p.waiting),
            holding: price(|p| p.holding),
            releasing: price(|p| p.releasing),
        }),
    }
}

#[cfg(test)]
mod tests;
