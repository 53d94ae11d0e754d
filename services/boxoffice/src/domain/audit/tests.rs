//! Tests the audit on the records of a correct sale, and on corrupted copies.
//!
//! I1 to I12 are the invariants that the parent module lists.

mod boundaries;
mod sale;
mod staggered_reads;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::time::Duration;
use ticketing_types::ChargeStrategy;
use ticketing_types::audit::StoredIds;
use ticketing_types::billing::{PaymentDetails, PaymentRecord, PaymentStatus};
use ticketing_types::inventory::HoldStatus;

use self::sale::{
    Outcome, PRICE, add_purchase, billing, checkout, correct_sale, event_id, inventory, ledger, now,
};
use ticketing_types::audit::InvariantId::{self, *};

use super::*;

// The positions of the purchases of `small_sale` in each service's records. Only checkout has the last one.
const DECLINED: usize = 0;
const COMPLETED: usize = 1;
const OTHER_COMPLETED: usize = 2;
const SOLD_OUT: usize = 3;

/// A capacity that no generated sale exhausts.
const AMPLE_CAPACITY: i64 = 1000;

/// Damages or removes a part of the records.
type Corruption = fn(&mut Records);

/// Returns a correct sale of two seats: one declined purchase, two completed, and one sold out.
fn small_sale() -> Records {
    correct_sale(
        2,
        &[(1, Outcome::Declined), (1, Outcome::Completed), (1, Outcome::Completed), (1, Outcome::SoldOut)],
    )
}

fn audit(records: &Records) -> AuditReport {
    evaluate(&event_id(), records, now())
}

fn verdict(records: &Records, name: InvariantId) -> Verdict {
    audit(records).invariants[&name].verdict
}

#[test]
fn a_correct_sale_passes_with_the_right_counts() {
    let report = audit(&small_sale());
    assert_eq!(report.verdict, Verdict::Pass, "{:#?}", report.invariants);
    assert_eq!(report.capacity, 2);
    assert_eq!(report.available, 0);
    assert_eq!(report.sold, 2);
    assert_eq!(report.oversold, 0);
    let expected = PurchaseCounts { completed: 2, declined: 1, sold_out: 1, pending: 0, other: 0 };
    assert_eq!(report.purchases, expected);
    assert_eq!(report.charged, 2);
    assert_eq!(report.double_charged, 0);
    assert_eq!(report.undersold, 0);
}

