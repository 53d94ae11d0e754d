//! Records on both sides of a rule, so that the audit is neither too lenient nor too strict.

use super::*;

/// Adds a purchase in progress: its seats are held, and its card is authorized.
fn add_pending_purchase(records: &mut Records, quantity: i64) {
    add_purchase(records, quantity, Outcome::Expired);
    checkout(records).purchases.last_mut().expect("a purchase").status = PurchaseStatus::Pending;
    ledger(records).totals.last_mut().expect("totals").voided_authorizations = 0;

    let inventory = inventory(records);
    inventory.holds.last_mut().expect("a hold").status = HoldStatus::Placed;
    inventory.event.available -= quantity;
    inventory.event.held += quantity;
}

#[test]
fn the_limit_per_buyer_applies_to_the_sum_of_their_held_seats_and_valid_tickets() {
    use Outcome::{Cancelled, Completed, Declined, Expired};

    // One buyer has three valid tickets and two held seats. The last two tickets are another buyer's.
    let purchases = [(2, Completed), (1, Completed), (1, Cancelled), (1, Declined), (1, Expired)];
    let mut records = correct_sale(AMPLE_CAPACITY, &purchases);
    add_pending_purchase(&mut records, 2);
    let buyer = checkout(&mut records).purchases[0].buyer.clone();
    for hold in &mut inventory(&mut records).holds {
        hold.details.buyer = buyer.clone();
    }
    add_purchase(&mut records, 2, Completed);

    for limit in 1..=6 {
        inventory(&mut records).event.max_per_buyer = Some(limit);
        let expected = if limit < 5 { Verdict::Fail } else { Verdict::Pass };
        assert_eq!(verdict(&records, I2), expected, "5 seats in three orders, with max_per_buyer {limit}");
    }
}

#[test]
fn a_purchase_in_progress_may_reserve_seats_and_money() {
    let mut records = correct_sale(5, &[(1, Outcome::Completed)]);
    add_pending_purchase(&mut records, 2);

    for (name, expected) in [(I1, Verdict::Pass), (I3, Verdict::Unknown), (I7, Verdict::Pass)] {
        assert_eq!(verdict(&records, name), expected, "{name}");
    }
}

#[test]
fn an_event_that_resells_must_return_its_cancelled_seats() {
    // The last buyer was rightly rejected, before the cancellation.
    let mut records =
        correct_sale(3, &[(2, Outcome::Cancelled), (1, Outcome::Completed), (1, Outcome::SoldOut)]);
    inventory(&mut records).event.resell_cancelled = true;
    assert_eq!(verdict(&records, I7), Verdict::Fail);

    let event = &mut inventory(&mut records).event;
    event.sold = 1;
    event.returned = 2;
    event.available = 2;
    assert_eq!(audit(&records).verdict, Verdict::Pass);
}

#[test]
fn unfinished_work_is_a_violation_only_after_the_grace_period() {
    // (what is unfinished, how, the verdict during the grace period)
    let cases: [(&str, Corruption, Verdict); 2] = [
        ("a hold", |records| inventory(records).holds[DECLINED].status = HoldStatus::Placed, Verdict::Pass),
        (
            "a payment",
            |records| billing(records).payments[DECLINED].status = PaymentStatus::Authorized,
            Verdict::Unknown,
        ),
    ];
    for (description, leave_unfinished, during_grace) in cases {
        let mut records = small_sale();
        leave_unfinished(&mut records);

        for (seconds, expected) in [(30, during_grace), (31, Verdict::Fail)] {
            let report = evaluate(&event_id(), &records, now() + Duration::from_secs(seconds));
            assert_eq!(report.invariants[&I6].verdict, expected, "{description} after {seconds} s");
        }
    }
}

#[test]
fn buyers_may_share_a_fencing_token() {
    let mut records = small_sale();
    inventory(&mut records).accepted_tokens = vec![1, 1, 2];
    assert_eq!(verdict(&records, I8), Verdict::Pass);
}

#[test]
fn a_sold_out_response_cannot_be_judged_while_an_unsold_seat_may_still_sell() {
    // (capacity, whether a buyer was rejected, expected verdict)
    let cases = [(2, true, Verdict::Unknown), (2, false, Verdict::Pass), (1, true, Verdict::Pass)];
    for (capacity, has_rejection, expected) in cases {
        let mut records = correct_sale(capacity, &[(1, Outcome::Completed)]);
        checkout(&mut records).purchases[0].status = PurchaseStatus::Pending;
        if has_rejection {
            add_purchase(&mut records, 1, Outcome::SoldOut);
        }
        assert_eq!(verdict(&records, I10), expected, "{capacity} seats, rejection: {has_rejection}");
    }
}
