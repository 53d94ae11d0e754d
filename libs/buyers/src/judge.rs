//! Computes a round's verdict and its reason from the request records and audits, without I/O.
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

pub use self::promises::{Promises, Subject};
pub use self::race::Race;
use self::reasons::{round_reason, strategy_reason};
use crate::failover::timeline::Failover;
use crate::held_lock::observations::Observations;
use crate::stats::{Percentiles, ServedWithin, mean, median};
use crate::{
    Account, Answer, Evidence, LockPrice, Medians, Record, RoundReport, StormReport, StrategyReport,
    StrategyVerdict, storm,
};

/// The check that every completed purchase still exists.
pub const SEEN_201: &str = "seen_201";
/// The check that each idempotency key has only one result.
pub const ONE_ANSWER_PER_KEY: &str = "one_answer_per_key";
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
    if evidence.burst.served_after_ms().values().all(Option::is_none) {
        let detail = "no buyer got a ticket or a final rejection, so nothing was tested";
        checks.insert(SERVED.into(), checks::unknown(detail.into()));
    }
    report(evidence, Promises::of(evidence, true), checks)
}

/// Judges one round of an experiment. It passes only if its race actually occurred. Unless the experiment
/// pauses a holder, the lock alone (`raft-unfenced`) must be enough.
pub fn experiment(evidence: &Evidence, race: Race) -> RoundReport {
    experiment_with(Promises::of(evidence, matches!(race, Race::PausedHolder { .. })), evidence, race)
}

/// Like [`experiment`], for a shop in which an injected fault pauses lock holders. The lock alone guarantees
/// nothing there.
pub fn experiment_with_pauses(evidence: &Evidence, race: Race) -> RoundReport {
    experiment_with(Promises::of(evidence, true), evidence, race)
}

fn experiment_with(promises: Promises, evidence: &Evidence, race: Race) -> RoundReport {
    let mut checks = checks::all(evidence);
    checks.insert(RACE.into(), race.check(evidence));
    report(evidence, promises, checks)
}

/// Judges a round in which the lock cluster's leader is partitioned. It passes only if another member became
/// leader while seats were left, and the sale continued.
pub fn failover(evidence: &Evidence, seen: &Failover) -> RoundReport {
    let mut checks = checks::all(evidence);
    let election = election::check(&evidence.burst.records, seen);
    checks.insert(ELECTION.into(), election.map_or_else(|why| checks::unknown(why.into()), checks::pass));
    report(evidence, Promises::of(evidence, true), checks)
}

/// Judges a round in which the lock alone is held across an election. Without proof that the lock survived or
/// was granted twice, the round is untested, even if it oversold.
pub(crate) fn held_lock(evidence: &Evidence, seen: &Observations) -> RoundReport {
    let mut checks = checks::all(evidence);
    let survival = lock_survival::check(evidence, seen, &checks);
    checks.insert(HELD_LOCK.into(), survival.clone());
    let report = report(evidence, Promises::of(evidence, true), checks);
    let verdict = match survival.verdict {
        Verdict::Pass => StrategyVerdict::Pass,
        Verdict::Fail => StrategyVerdict::Fail,
        // The guarantees about money do not depend on this lock.
        Verdict::Unknown if report.verdict == StrategyVerdict::Fail => return report,
        Verdict::Unknown => StrategyVerdict::RaceNotReproduced,
    };
    RoundReport { verdict, reason: survival.detail, ..report }
}

