//! Tests the audit on the records of a correct sale, and on corrupted copies.

mod sale;
mod staggered_reads;

use chrono::TimeDelta;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use ticketing_types::ChargeStrategy;
use ticketing_types::audit::StoredIds;
use ticketing_types::billing::{PaymentDetails, PaymentRecord, PaymentStatus};
use ticketing_types::inventory::HoldStatus;

use self::sale::{Outcome, PRICE, add, all_mut, correct_sale, event_id, now};
use super::*;

/// Returns a correct sale of two seats: one declined purchase, two completed, and one sold out.
fn small() -> Records {
    correct_sale(
        2,
        &[(1, Outcome::Declined), (1, Outcome::Completed), (1, Outcome::Completed), (1, Outcome::SoldOut)],
    )
}

fn report(records: &Records) -> AuditReport {
    evaluate(&event_id(), records, now())
}

fn verdict(records: &Records, name: &str) -> Verdict {
    report(records).invariants[name].verdict
}

#[test]
fn a_correct_sale_passes_with_the_right_counts() {
    let report = report(&small());
    assert_eq!(report.verdict, Verdict::Pass, "{:#?}", report.invariants);
    assert_eq!((report.capacity, report.available, report.sold, report.oversold), (2, 0, 2, 0));
    let expected = PurchaseCounts { completed: 2, declined: 1, sold_out: 1, pending: 0, other: 0 };
    assert_eq!(report.purchases, expected);
    assert_eq!((report.charged, report.double_charged, report.undersold), (2, 0, 0));
}

/// Corrupts one thing at a time. The audit must fail the matching invariant.
#[test]
fn each_violation_fails_its_invariant() {
    type Break = fn(&mut Records);
    let cases: [(&str, &str, Break); 18] = [
        ("I1", "the counter was overwritten with an old value", |b| {
            all_mut(b).0.event.available = 1;
        }),
        ("I1", "a number below 0", |b| {
            let event = &mut all_mut(b).0.event;
            (event.available, event.held) = (-1, 1);
        }),
        ("I2", "a third ticket for two seats", |b| all_mut(b).0.event.sold = 3),
        ("I2", "a ticket that belongs to no purchase", |b| {
            let purchases = &mut all_mut(b).1.purchases;
            purchases.retain(|p| p.id.as_str() != "p-1");
        }),
        ("I3", "a completed purchase was never charged", |b| all_mut(b).3.totals.retain(|t| t.captures == 0)),
        ("I3", "a completed purchase was charged twice", |b| {
            let totals = &mut all_mut(b).3.totals[1];
            (totals.captures, totals.captured_minor) = (2, 2 * PRICE);
        }),
        ("I3", "a declined purchase was charged", |b| {
            let totals = &mut all_mut(b).3.totals[0];
            (totals.captures, totals.captured_minor) = (1, PRICE);
        }),
        ("I3", "charged the wrong amount", |b| all_mut(b).3.totals[1].captured_minor = 1),
        ("I4", "one key, two purchases", |b| {
            let purchases = &mut all_mut(b).1.purchases;
            purchases[2].buyer = purchases[1].buyer.clone();
            purchases[2].idempotency_key = purchases[1].idempotency_key.clone();
        }),
        ("I5", "the card gateway refunded more than it charged", |b| {
            all_mut(b).3.totals[1].refunded_minor = PRICE + 1;
        }),
        ("I5", "billing refunded more than it charged", |b| {
            all_mut(b).2.payments[1].refunded_minor = PRICE + 1;
        }),
        ("I6", "a purchase is pending since an hour", |b| {
            let purchase = &mut all_mut(b).1.purchases[1];
            purchase.status = PurchaseStatus::Pending;
            purchase.updated_at = now() - TimeDelta::hours(1);
            all_mut(b).0.holds[1].expires_at = now() - TimeDelta::hours(1);
        }),
        ("I6", "an expired hold is still counted", |b| {
            let hold = &mut all_mut(b).0.holds[0];
            hold.status = HoldStatus::Placed;
            hold.expires_at = now() - TimeDelta::minutes(5);
        }),
        ("I6", "a payment stays authorized for ever", |b| {
            let (_, checkout, billing, _) = all_mut(b);
            billing.payments[0].status = PaymentStatus::Authorized;
            checkout.purchases[0].updated_at = now() - TimeDelta::minutes(5);
        }),
        ("I7", "a released hold has a ticket", |b| all_mut(b).0.holds[0].tickets = 1),
        ("I7", "a completed purchase lost its hold to time", |b| {
            let hold = &mut all_mut(b).0.holds[1];
            (hold.status, hold.tickets) = (HoldStatus::Expired, 0);
        }),
        ("I8", "an old token was accepted after a newer one", |b| {
            all_mut(b).0.accepted_tokens = vec![1, 3, 2]
        }),
        ("I10", "a buyer was refused, and the seat is still there", |b| {
            all_mut(b).0.event.capacity = 4;
            all_mut(b).0.event.available = 2;
            all_mut(b).0.holds.remove(0);
            let another = all_mut(b).1.purchases[3].clone();
            all_mut(b).1.purchases.push(another);
        }),
    ];
    for (name, what, break_it) in cases {
        let mut records = small();
        break_it(&mut records);
        let report = report(&records);
        assert_eq!(
            report.invariants[name].verdict,
            Verdict::Fail,
            "{name}, {what}: {:?}",
            report.invariants[name]
        );
        assert_eq!(report.verdict, Verdict::Fail, "{name}, {what}");
    }
}

