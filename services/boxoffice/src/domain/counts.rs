//! Turns the services' counts into metrics, and attributes each anomaly to a strategy.
//!
//! Every possible series is returned, even if it is 0. Otherwise an alert would miss its first increase.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use service_kit::metrics::Sample;
use ticketing_types::counts::{ChargeTerms, PendingCounts, SeatCounts};
use ticketing_types::gateway::LedgerTotals;
use ticketing_types::{ChargeStrategy, PaymentKey, Strategy};

use super::audit::{charges_in, excess_charges};

/// The label for an anomaly that several strategies may have caused.
const MIXED: &str = "mixed";

pub(crate) fn tickets_sold(seats: &SeatCounts) -> Vec<Sample> {
    let sample = |strategy: &Strategy| Sample {
        name: "tickets_sold",
        help: "Tickets sold, excluding those whose seats were released, by strategy",
        labels: vec![("strategy", strategy.name())],
        value: seats.sold.get(strategy).copied().unwrap_or(0),
    };
    Strategy::ALL.iter().map(sample).collect()
}

pub(crate) fn seats_oversold(seats: &SeatCounts) -> Vec<Sample> {
    let mut oversold = HashMap::new();
    for event in &seats.oversold_events {
        let strategy = cause(&event.strategies, Strategy::never_oversells).map_or(MIXED, Strategy::name);
        *oversold.entry(strategy).or_insert(0) += event.oversold;
    }
    let sample = |strategy| Sample {
        name: "seats_oversold",
        help: "Tickets sold beyond their event's capacity, by strategy",
        labels: vec![("strategy", strategy)],
        value: oversold.get(strategy).copied().unwrap_or(0),
    };
    Strategy::ALL.iter().map(|strategy| strategy.name()).chain([MIXED]).map(sample).collect()
}

pub(crate) fn cards_charged_twice(purchases: &[ChargeTerms], ledger: &[LedgerTotals]) -> Vec<Sample> {
    let too_many = double_charges(purchases, ledger);
    let mut samples = Vec::new();
    for strategy in ChargeStrategy::ALL.iter().map(|strategy| strategy.name()).chain([MIXED]) {
        samples.extend(PaymentKey::ALL.iter().map(|&payment_key| Sample {
            name: "cards_charged_twice",
            help: "Duplicate charges for the same buyer and idempotency key",
            labels: vec![("strategy", strategy), ("payment_key", payment_key.name())],
            value: too_many.get(&(strategy, payment_key)).copied().unwrap_or(0),
        }));
    }
    samples
}

pub(crate) fn pending(pending: PendingCounts) -> Vec<Sample> {
    let sample = |name, help, value| Sample { name, help, labels: Vec::new(), value };
    vec![
        sample("purchases_pending", "Purchases currently pending", pending.purchases),
        sample(
            "purchase_stalled_seconds",
            "Longest time that a pending purchase has gone without progress",
            pending.stalled_seconds,
        ),
        sample(
            "purchases_needing_decision",
            "Purchases that need manual intervention",
            pending.need_decision,
        ),
    ]
}

pub(crate) fn age(count: &'static str, age: Duration) -> Sample {
    Sample {
        name: "count_age_seconds",
        help: "Age of the cached database counts",
        labels: vec![("count", count)],
        value: age.as_secs().cast_signed(),
    }
}

/// Counts duplicate charges by strategy name and kind of payment key.
fn double_charges(
    purchases: &[ChargeTerms],
    ledger: &[LedgerTotals],
) -> HashMap<(&'static str, PaymentKey), i64> {
    let charges: HashMap<_, _> =
        ledger.iter().map(|totals| (&totals.reference, charges_in(totals))).collect();
    let mut by_key: HashMap<_, Vec<&ChargeTerms>> = HashMap::new();
    for purchase in purchases {
        by_key.entry((&purchase.buyer, &purchase.idempotency_key)).or_default().push(purchase);
    }

    let mut too_many = HashMap::new();
    for group in by_key.values() {
        let strategies: Vec<_> = group.iter().map(|purchase| purchase.charge_strategy).collect();
        let strategy =
            cause(&strategies, ChargeStrategy::never_charges_twice).map_or(MIXED, ChargeStrategy::name);
        let is_fresh = group.iter().any(|purchase| purchase.payment_key == PaymentKey::Fresh);
        let payment_key = if is_fresh { PaymentKey::Fresh } else { PaymentKey::Stable };
        let charged = group.iter().filter_map(|purchase| charges.get(&purchase.payment_id).copied());
        *too_many.entry((strategy, payment_key)).or_insert(0) += excess_charges(charged);
    }
    too_many
}

/// Returns which of the strategies in use caused an anomaly, or `None` if several may have.
///
/// After `none` corrupts the stock, `raft` may sell the excess seat. So a correct strategy is blamed only if
/// no unsafe one was used.
fn cause<S: Copy + Ord>(used: &[S], is_correct: fn(S) -> bool) -> Option<S> {
    let (correct, wrong): (BTreeSet<S>, BTreeSet<S>) = used.iter().copied().partition(|&it| is_correct(it));
    let possible = if wrong.is_empty() { correct } else { wrong };
    if possible.len() == 1 { possible.first().copied() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_correct_strategy_is_the_cause_only_if_it_was_used_alone() {
        use Strategy::{Atomic, Process, Raft, Redis};
        let cause = |used: &[Strategy]| cause(used, Strategy::never_oversells);
        assert_eq!(cause(&[Raft, Process, Process, Atomic]), Some(Process));
        assert_eq!(cause(&[Raft, Raft]), Some(Raft));
        assert_eq!(cause(&[Raft, Process, Redis]), None);
        assert_eq!(cause(&[Raft, Atomic]), None);
    }
}
