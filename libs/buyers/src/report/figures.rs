//! Computes the counts and timings of a round, and their medians over a side.

use std::collections::BTreeMap;

use ticketing_types::audit::Invariant;

use super::{Medians, RoundReport, StormReport};
use crate::judge::{CheckId, Protections, Verdict};
use crate::stats::{Percentiles, ServedWithin, mean, median};
use crate::{Account, Evidence, LockTimings, PurchaseResponse, Record, storm};

impl RoundReport {
    /// Combines the judge's results with the round's figures. The judge fills in the reason.
    pub(crate) fn new(
        evidence: &Evidence,
        checks: BTreeMap<CheckId, Invariant>,
        verdict: Verdict,
        protections: Protections,
    ) -> Self {
        let Evidence { plan, burst, lock_use, .. } = evidence;
        let count_responses = |matches: fn(&PurchaseResponse) -> bool| {
            burst.requests().filter(|request| matches(request.response)).count() as i64
        };

        let sold = evidence.increase(|audit| audit.sold + audit.returned);
        let wall_s = burst.wall.as_secs_f64();
        let served_after_ms = burst.served_after_ms();
        let buyers = served_after_ms.len();
        let served = served_after_ms.values().flatten().count();
        let timings = burst.records.iter().filter_map(|record| record.response.timings);
        let refused_writes =
            lock_use.refused_writes.iter().map(|(service, count)| (service.to_string(), *count));

        Self {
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
            unavailable: count_responses(|response| response.status == Some(503)),
            unserved: (buyers - served) as i64,
            account: Account::of(burst),
            goose_requests: None,
            oversold: evidence.increase(|audit| audit.oversold),
            undersold: evidence.increase(|audit| audit.undersold),
            double_charged: evidence.increase(|audit| audit.own_payments().double_charged),
            charged_by_retries: evidence.increase(|audit| audit.own_payments().charged_by_retries),
            charged_without_ticket: evidence.increase(|audit| audit.own_payments().charged_without_ticket),
            ticket_without_charge: evidence.increase(|audit| audit.own_payments().ticket_without_charge),
            outcomes: count_by_label(burst.requests().map(|request| request.response)),
            wall_ms: wall_s * 1000.0,
            purchases_per_s: if wall_s > 0.0 { served as f64 / wall_s } else { 0.0 },
            served_within_ms: ServedWithin::of(served_after_ms.values().copied()),
            latency_ms: Percentiles::of(served_after_ms.into_values().flatten()),
            admission_wait_ms: mean_admission_wait_ms(&burst.records),
            lock_wait_ms: Percentiles::of(timings.map(|timings| timings.lock_wait_ms)),
            lock_price: lock_use.price,
            grants_per_sale: lock_use.grants_per_sale(sold.unsigned_abs()),
            refused_writes: refused_writes.collect(),
            storm: plan.storm.map(|_| storm_report(evidence)),
            lost_201: evidence.kept.lost.len() as i64,
            verdict,
            protections,
            further_seats: sold - evidence.increase(|audit| audit.purchases.completed),
            checks,
            reason: String::new(),
        }
    }
}

impl Medians {
    /// Returns the median of each figure across the rounds.
    pub(crate) fn of(rounds: &[RoundReport]) -> Self {
        let median_of = |field: fn(&RoundReport) -> f64| median(rounds.iter().map(field));
        let prices: Vec<LockTimings> = rounds.iter().filter_map(|round| round.lock_price).collect();
        let median_price = |phase: fn(&LockTimings) -> f64| median(prices.iter().map(phase));
        // A round that served too few buyers for a percentile counts as the slowest.
        let median_within = |ms: fn(&RoundReport) -> Option<f64>| {
            Some(median(rounds.iter().map(|round| ms(round).unwrap_or(f64::INFINITY))))
                .filter(|ms| ms.is_finite() && !rounds.is_empty())
        };
        let admission_waits: Vec<f64> = rounds.iter().filter_map(|round| round.admission_wait_ms).collect();

        Self {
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
}

/// Returns the mean time that completed purchases spent in checkout's admission queue. Each purchase counts
/// once: a replay repeats its timings, and is the only source if the original response was lost.
fn mean_admission_wait_ms(records: &[Record]) -> Option<f64> {
    let sales = records.iter().map(|record| &record.response).filter(|response| response.is_completed());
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

fn count_by_label<'a>(responses: impl Iterator<Item = &'a PurchaseResponse>) -> BTreeMap<String, u64> {
    let mut outcomes = BTreeMap::new();
    for response in responses {
        *outcomes.entry(response.label()).or_default() += 1;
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
        outcomes: count_by_label(evidence.storm.iter().map(|record| &record.response)),
    }
}
