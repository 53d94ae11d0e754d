//! Turns the services' counts into metrics, and attributes each anomaly to a strategy.
//!
//! An anomaly is an oversold seat or a double charge. A strategy is the concurrency control that a purchase
//! chose, such as `raft` or `none`.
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

/// Returns one sample per strategy.
pub(crate) fn tickets_sold(seats: &SeatCounts) -> Vec<Sample> {
    let sample = |strategy: &Strategy| Sample {
        name: "tickets_sold",
        help: "Tickets sold, excluding those whose seats were released, by strategy",
        labels: vec![("strategy", strategy.name())],
        value: seats.sold.get(strategy).copied().unwrap_or(0),
    };
    Strategy::ALL.iter().map(sample).collect()
}

/// Returns one sample per strategy, and one for [`MIXED`].
pub(crate) fn seats_oversold(seats: &SeatCounts) -> Vec<Sample> {
    let mut oversold = HashMap::new();
    for event in &seats.oversold_events {
        let strategy = find_cause(&event.strategies, Strategy::never_oversells).map_or(MIXED, Strategy::name);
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

/// Returns one sample per combination of charge strategy (or [`MIXED`]) and kind of payment key.
pub(crate) fn cards_charged_twice(purchases: &[ChargeTerms], ledger: &[LedgerTotals]) -> Vec<Sample> {
    let duplicates = double_charges(purchases, ledger);
    let mut samples = Vec::new();
    for strategy in ChargeStrategy::ALL.iter().map(|strategy| strategy.name()).chain([MIXED]) {
        for &payment_key in PaymentKey::ALL {
            samples.push(Sample {
                name: "cards_charged_twice",
                help: "Duplicate charges for the same buyer and idempotency key",
                labels: vec![("strategy", strategy), ("payment_key", payment_key.name())],
                value: duplicates.get(&(strategy, payment_key)).copied().unwrap_or(0),
            });
        }
    }
    samples
}

pub(crate) fn pending(counts: PendingCounts) -> Vec<Sample> {
    let sample = |name, help, value| Sample { name, help, labels: Vec::new(), value };
    vec![
        sample("purchases_pending", "Purchases currently pending", counts.purchases),
        sample(
            "purchase_stalled_seconds",
            "Longest time that a pending purchase has gone without progress",
            counts.stalled_seconds,
        ),
        sample("purchases_needing_decision", "Purchases that need manual intervention", counts.need_decision),
    ]
}

/// Returns the sample that says how old a cached count is.
pub(crate) fn age(count_name: &'static str, age: Duration) -> Sample {
    Sample {
        name: "count_age_seconds",
        help: "Age of the cached database counts",
        labels: vec![("count", count_name)],
        value: age.as_secs().cast_signed(),
    }
}

/// Counts duplicate charges by strategy name and kind of payment key.
fn double_charges(
    purchases: &[ChargeTerms],
    ledger: &[LedgerTotals],
) -> HashMap<(&'static str, PaymentKey), i64> {
    let charges_by_payment: HashMap<_, _> =
        ledger.iter().map(|totals| (&totals.reference, charges_in(totals))).collect();
    let mut by_key: HashMap<_, Vec<&ChargeTerms>> = HashMap::new();
    for purchase in purchases {
        by_key.entry((&purchase.buyer, &purchase.idempotency_key)).or_default().push(purchase);
    }

    let mut duplicates = HashMap::new();
    for group in by_key.values() {
        let strategies: Vec<_> = group.iter().map(|purchase| purchase.charge_strategy).collect();
        let strategy =
            find_cause(&strategies, ChargeStrategy::never_charges_twice).map_or(MIXED, ChargeStrategy::name);

        let is_fresh = group.iter().any(|purchase| purchase.payment_key == PaymentKey::Fresh);
        let payment_key = if is_fresh { PaymentKey::Fresh } else { PaymentKey::Stable };

        let charges =
            group.iter().filter_map(|purchase| charges_by_payment.get(&purchase.payment_id).copied());
        *duplicates.entry((strategy, payment_key)).or_insert(0) += excess_charges(charges);
    }
    duplicates
}

/// Returns which of the strategies in use caused an anomaly, or `None` if several may have.
///
/// After `none` corrupts the stock, `raft` may sell the excess seat. So a correct strategy is blamed only if
/// no unsafe one was used.
fn find_cause<S: Copy + Ord>(used: &[S], is_correct: fn(S) -> bool) -> Option<S> {
    let (correct_ones, unsafe_ones): (BTreeSet<S>, BTreeSet<S>) =
        used.iter().copied().partition(|&strategy| is_correct(strategy));
    let suspects = if unsafe_ones.is_empty() { correct_ones } else { unsafe_ones };
    if suspects.len() == 1 { suspects.first().copied() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_correct_strategy_is_the_cause_only_if_it_was_used_alone() {
        use Strategy::{Atomic, Process, Raft, Redis};
        let find_cause = |used: &[Strategy]| find_cause(used, Strategy::never_oversells);

        // `Raft` and `Atomic` are correct; `Process` and `Redis` can oversell.
        assert_eq!(find_cause(&[Raft, Process, Process, Atomic]), Some(Process));
        assert_eq!(find_cause(&[Raft, Raft]), Some(Raft));
        assert_eq!(find_cause(&[Raft, Process, Redis]), None);
        assert_eq!(find_cause(&[Raft, Atomic]), None);
    }
}