#[test]
fn the_damage_is_counted() {
    let mut records = small();
    all_mut(&mut records).3.totals[1].captures = 3;
    assert_eq!(report(&records).double_charged, 2);

    let mut records = small();
    all_mut(&mut records).3.totals[0].captured_minor = PRICE;
    assert_eq!(report(&records).charged_without_ticket, 1);

    let mut records = small();
    all_mut(&mut records).3.totals.clear();
    assert_eq!(report(&records).ticket_without_charge, 2);

    let mut records = small();
    all_mut(&mut records).0.event.sold = 7;
    assert_eq!(report(&records).oversold, 5);
}

#[test]
fn only_fresh_keys_and_more_charges_than_saved_payments_are_traced_to_retries() {
    use ticketing_types::PaymentKey::{Fresh, Stable};
    for (key, saved, charges, traced) in [
        (Fresh, 1, 1, 0),
        (Fresh, 1, 3, 2),
        (Fresh, 2, 2, 0),
        (Fresh, 2, 3, 1),
        (Fresh, 2, 1, 0),
        (Fresh, 0, 2, 0),
        (Stable, 1, 2, 0),
    ] {
        let mut records = correct_sale(1, &[(1, Outcome::Completed)]);
        let (_, checkout, billing, ledger) = all_mut(&mut records);
        checkout.purchases[0].payment_key = key;
        billing.payments = vec![billing.payments[0].clone(); saved];
        ledger.totals[0].authorizations = charges;
        assert_eq!(report(&records).charged_by_retries, traced, "{key}, {saved} saved, {charges} charges");
    }
}

#[test]
fn one_key_with_two_purchases_counts_each_charge_beyond_the_first() {
    let mut records = small();
    let purchases = &mut all_mut(&mut records).1.purchases;
    purchases[2].buyer = purchases[1].buyer.clone();
    purchases[2].idempotency_key = purchases[1].idempotency_key.clone();
    assert_eq!(report(&records).double_charged, 1);
}

#[test]
fn a_cancelled_purchase_keeps_its_tickets_and_gets_its_money_back() {
    let report = report(&correct_sale(3, &[(2, Outcome::Cancelled), (1, Outcome::Completed)]));
    assert_eq!(report.verdict, Verdict::Pass, "{:#?}", report.invariants);
    assert_eq!((report.sold, report.purchases.other, report.ticket_without_charge), (3, 1, 0));
}

#[test]
fn a_seat_that_was_on_hold_may_be_refused_and_stay_unsold() {
    // One seat: the first buyer holds it, the second is refused, then the first is declined.
    let mut records = correct_sale(1, &[(1, Outcome::Declined)]);
    add_refused(&mut records);
    let report = report(&records);
    assert_eq!(report.invariants["I10"].verdict, Verdict::Pass, "{:?}", report.invariants["I10"]);
    assert_eq!(report.undersold, 0);
}

