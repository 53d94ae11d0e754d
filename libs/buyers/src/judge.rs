//! Computes the verdict on a round (one simulated sale) from its request records and audits, without I/O.
//!
//! `checks` determines which invariants held, and `promises` which of them the round's settings guarantee. In
//! an experiment, `race`, `election` or `lock_survival` also checks that the round exercised its protection.
//! `retries` keeps a lock from being blamed for a charge that no lock can prevent.

mod checks;
mod election;
mod lock_survival;
mod promises;
mod race;
mod reasons;
mod retries;

use std::collections::BTreeMap;

use ticketing_types::Strategy;
use ticketing_types::audit::{AuditReport, Invariant, Verdict};

pub use self::promises::HolderPauses;
pub use self::promises::{Promises, Subject};
pub use self::race::Race;
use self::reasons::{round_reason, strategy_reason};
use crate::failover::timeline::Failover;
use crate::held_lock::observations::Observations;
use crate::stats::{Percentiles, ServedWithin, mean, median};
use crate::{
    Account, Evidence, LockTimings, Medians, PurchaseResponse, Record, RoundReport, StormReport,
    StrategyReport, StrategyVerdict, storm,
};

/// The check that every completed purchase still exists.
pub(crate) const SEEN_201: &str = "seen_201";
/// The check that each idempotency key has only one result.
pub(crate) const ONE_ANSWER_PER_KEY: &str = "one_answer_per_key";
/// The check that an experiment's requests actually raced.
pub const RACE: &str = "race";
/// The check that the lock cluster's leader changed during the sale.
pub const ELECTION: &str = "election";
/// The check that a held lock survived a leader election.
pub const HELD_LOCK: &str = "held_lock";
/// A check that is present only if retries with fresh payment keys invalidated the test of billing's lock.
pub const RETRIES: &str = "retries";
/// A check that is present only if no buyer was served.
pub const SERVED: &str = "served";

/// Judges one round. It cannot pass if no buyer was served: a shop that sells nothing also oversells nothing.
pub fn round(evidence: &Evidence) -> RoundReport {
    let mut checks = checks::all(evidence);
    let is_nobody_served = evidence.burst.served_after_ms().values().all(Option::is_none);
    if is_nobody_served {
        let detail = "no buyer got a ticket or a final rejection, so nothing was tested";
        checks.insert(SERVED.into(), checks::unknown(detail.into()));
    }
    build_report(evidence, Promises::of(evidence, HolderPauses::Possible), checks)
}

/// Judges one round of an experiment. It passes only if its race actually occurred. Unless the experiment
/// or an injected fault pauses a holder, even the unfenced lock (`raft-unfenced`) must prevent all anomalies.
pub fn experiment(evidence: &Evidence, race: Race, by_faults: HolderPauses) -> RoundReport {
    let pauses = match race {
        Race::PausedHolder { .. } => HolderPauses::Possible,
        Race::Buyers | Race::Clicks | Race::Repeats => by_faults,
    };
    let mut checks = checks::all(evidence);
    checks.insert(RACE.into(), race.check(evidence));
    build_report(evidence, Promises::of(evidence, pauses), checks)
}

/// Judges a round in which the lock cluster's leader is partitioned. It passes only if another member became
/// leader while seats were left, and the sale continued.
pub fn failover(evidence: &Evidence, timeline: &Failover) -> RoundReport {
    let mut checks = checks::all(evidence);
    let election = match election::check(&evidence.burst.records, timeline) {
        Ok(description) => checks::pass(description),
        Err(reason) => checks::unknown(reason.into()),
    };
    checks.insert(ELECTION.into(), election);
    build_report(evidence, Promises::of(evidence, HolderPauses::Possible), checks)
}

/// Judges a round in which an unfenced lock is held across an election. Without proof that the lock survived
/// or was granted twice, the round is untested, even if it oversold.
pub(crate) fn held_lock(evidence: &Evidence, observed: &Observations) -> RoundReport {
    let mut checks = checks::all(evidence);
    let survival = lock_survival::check(evidence, observed, &checks);
    checks.insert(HELD_LOCK.into(), survival.clone());
    let report = build_report(evidence, Promises::of(evidence, HolderPauses::Possible), checks);

    let verdict = match survival.verdict {
        Verdict::Pass => StrategyVerdict::Pass,
        Verdict::Fail => StrategyVerdict::Fail,
        // The guarantees about money do not depend on this lock.
        Verdict::Unknown if report.verdict == StrategyVerdict::Fail => return report,
        Verdict::Unknown => StrategyVerdict::RaceNotReproduced,
    };
    RoundReport { verdict, reason: survival.detail, ..report }
}