/// Corrupts one thing at a time. The audit must fail the matching invariant.
#[test]
fn each_violation_fails_its_invariant() {
    // (the invariant that must fail, description, corruption)
    let cases: [(InvariantId, &str, Corruption); _] = [
        (I1, "the counter was overwritten with an old value", |records| {
            inventory(records).event.available = 1;
        }),
        (I1, "a number below 0", |records| {
            let event = &mut inventory(records).event;
            event.available = -1;
            event.held = 1;
        }),
        (I1, "fewer than 0 seats are held", |records| {
            let event = &mut inventory(records).event;
            event.available = 1;
            event.held = -1;
        }),
        (I2, "two purchases have the same ticket", |records| {
            let holds = &mut inventory(records).holds;
            holds[OTHER_COMPLETED].details = holds[COMPLETED].details.clone();
        }),
        (I2, "a third ticket for two seats", |records| inventory(records).event.sold = 3),
        (I2, "a ticket that belongs to no purchase", |records| {
            let purchases = &mut checkout(records).purchases;
            purchases.retain(|purchase| purchase.id.as_str() != "p-1");
        }),
        (I3, "a completed purchase was never charged", |records| {
            ledger(records).totals.retain(|totals| totals.captures == 0)
        }),
        (I3, "a completed purchase was charged twice", |records| {
            let totals = &mut ledger(records).totals[COMPLETED];
            totals.captures = 2;
            totals.captured_minor = 2 * PRICE;
        }),
        (I3, "a declined purchase was charged", |records| {
            let totals = &mut ledger(records).totals[DECLINED];
            totals.captures = 1;
            totals.captured_minor = PRICE;
        }),
        (I3, "charged the wrong amount", |records| ledger(records).totals[COMPLETED].captured_minor = 1),
        (I3, "a rejected purchase's money stays reserved", |records| {
            ledger(records).totals[DECLINED].authorizations = 1;
        }),
        (I4, "one purchase, two charges", |records| ledger(records).totals[COMPLETED].authorizations = 2),
        (I4, "one key, a completed and an uncharged purchase", |records| {
            let purchases = &mut checkout(records).purchases;
            purchases[SOLD_OUT].buyer = purchases[COMPLETED].buyer.clone();
            purchases[SOLD_OUT].idempotency_key = purchases[COMPLETED].idempotency_key.clone();
        }),
        (I4, "a retry would not find its purchase", |records| {
            checkout(records).purchases[COMPLETED].details.key_owner = None;
        }),
        (I4, "one key, two purchases", |records| {
            let purchases = &mut checkout(records).purchases;
            purchases[OTHER_COMPLETED].buyer = purchases[COMPLETED].buyer.clone();
            purchases[OTHER_COMPLETED].idempotency_key = purchases[COMPLETED].idempotency_key.clone();
        }),
        (I5, "the payment gateway refunded more than it charged", |records| {
            ledger(records).totals[COMPLETED].refunded_minor = PRICE + 1;
        }),
        (I5, "billing refunded more than it charged", |records| {
            billing(records).payments[COMPLETED].refunded_minor = PRICE + 1;
        }),
        (I6, "a purchase has been pending for an hour", |records| {
            let purchase = &mut checkout(records).purchases[COMPLETED];
            purchase.status = PurchaseStatus::Pending;
            purchase.updated_at = now() - Duration::from_hours(1);
            inventory(records).holds[COMPLETED].expires_at = now() - Duration::from_hours(1);
        }),
        (I6, "an expired hold is still counted", |records| {
            let hold = &mut inventory(records).holds[DECLINED];
            hold.status = HoldStatus::Placed;
            hold.expires_at = now() - Duration::from_mins(5);
        }),
        (I6, "a payment stays authorized forever", |records| {
            billing(records).payments[DECLINED].status = PaymentStatus::Authorized;
            checkout(records).purchases[DECLINED].updated_at = now() - Duration::from_mins(5);
        }),
        (I6, "a purchase needs an operator", |records| {
            let purchase = &mut checkout(records).purchases[COMPLETED];
            purchase.status = PurchaseStatus::Pending;
            purchase.reason = Some("needs-decision".to_owned());
        }),
        (I7, "a rejected purchase has tickets", |records| {
            checkout(records).purchases[COMPLETED].status = PurchaseStatus::Rejected;
        }),
        (I7, "a released hold has a ticket", |records| inventory(records).holds[DECLINED].tickets = 1),
        (I7, "a completed purchase has an expired hold", |records| {
            let hold = &mut inventory(records).holds[COMPLETED];
            hold.status = HoldStatus::Expired;
            hold.tickets = 0;
        }),
        (I8, "an old token was accepted after a newer one", |records| {
            inventory(records).accepted_tokens = vec![1, 3, 2]
        }),
        (I10, "a buyer was refused, and the seat is still there", |records| {
            inventory(records).event.capacity = 4;
            inventory(records).event.available = 2;
            inventory(records).holds.remove(DECLINED);
            let another = checkout(records).purchases[SOLD_OUT].clone();
            checkout(records).purchases.push(another);
        }),
    ];

    for (name, description, corrupt) in cases {
        let mut records = small_sale();
        corrupt(&mut records);

        let report = audit(&records);
        let invariant = &report.invariants[&name];
        assert_eq!(invariant.verdict, Verdict::Fail, "{name}, {description}: {invariant:?}");
        assert_eq!(report.verdict, Verdict::Fail, "{name}, {description}");
    }
}

#[test]
fn the_page_knows_the_sentence_for_a_sale_without_fencing_tokens() {
    let mut records = small_sale();
    inventory(&mut records).accepted_tokens.clear();
    let sentence = &audit(&records).invariants[&I8].detail;

    let script = str::from_utf8(page::file("explore/report.js").unwrap()).unwrap();
    assert!(script.contains(&format!("const NO_TOKENS = \"{sentence}\";")), "update report.js: {sentence}");
}