#[test]
fn a_buyer_of_two_is_rightly_refused_the_last_seat() {
    let report = report(&correct_sale(3, &[(2, Outcome::Completed), (2, Outcome::Completed)]));
    assert_eq!(report.invariants["I10"].verdict, Verdict::Pass, "{:?}", report.invariants["I10"]);
}

#[test]
fn a_buyer_who_was_refused_the_last_free_seat_is_found() {
    let mut records = correct_sale(2, &[(1, Outcome::Completed)]);
    add_refused(&mut records);
    assert_eq!((verdict(&records, "I10"), report(&records).undersold), (Verdict::Fail, 1));
}

fn add_refused(records: &mut Records) {
    all_mut(records).0.event.available = 0;
    add(records, 1, Outcome::SoldOut);
    all_mut(records).0.event.available = 1;
}

#[test]
fn an_unreadable_service_makes_its_invariants_unknown() {
    type Lose = fn(&mut Records);
    let cases: [(&str, Lose, &[&str]); 4] = [
        ("inventory", |b| b.inventory = None, &["I1", "I2", "I6", "I7", "I8", "I10", "I11"]),
        ("checkout", |b| b.checkout = None, &["I2", "I3", "I4", "I6", "I7", "I10", "I11"]),
        ("billing", |b| b.billing = None, &["I5", "I6", "I11"]),
        ("gateway", |b| b.gateway = None, &["I3", "I4", "I5", "I11"]),
    ];
    for (service, lose, unknown) in cases {
        let mut records = small();
        lose(&mut records);
        let report = report(&records);
        for (name, invariant) in &report.invariants {
            let expected = if unknown.contains(&name.as_str()) { Verdict::Unknown } else { Verdict::Pass };
            assert_eq!(invariant.verdict, expected, "{name} without {service}: {}", invariant.detail);
        }
        assert_eq!(report.verdict, Verdict::Unknown);
    }
}

#[test]
fn an_oversell_fails_even_if_checkout_is_unreadable() {
    let mut records = small();
    records.checkout = None;
    records.inventory.as_mut().expect("records").event.sold = 3;
    assert_eq!(verdict(&records, "I2"), Verdict::Fail);
}

#[test]
fn a_pending_purchase_makes_its_invariants_unknown() {
    let mut records = small();
    let purchase = &mut all_mut(&mut records).1.purchases[1];
    purchase.status = PurchaseStatus::Pending;
    // Completed yesterday, and about to be cancelled.
    purchase.created_at = now() - TimeDelta::days(1);
    for name in ["I2", "I3", "I6", "I11"] {
        assert_eq!(verdict(&records, name), Verdict::Unknown, "{name}");
    }
    assert_eq!(verdict(&records, "I1"), Verdict::Pass);
}

#[test]
fn a_mismatch_between_services_is_unknown_during_a_sale() {
    let mut records = small();
    // Since the purchases were read, one more seat was sold and one more is held.
    let event = &mut all_mut(&mut records).0.event;
    (event.capacity, event.held, event.sold) = (4, 1, 3);
    assert_eq!(verdict(&records, "I2"), Verdict::Unknown);
    // But inventory reads its counters and holds from one snapshot, and has no holds for these two.
    assert_eq!(verdict(&records, "I7"), Verdict::Fail);
}

#[test]
fn records_without_details_make_the_verdict_unknown() {
    type Lose = fn(&mut Records);
    let cases: [Lose; 4] = [
        |b| all_mut(b).0.holds[1].details = None,
        |b| all_mut(b).1.purchases[1].details = None,
        |b| all_mut(b).2.payments[1].details = None,
        |b| all_mut(b).3.totals[1].entries.clear(),
    ];
    for lose in cases {
        let mut records = small();
        lose(&mut records);
        assert_eq!(
            (verdict(&records, "I11"), report(&records).verdict),
            (Verdict::Unknown, Verdict::Unknown)
        );
    }
}

#[test]
fn a_duplicate_payment_row_fails_only_under_a_safe_charge_strategy() {
    let mut records = small();
    let payments = &mut all_mut(&mut records).2.payments;
    let left_open =
        PaymentRecord { status: PaymentStatus::Authorized, captured_minor: 0, ..payments[1].clone() };
    payments.insert(0, left_open);
    assert_eq!(verdict(&records, "I11"), Verdict::Fail);
    all_mut(&mut records).1.purchases[1].details.as_mut().expect("details").charge_strategy =
        ChargeStrategy::None;
    assert_eq!(report(&records).verdict, Verdict::Pass);
}