fn report(evidence: &Evidence, promises: Promises, mut checks: BTreeMap<String, Invariant>) -> RoundReport {
    let Evidence { plan, burst, .. } = evidence;
    let sum = |number: fn(&AuditReport) -> i64| evidence.audits.iter().flatten().map(number).sum::<i64>();
    let storm = plan.storm.map(|_| storm_report(evidence));
    let is_invalidated = retries::have_invalidated_round(evidence);
    if is_invalidated {
        checks.insert(RETRIES.into(), retries::check(sum(|a| a.charged_by_retries)));
    }
    let judged = checks.iter().filter(|(name, _)| !(is_invalidated && retries::can_fail_check(name)));
    let verdict = judged.map(|(name, check)| promises.verdict(name, check.verdict)).max();
    let account = Account::of(burst);
    let seconds = burst.wall.as_secs_f64();
    let count = |is: fn(&Answer) -> bool| burst.requests().filter(|r| is(r.answer)).count() as i64;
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
        account,
        goose_requests: None,
        oversold: sum(|a| a.oversold),
        undersold: sum(|a| a.undersold),
        double_charged: sum(|a| a.double_charged),
        charged_by_retries: sum(|a| a.charged_by_retries),
        charged_without_ticket: sum(|a| a.charged_without_ticket),
        ticket_without_charge: sum(|a| a.ticket_without_charge),
        outcomes: outcomes(burst.requests().map(|request| request.answer)),
        wall_ms: seconds * 1000.0,
        purchases_per_s: if seconds > 0.0 { served as f64 / seconds } else { 0.0 },
        served_within_ms: ServedWithin::of(buyers.values().copied()),
        latency_ms: Percentiles::of(buyers.into_values().flatten()),
        admission_wait_ms: mean_admission_wait_ms(&burst.records),
        lock_wait_ms: Percentiles::of(
            burst.records.iter().filter_map(|r| r.answer.timings).map(|t| t.lock_wait_ms),
        ),
        lock_price: evidence.lock_price,
        grants_per_sale: evidence.lock_use.grants_per_sale(sum(|a| a.sold).unsigned_abs()),
        refused_writes: evidence
            .lock_use
            .refused_writes
            .iter()
            .map(|(service, n)| (service.to_string(), *n))
            .collect(),
        storm,
        lost_201: evidence.kept.lost.len() as i64,
        checks,
        verdict: verdict.unwrap_or(StrategyVerdict::Unknown),
        reason: String::new(),
    };
    report.reason = round_reason(&report);
    report
}

/// Judges a strategy by its rounds.
pub fn strategy(name: Strategy, rounds: Vec<RoundReport>) -> StrategyReport {
    let Some(verdict) = rounds.iter().map(|r| r.verdict).max() else {
        return StrategyReport::skipped(name, "no round was run");
    };
    let reason = strategy_reason(verdict, &rounds);
    let medians = medians(&rounds);
    StrategyReport { name, verdict, reason, rounds, medians }
}

/// Returns a load test's exit status: 0 all guarantees held, 1 a guarantee was violated, 2 unknown, 3 no
/// strategy could run, 4 a threshold was missed. If several failures apply, the lowest number wins.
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

/// Each purchase counts once. A replay repeats its timings, and is the only source if the original was lost.
fn mean_admission_wait_ms(records: &[Record]) -> Option<f64> {
    let sales = records.iter().map(|record| &record.answer).filter(|answer| answer.is_completed());
    let by_purchase: BTreeMap<_, _> =
        sales.filter_map(|sale| sale.purchase_id.as_ref().zip(sale.timings?.admission_wait_ms)).collect();
    mean(&Vec::from_iter(by_purchase.into_values()))
}

fn outcomes<'a>(answers: impl Iterator<Item = &'a Answer>) -> BTreeMap<String, u64> {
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
        buyers: evidence.plan.storm.map_or(0, |s| i64::from(s.triples + s.lost_replies)),
        requests: evidence.storm.len() as i64,
        sold: audit.map_or(0, |a| a.sold),
        double_charged: audit.map_or(0, |a| a.double_charged),
        wrong_duplicates: storm::wrong_duplicates(&evidence.storm) as i64,
        outcomes: outcomes(evidence.storm.iter().map(|record| &record.answer)),
    }
}

fn medians(rounds: &[RoundReport]) -> Medians {
    let of = |number: fn(&RoundReport) -> f64| median(rounds.iter().map(number));
    let prices: Vec<LockPrice> = rounds.iter().filter_map(|round| round.lock_price).collect();
    let price = |phase: fn(&LockPrice) -> f64| median(prices.iter().map(phase));
    let within = |ms: fn(&RoundReport) -> Option<f64>| ServedWithin::of(rounds.iter().map(ms)).p50;
    let admission_waits: Vec<f64> = rounds.iter().filter_map(|round| round.admission_wait_ms).collect();
    Medians {
        purchases_per_s: of(|r| r.purchases_per_s),
        latency_ms: Percentiles {
            p50: of(|r| r.latency_ms.p50),
            p95: of(|r| r.latency_ms.p95),
            p99: of(|r| r.latency_ms.p99),
            max: of(|r| r.latency_ms.max),
        },
        served_within_ms: ServedWithin {
            p50: within(|r| r.served_within_ms.p50),
            p95: within(|r| r.served_within_ms.p95),
            p99: within(|r| r.served_within_ms.p99),
        },
        admission_wait_ms: (!admission_waits.is_empty()).then(|| median(admission_waits)),
        lock_price: (!prices.is_empty()).then(|| LockPrice {
            waiting: price(|p| p.waiting),
            holding: price(|p| p.holding),
            releasing: price(|p| p.releasing),
        }),
    }
}

#[cfg(test)]
mod tests;