#[test]
fn the_damage_is_counted() {
    let mut records = small_sale();
    ledger(&mut records).totals[COMPLETED].captures = 3;
    assert_eq!(audit(&records).double_charged, 2, "all charges but the first");

    let mut records = small_sale();
    ledger(&mut records).totals[DECLINED].captured_minor = PRICE;
    assert_eq!(audit(&records).charged_without_ticket, 1);

    let mut records = small_sale();
    ledger(&mut records).totals.clear();
    assert_eq!(audit(&records).ticket_without_charge, 2);

    let mut records = small_sale();
    inventory(&mut records).event.sold = 7;
    assert_eq!(audit(&records).oversold, 5, "7 tickets for 2 seats");
}

#[test]
fn only_fresh_keys_and_more_charges_than_saved_payments_are_traced_to_retries() {
    use ticketing_types::PaymentKey::{Fresh, Stable};

    // (payment key, payments saved by billing, charges in the ledger, expected charges by retries)
    let cases = [
        (Fresh, 1, 1, 0),
        (Fresh, 1, 3, 2),
        (Fresh, 2, 2, 0),
        (Fresh, 2, 3, 1),
        (Fresh, 2, 1, 0),
        (Fresh, 0, 2, 0),
        (Stable, 1, 2, 0),
    ];
    for (key, saved, charges, expected) in cases {
        let mut records = correct_sale(1, &[(1, Outcome::Completed)]);
        checkout(&mut records).purchases[0].payment_key = key;
        let payments = &mut billing(&mut records).payments;
        *payments = vec![payments[0].clone(); saved];
        ledger(&mut records).totals[0].authorizations = charges;
        assert_eq!(audit(&records).charged_by_retries, expected, "{key}, {saved} saved, {charges} charges");
    }
}

#[test]
fn one_key_with_two_purchases_counts_each_charge_beyond_the_first() {
    let mut records = small_sale();
    let purchases = &mut checkout(&mut records).purchases;
    purchases[OTHER_COMPLETED].buyer = purchases[COMPLETED].buyer.clone();
    purchases[OTHER_COMPLETED].idempotency_key = purchases[COMPLETED].idempotency_key.clone();
    assert_eq!(audit(&records).double_charged, 1);
}

#[test]
fn a_cancelled_purchase_keeps_its_tickets_and_gets_its_money_back() {
    let report = audit(&correct_sale(3, &[(2, Outcome::Cancelled), (1, Outcome::Completed)]));
    assert_eq!(report.verdict, Verdict::Pass, "{:#?}", report.invariants);
    assert_eq!(report.sold, 3);
    assert_eq!(report.purchases.other, 1);
    assert_eq!(report.ticket_without_charge, 0);
}

#[test]
fn a_seat_that_was_on_hold_may_be_refused_and_stay_unsold() {
    // One seat: the first buyer holds it, the second is refused, then the first is declined.
    let mut records = correct_sale(1, &[(1, Outcome::Declined)]);
    add_sold_out_rejection(&mut records);

    let report = audit(&records);
    assert_eq!(report.invariants[&I10].verdict, Verdict::Pass, "{:?}", report.invariants[&I10]);
    assert_eq!(report.undersold, 0);
}

#[test]
fn a_buyer_of_two_is_rightly_refused_the_last_seat() {
    let report = audit(&correct_sale(3, &[(2, Outcome::Completed), (2, Outcome::Completed)]));
    assert_eq!(report.invariants[&I10].verdict, Verdict::Pass, "{:?}", report.invariants[&I10]);
}

#[test]
fn a_buyer_who_was_refused_the_last_free_seat_is_found() {
    let mut records = correct_sale(2, &[(1, Outcome::Completed)]);
    add_sold_out_rejection(&mut records);

    assert_eq!(verdict(&records, I10), Verdict::Fail);
    assert_eq!(audit(&records).undersold, 1);
}

/// Adds a purchase that was rejected as sold out, and leaves one seat available.
fn add_sold_out_rejection(records: &mut Records) {
    inventory(records).event.available = 0;
    add_purchase(records, 1, Outcome::SoldOut);
    inventory(records).event.available = 1;
}