#[test]
fn without_a_lock_a_void_may_be_another_row_than_its_authorization() {
    let mut records = correct_sale(1, &[(1, Outcome::Expired)]);
    let (_, checkout, billing, _) = all_mut(&mut records);
    checkout.purchases[0].details.as_mut().expect("details").charge_strategy = ChargeStrategy::None;
    let requested = PaymentRecord { status: PaymentStatus::Authorized, ..billing.payments[0].clone() };
    billing.payments[0].details =
        Some(PaymentDetails { request: None, authorization_id: None, refunds: vec![] });
    assert_eq!(verdict(&records, "I11"), Verdict::Fail, "billing was never asked");
    all_mut(&mut records).2.payments.push(requested);
    assert_eq!(report(&records).verdict, Verdict::Pass);
}

#[test]
fn a_hold_without_a_purchase_is_allowed_unless_it_is_paid() {
    let mut records = correct_sale(1, &[(1, Outcome::Expired)]);
    all_mut(&mut records).0.holds[0].status = HoldStatus::Placed;
    all_mut(&mut records).1.purchases.clear();
    assert!(report(&records).invariants["I11"].detail.starts_with("billing has a payment for p-0"));
    all_mut(&mut records).2.payments.clear();
    assert!(report(&records).invariants["I11"].detail.starts_with("the ledger has an entry for p-0"));
    all_mut(&mut records).3.totals.clear();
    assert_eq!(verdict(&records, "I11"), Verdict::Pass);
}

#[test]
fn a_payment_is_stray_only_if_the_purchases_of_all_events_were_read() {
    let shop_with = |payment: &str, records: Records| {
        let mut shop = ShopAudit::default();
        shop.add_list(
            "billing",
            StoredIds { purchase_ids: vec![payment.to_owned()], ..StoredIds::default() },
        );
        shop.add_event(report(&records), &records);
        let report = shop.evaluate();
        (report.invariants["I12"].verdict, report.stray_records.len())
    };
    assert_eq!(shop_with("p-1", small()), (Verdict::Pass, 0));
    assert_eq!(shop_with("p-9", small()), (Verdict::Fail, 1));
    assert_eq!(shop_with("p-1", Records { checkout: None, ..small() }), (Verdict::Unknown, 0));
}

/// Fixes the seed, so that each run tests the same cases.
fn seeded() -> ProptestConfig {
    ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() }
}

fn end() -> impl Strategy<Value = Outcome> {
    prop_oneof![
        4 => Just(Outcome::Completed),
        1 => Just(Outcome::Declined),
        1 => Just(Outcome::Cancelled),
        1 => Just(Outcome::Expired),
    ]
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn every_correct_sale_passes(
        capacity in 1_i64..50,
        purchases in prop::collection::vec((1_i64..=3, end()), 0..80),
    ) {
        let report = report(&correct_sale(capacity, &purchases));
        prop_assert_eq!(report.verdict, Verdict::Pass, "{:#?}", report.invariants);
        prop_assert_eq!(
            report.double_charged + report.charged_without_ticket + report.ticket_without_charge,
            0
        );
    }

    #[test]
    fn every_extra_charge_is_detected(
        purchases in prop::collection::vec((1_i64..=3, end()), 1..40),
        victim: prop::sample::Index,
    ) {
        let mut records = correct_sale(1000, &purchases);
        let totals = &mut all_mut(&mut records).3.totals;
        let victim = victim.index(totals.len());
        totals[victim].captures += 1;
        totals[victim].captured_minor += PRICE;
        prop_assert_eq!(verdict(&records, "I3"), Verdict::Fail);
    }

    #[test]
    fn every_extra_ticket_is_detected(
        purchases in prop::collection::vec((1_i64..=3, end()), 1..40),
        victim: prop::sample::Index,
    ) {
        let mut records = correct_sale(1000, &purchases);
        let inventory = all_mut(&mut records).0;
        let victim = victim.index(inventory.holds.len());
        inventory.holds[victim].tickets += 1;
        inventory.event.sold += 1;
        for name in ["I1", "I2", "I7"] {
            prop_assert_eq!(verdict(&records, name), Verdict::Fail, "{}", name);
        }
    }
}