/// Derives the round's verdict from its checks, and adds the counts and timings.
fn build_report(
    evidence: &Evidence,
    promises: Promises,
    mut checks: BTreeMap<String, Invariant>,
) -> RoundReport {
    let Evidence { plan, burst, lock_use, .. } = evidence;
    let audit_total =
        |field: fn(&AuditReport) -> i64| evidence.audits.iter().flatten().map(field).sum::<i64>();
    let count_responses = |matches: fn(&PurchaseResponse) -> bool| {
        burst.requests().filter(|request| matches(request.answer)).count() as i64
    };

    let is_invalidated = retries::have_invalidated_round(evidence);
    if is_invalidated {
        checks.insert(RETRIES.into(), retries::check(audit_total(|audit| audit.charged_by_retries)));
    }

    let sold = audit_total(|audit| audit.sold);
    let wall_s = burst.wall.as_secs_f64();
    let served_after_ms = burst.served_after_ms();
    let buyers = served_after_ms.len();
    let served = served_after_ms.values().flatten().count();
    let timings = burst.records.iter().filter_map(|record| record.answer.timings);
    let refused_writes = lock_use.refused_writes.iter().map(|(service, count)| (service.to_string(), *count));

    let mut report = RoundReport {
        seed: plan.seed,
        event_id: plan.event_id(0),
        strategy: plan.strategy,
        charge_strategy: evidence.charge_strategy(),
        payment_key: plan.payment_key(),
        fault: plan.fault.as_ref().map(ToString::to_string),
        capacity: i64::from(plan.capacity) * i64::from(plan.events),
        buyers: buyers as i64,
        sold,
        sold_out: count_responses(PurchaseResponse::is_sold_out),
        unavailable: count_responses(|answer| answer.status == Some(503)),
        unserved: (buyers - served) as i64,
        account: Account::of(burst),
        goose_requests: None,
        oversold: audit_total(|audit| audit.oversold),
        undersold: audit_total(|audit| audit.undersold),
        double_charged: audit_total(|audit| audit.double_charged),
        charged_by_retries: audit_total(|audit| audit.charged_by_retries),
        charged_without_ticket: audit_total(|audit| audit.charged_without_ticket),
        ticket_without_charge: audit_total(|audit| audit.ticket_without_charge),
        outcomes: count_by_label(burst.requests().map(|request| request.answer)),
        wall_ms: wall_s * 1000.0,
        purchases_per_s: if wall_s > 0.0 { served as f64 / wall_s } else { 0.0 },
        served_within_ms: ServedWithin::of(served_after_ms.values().copied()),
        latency_ms: Percentiles::of(served_after_ms.into_values().flatten()),
        admission_wait_ms: mean_admission_wait_ms(&burst.records),
        lock_wait_ms: Percentiles::of(timings.map(|timings| timings.lock_wait_ms)),
        lock_price: evidence.lock_price,
        grants_per_sale: lock_use.grants_per_sale(sold.unsigned_abs()),
        refused_writes: refused_writes.collect(),
        storm: plan.storm.map(|_| storm_report(evidence)),
        lost_201: evidence.kept.lost.len() as i64,
        verdict: worst_verdict(promises, &checks, is_invalidated),
        checks,
        reason: String::new(),
    };
    report.reason = round_reason(&report);
    report
}

fn worst_verdict(
    promises: Promises,
    checks: &BTreeMap<String, Invariant>,
    is_invalidated: bool,
) -> StrategyVerdict {
    // If retries caused all extra charges, the checks on charges say nothing about the lock.
    let is_ignored = |name: &str| is_invalidated && retries::can_fail_check(name);
    let relevant_checks = checks.iter().filter(|(name, _)| !is_ignored(name));
    let verdicts = relevant_checks.map(|(name, check)| promises.verdict(name, check.verdict));
    verdicts.max().unwrap_or(StrategyVerdict::Unknown)
}