#[test]
fn an_unreadable_service_makes_its_invariants_unknown() {
    // (service, how to remove its records, the invariants that need them)
    let cases: [(&str, Corruption, &[InvariantId]); 4] = [
        ("inventory", |records| records.inventory = None, &[I1, I2, I6, I7, I8, I10, I11]),
        ("checkout", |records| records.checkout = None, &[I2, I3, I4, I6, I7, I10, I11]),
        ("billing", |records| records.billing = None, &[I5, I6, I11]),
        ("gateway", |records| records.gateway = None, &[I3, I4, I5, I11]),
    ];
    for (service, corrupt, expected_unknown) in cases {
        let mut records = small_sale();
        corrupt(&mut records);

        let report = audit(&records);
        for (name, invariant) in &report.invariants {
            let expected = if expected_unknown.contains(name) { Verdict::Unknown } else { Verdict::Pass };
            assert_eq!(invariant.verdict, expected, "{name} without {service}: {}", invariant.detail);
        }
        assert_eq!(report.verdict, Verdict::Unknown);
    }
}

#[test]
fn an_oversell_fails_even_if_checkout_is_unreadable() {
    let mut records = small_sale();
    records.checkout = None;
    inventory(&mut records).event.sold = 3;
    assert_eq!(verdict(&records, I2), Verdict::Fail);
}

#[test]
fn a_pending_purchase_makes_its_invariants_unknown() {
    let mut records = small_sale();
    let purchase = &mut checkout(&mut records).purchases[COMPLETED];
    purchase.status = PurchaseStatus::Pending;
    // Completed yesterday, and about to be cancelled.
    purchase.created_at = now() - Duration::from_hours(24);

    for name in [I2, I3, I6, I11] {
        assert_eq!(verdict(&records, name), Verdict::Unknown, "{name}");
    }
    assert_eq!(verdict(&records, I1), Verdict::Pass);
}

#[test]
fn a_mismatch_between_services_is_unknown_during_a_sale() {
    let mut records = small_sale();
    // Since the purchases were read, one more seat was sold and one more is held.
    let event = &mut inventory(&mut records).event;
    event.capacity = 4;
    event.held = 1;
    event.sold = 3;
    assert_eq!(verdict(&records, I2), Verdict::Unknown);
    // But inventory reads its counters and holds from one snapshot, and has no holds for these two.
    assert_eq!(verdict(&records, I7), Verdict::Fail);
}

#[test]
fn ledger_totals_without_their_entries_do_not_pass() {
    let mut records = small_sale();
    ledger(&mut records).totals[COMPLETED].entries.clear();
    assert_eq!(verdict(&records, I11), Verdict::Fail);
}

#[test]
fn a_duplicate_payment_row_fails_only_under_a_safe_charge_strategy() {
    let mut records = small_sale();
    let payments = &mut billing(&mut records).payments;
    let left_open =
        PaymentRecord { status: PaymentStatus::Authorized, captured_minor: 0, ..payments[COMPLETED].clone() };
    payments.insert(0, left_open);
    assert_eq!(verdict(&records, I11), Verdict::Fail);

    checkout(&mut records).purchases[COMPLETED].details.charge_strategy = ChargeStrategy::None;
    assert_eq!(audit(&records).verdict, Verdict::Pass);
}

#[test]
fn without_a_lock_a_void_may_be_another_row_than_its_authorization() {
    let mut records = correct_sale(1, &[(1, Outcome::Expired)]);
    checkout(&mut records).purchases[0].details.charge_strategy = ChargeStrategy::None;
    let requested =
        PaymentRecord { status: PaymentStatus::Authorized, ..billing(&mut records).payments[0].clone() };
    billing(&mut records).payments[0].details =
        PaymentDetails { request: None, authorization_id: None, refunds: vec![] };
    assert_eq!(verdict(&records, I11), Verdict::Fail, "billing was never asked");

    billing(&mut records).payments.push(requested);
    assert_eq!(audit(&records).verdict, Verdict::Pass);
}

#[test]
fn a_hold_without_a_purchase_is_allowed_unless_it_is_paid() {
    let mut records = correct_sale(1, &[(1, Outcome::Expired)]);
    inventory(&mut records).holds[0].status = HoldStatus::Placed;
    checkout(&mut records).purchases.clear();
    assert!(audit(&records).invariants[&I11].detail.starts_with("billing has a payment for p-0"));

    billing(&mut records).payments.clear();
    assert!(audit(&records).invariants[&I11].detail.starts_with("the ledger has an entry for p-0"));

    ledger(&mut records).totals.clear();
    assert_eq!(verdict(&records, I11), Verdict::Pass);
}

#[test]
fn a_payment_is_stray_only_if_the_purchases_of_all_events_were_read() {
    // (description, id of billing's payment, the event's records, expected verdict, expected stray records)
    let cases = [
        ("a known purchase", "p-1", small_sale(), Verdict::Pass, 0),
        ("no such purchase", "p-9", small_sale(), Verdict::Fail, 1),
        ("checkout is unreadable", "p-1", Records { checkout: None, ..small_sale() }, Verdict::Unknown, 0),
    ];
    for (description, payment_id, records, expected_verdict, expected_strays) in cases {
        let stored_ids = StoredIds { purchase_ids: vec![payment_id.to_owned()], ..StoredIds::default() };
        let mut shop = ShopAudit::default();
        shop.add_list("billing", stored_ids);
        shop.add_event(audit(&records), &records);

        let report = shop.evaluate();
        assert_eq!(report.invariants[&I12].verdict, expected_verdict, "{description}");
        assert_eq!(report.stray_records.len(), expected_strays, "{description}");
    }
}

#[test]
fn no_invariant_of_the_whole_shop_passes_while_an_event_is_unread() {
    let records = small_sale();
    let mut shop = ShopAudit::default();
    shop.add_event(audit(&records), &records);
    assert_eq!(shop.evaluate().verdict, Verdict::Pass);

    shop.add_gap("another event could not be read".to_owned());
    for (name, invariant) in shop.evaluate().invariants {
        assert_eq!(invariant.verdict, Verdict::Unknown, "{name} has no evidence about the unread event");
    }
}

/// Fixes the seed, so that each run tests the same cases.
fn seeded_config() -> ProptestConfig {
    ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() }
}

/// Generates outcomes other than `SoldOut`, which [`add_purchase`] derives from the stock.
fn any_outcome() -> impl Strategy<Value = Outcome> {
    prop_oneof![
        4 => Just(Outcome::Completed),
        1 => Just(Outcome::Declined),
        1 => Just(Outcome::Cancelled),
        1 => Just(Outcome::Expired),
    ]
}

proptest! {
    #![proptest_config(seeded_config())]

    #[test]
    fn every_correct_sale_passes(
        capacity in 1_i64..50,
        purchases in prop::collection::vec((1_i64..=3, any_outcome()), 0..80),
    ) {
        let report = audit(&correct_sale(capacity, &purchases));
        prop_assert_eq!(report.verdict, Verdict::Pass, "{:#?}", report.invariants);
        prop_assert_eq!(
            report.double_charged + report.charged_without_ticket + report.ticket_without_charge,
            0
        );
    }

    #[test]
    fn every_extra_charge_is_detected(
        purchases in prop::collection::vec((1_i64..=3, any_outcome()), 1..40),
        victim: prop::sample::Index,
    ) {
        let mut records = correct_sale(AMPLE_CAPACITY, &purchases);
        let totals = &mut ledger(&mut records).totals;
        let victim = victim.index(totals.len());
        totals[victim].captures += 1;
        totals[victim].captured_minor += PRICE;

        prop_assert_eq!(verdict(&records, I3), Verdict::Fail);
    }

    #[test]
    fn every_extra_ticket_is_detected(
        purchases in prop::collection::vec((1_i64..=3, any_outcome()), 1..40),
        victim: prop::sample::Index,
    ) {
        let mut records = correct_sale(AMPLE_CAPACITY, &purchases);
        let inventory = inventory(&mut records);
        let victim = victim.index(inventory.holds.len());
        inventory.holds[victim].tickets += 1;
        inventory.event.sold += 1;

        for name in [I1, I2, I7] {
            prop_assert_eq!(verdict(&records, name), Verdict::Fail, "{}", name);
        }
    }
}