/// Judges a strategy by its worst round.
pub fn strategy(name: Strategy, rounds: Vec<RoundReport>) -> StrategyReport {
    let Some(verdict) = rounds.iter().map(|round| round.verdict).max() else {
        return StrategyReport::skipped(name, "no round was run");
    };
    let reason = strategy_reason(verdict, &rounds);
    let medians = medians(&rounds);
    StrategyReport { name, verdict, reason, rounds, medians }
}

/// Returns a load test's exit status: 0 all guarantees held, 1 a guarantee was violated, 2 unknown, 3 no
/// strategy could run, 4 a threshold was missed. If several failures apply, the lowest number wins.
pub fn exit_status(strategies: &[StrategyReport], threshold_missed: bool) -> u8 {
    let has_verdict = |verdict| strategies.iter().any(|strategy| strategy.verdict == verdict);
    if has_verdict(StrategyVerdict::Fail) {
        1
    } else if has_verdict(StrategyVerdict::Unknown) {
        2
    } else if strategies.iter().all(|strategy| strategy.verdict == StrategyVerdict::Skipped) {
        3
    } else if threshold_missed {
        4
    } else {
        0
    }
}

/// Returns the mean time that completed purchases spent in checkout's admission queue. Each purchase counts
/// once: a replay repeats its timings, and is the only source if the original response was lost.
fn mean_admission_wait_ms(records: &[Record]) -> Option<f64> {
    let sales = records.iter().map(|record| &record.answer).filter(|answer| answer.is_completed());
    let mut wait_by_purchase = BTreeMap::new();
    for sale in sales {
        if let Some(id) = &sale.purchase_id
            && let Some(wait_ms) = sale.timings.and_then(|timings| timings.admission_wait_ms)
        {
            wait_by_purchase.insert(id, wait_ms);
        }
    }

    let waits_ms: Vec<f64> = wait_by_purchase.into_values().collect();
    mean(&waits_ms)
}

fn count_by_label<'a>(answers: impl Iterator<Item = &'a PurchaseResponse>) -> BTreeMap<String, u64> {
    let mut outcomes = BTreeMap::new();
    for answer in answers {
        *outcomes.entry(answer.label()).or_default() += 1;
    }
    outcomes
}

fn storm_report(evidence: &Evidence) -> StormReport {
    let audit = evidence.storm_audit.as_ref();
    StormReport {
        event_id: evidence.plan.storm_event_id(),
        buyers: evidence.plan.storm.map_or(0, |storm| i64::from(storm.triples + storm.lost_replies)),
        requests: evidence.storm.len() as i64,
        sold: audit.map_or(0, |audit| audit.sold),
        double_charged: audit.map_or(0, |audit| audit.double_charged),
        wrong_duplicates: storm::wrong_duplicates(&evidence.storm) as i64,
        outcomes: count_by_label(evidence.storm.iter().map(|record| &record.answer)),
    }
}

/// Returns the median of each figure across the rounds.
fn medians(rounds: &[RoundReport]) -> Medians {
    let median_of = |field: fn(&RoundReport) -> f64| median(rounds.iter().map(field));
    let prices: Vec<LockTimings> = rounds.iter().filter_map(|round| round.lock_price).collect();
    let median_price = |phase: fn(&LockTimings) -> f64| median(prices.iter().map(phase));
    // A round that served too few buyers for a percentile counts as the slowest.
    let median_within = |ms: fn(&RoundReport) -> Option<f64>| ServedWithin::of(rounds.iter().map(ms)).p50;
    let admission_waits: Vec<f64> = rounds.iter().filter_map(|round| round.admission_wait_ms).collect();

    Medians {
        purchases_per_s: median_of(|round| round.purchases_per_s),
        latency_ms: Percentiles {
            p50: median_of(|round| round.latency_ms.p50),
            p95: median_of(|round| round.latency_ms.p95),
            p99: median_of(|round| round.latency_ms.p99),
            max: median_of(|round| round.latency_ms.max),
        },
        served_within_ms: ServedWithin {
            p50: median_within(|round| round.served_within_ms.p50),
            p95: median_within(|round| round.served_within_ms.p95),
            p99: median_within(|round| round.served_within_ms.p99),
        },
        admission_wait_ms: (!admission_waits.is_empty()).then(|| median(admission_waits)),
        lock_price: (!prices.is_empty()).then(|| LockTimings {
            waiting: median_price(|price| price.waiting),
            holding: median_price(|price| price.holding),
            releasing: median_price(|price| price.releasing),
        }),
    }
}

#[cfg(test)]
mod tests;
