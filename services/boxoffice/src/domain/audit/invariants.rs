//! Checks the invariants I1 to I8 and I10, with one function each; `consistency.rs` has I11. Each returns a
//! verdict and a sentence with the supporting numbers.
//!
//! An invariant is a rule that an event's records must always satisfy. A *hold* is inventory's reservation of
//! seats for a purchase, and the *ledger* is the payment gateway's record of all charges.

use std::collections::{BTreeMap, HashMap};

use ticketing_types::audit::{Invariant, InvariantId};
use ticketing_types::billing::{PaymentRecord, PaymentStatus};
use ticketing_types::checkout::{NEEDS_DECISION, PurchaseRecord, PurchaseStatus};
use ticketing_types::gateway::LedgerTotals;
use ticketing_types::inventory::{EventView, HoldStatus};
use ticketing_types::plural;

use super::consistency::records_agree;
use super::findings::{Findings, variant_name};
use super::records::Service::{Billing, Checkout, Gateway, Inventory};
use super::records::{GRACE, RecordIndex};

/// Checks all invariants that one event's records can decide.
pub(super) fn check_all(index: &RecordIndex<'_>) -> [(InvariantId, Invariant); 10] {
    use InvariantId::*;
    [
        (I1, stock_adds_up(index)),
        (I2, sold_within_capacity(index)),
        (I3, charged_what_it_costs(index)),
        (I4, one_purchase_per_key(index)),
        (I5, refunds_within_charges(index)),
        (I6, nothing_unfinished(index)),
        (I7, each_hold_ends_once(index)),
        (I8, tokens_never_decrease(index)),
        (I10, no_free_seat_refused(index)),
        (I11, records_agree(index)),
    ]
}

/// I1: the available, held and sold seats add up to the capacity, and none of these counts is negative.
fn stock_adds_up(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.start_check(&[Inventory]);
    let Some(&EventView { capacity, available, held, sold, .. }) = index.event() else {
        return findings.verdict(String::new());
    };

    let seats = plural(capacity, "seat");
    let sum = available + held + sold;
    let equation = format!("{available} available + {held} held + {sold} sold");
    if sum != capacity {
        findings.fail(format!("{equation} = {sum}, but the event has {seats}"));
    }
    if available < 0 || held < 0 || sold < 0 {
        findings.fail(format!("a count is negative: {equation}"));
    }
    findings.verdict(format!("{seats} = {equation}"))
}

/// I2: no more seats are sold than exist, or than a buyer may have. Each ticket belongs to one finished
/// purchase.
fn sold_within_capacity(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.start_check(&[Inventory, Checkout]);
    let Some(event) = index.event() else {
        return findings.verdict(String::new());
    };

    let sold = event.sold;
    let all_seats = plural(event.capacity, "seat");
    if sold > event.capacity {
        findings.fail(format!("{sold} tickets for {all_seats}: {} too many", sold - event.capacity));
    }

    let keeps_seats = |purchase: &&PurchaseRecord| match purchase.status {
        PurchaseStatus::Completed => true,
        PurchaseStatus::Cancelled => !event.resell_cancelled,
        PurchaseStatus::Pending | PurchaseStatus::Rejected => false,
    };
    let purchased: i64 = index.purchases().iter().filter(keeps_seats).map(|purchase| purchase.quantity).sum();
    if index.records.checkout.is_some() && sold != purchased {
        let message = format!("there are {sold} tickets, but finished purchases have {purchased}");
        findings.mismatch(index.at_rest(), message);
    }

    if let Some(limit) = event.max_per_buyer {
        for (buyer, seats) in seats_by_buyer(index) {
            if seats > limit {
                findings.fail(format!("{buyer} has {seats} seats, but the limit per buyer is {limit}"));
            }
        }
    }

    find_shared_tickets(index, &mut findings);
    findings.verdict(format!("{sold} of {all_seats} sold, all to finished purchases"))
}

/// Finds duplicate ticket ids. A finding omits the ticket's id, because the audit is public.
fn find_shared_tickets(index: &RecordIndex<'_>, findings: &mut Findings) {
    let mut owners = HashMap::with_capacity(index.holds().len());
    for hold in index.holds() {
        for ticket_id in &hold.details.ticket_ids {
            if let Some(other) = owners.insert(ticket_id, &hold.id) {
                findings.fail(format!("{other} and {} have a ticket with the same id", hold.id));
            }
        }
    }
}

/// Counts the seats that each buyer holds, or has valid tickets for.
fn seats_by_buyer<'a>(index: &RecordIndex<'a>) -> BTreeMap<&'a str, i64> {
    let mut seats = BTreeMap::new();
    for hold in index.holds() {
        if matches!(hold.status, HoldStatus::Placed | HoldStatus::Confirmed) && !hold.details.is_cancelled {
            *seats.entry(hold.details.buyer.as_str()).or_default() += hold.quantity;
        }
    }
    seats
}

/// I3: a completed purchase is charged its price once. A rejected or cancelled one costs nothing.
fn charged_what_it_costs(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.start_check(&[Checkout, Gateway]);
    let mut total_minor = 0_i64;
    // Without the ledger, every purchase would seem unpaid.
    let checkable = if index.records.gateway.is_some() { index.purchases() } else { &[] };
    for purchase in checkable {
        let id = &purchase.id;
        let charges = index.charges(purchase);
        let net = index.net_minor(purchase);
        total_minor = total_minor.saturating_add(net);

        let due = match purchase.status {
            PurchaseStatus::Completed => purchase.amount_minor,
            PurchaseStatus::Rejected | PurchaseStatus::Cancelled => Some(0),
            // Any amount is acceptable until the purchase has finished.
            PurchaseStatus::Pending => Some(net),
        };
        if charges > 1 {
            findings.fail(format!("{id} was charged {charges} times"));
        } else if due != Some(net) {
            let due = due.map_or("an unknown amount".to_owned(), |due| due.to_string());
            findings
                .fail(format!("{id} is {} and was charged {net}, not {due}", variant_name(purchase.status)));
        } else if purchase.status != PurchaseStatus::Pending && index.has_open_authorization(purchase) {
            findings.fail(format!(
                "{id} is {}, but the ledger has an open authorization for it",
                variant_name(purchase.status)
            ));
        }
    }
    index.note_pending(&mut findings);

    let purchases = plural(index.purchases().len(), "purchase");
    findings.verdict(format!(
        "{purchases}, each charged its price once or not at all; {total_minor} charged, in minor units"
    ))
}

/// I4: each buyer and idempotency key has at most one purchase and one charge.
fn one_purchase_per_key(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.start_check(&[Checkout, Gateway]);
    let mut keys = 0;
    for group in index.by_key() {
        keys += 1;
        let charges: i64 = group.iter().map(|purchase| index.charges(purchase)).sum();
        if group.len() > 1 || charges > 1 {
            let purchases = plural(group.len(), "purchase");
            let charges = plural(charges, "charge");
            findings.fail(format!("{} has {purchases} and {charges} under one key", group[0].buyer));
        } else if let [PurchaseRecord { id, details, .. }] = group[..]
            && details.key_owner.as_deref() != Some(id.as_str())
        {
            // A retry would not find this purchase, or the key has also bought tickets of another event.
            let owner = details.key_owner.as_deref().unwrap_or("no purchase");
            findings.fail(format!(
                "checkout has the purchase {id}, but the fence table assigns its key to {owner}"
            ));
        }
    }
    findings.verdict(format!(
        "{}, each with one purchase and at most one charge",
        plural(keys, "idempotency key")
    ))
}

/// I5: no more is refunded than was captured, according to both the ledger and billing.
fn refunds_within_charges(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.start_check(&[Gateway, Billing]);

    let mut refunded_minor = 0_i64;
    for totals in index.records.gateway.iter().flat_map(|ledger| &ledger.totals) {
        let LedgerTotals { reference, refunded_minor: refunded, captured_minor: captured, .. } = totals;
        refunded_minor = refunded_minor.saturating_add(*refunded);
        if refunded > captured {
            findings.fail(format!("the payment gateway refunded {refunded} of {captured} for {reference}"));
        }
    }

    for payment in index.records.billing.iter().flat_map(|records| &records.payments) {
        let PaymentRecord { id, refunded_minor: refunded, captured_minor: captured, .. } = payment;
        if refunded > captured {
            findings.fail(format!("billing refunded {refunded} of {captured} for {id}"));
        }
    }

    findings.verdict(format!("{refunded_minor} refunded, in minor units, never more than was charged"))
}

/// I6: no purchase, hold or payment is unfinished after its deadline.
fn nothing_unfinished(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.start_check(&[Checkout, Inventory, Billing]);
    find_stalled_purchases(index, &mut findings);

    let mut active_holds = 0;
    for hold in index.holds().iter().filter(|hold| hold.status == HoldStatus::Placed) {
        active_holds += 1;
        if index.now > hold.expires_at + GRACE {
            let overdue_s = (index.now - hold.expires_at).whole_seconds();
            findings.fail(format!("hold {} expired {overdue_s} s ago and still holds seats", hold.id));
        }
    }

    find_open_payments(index, &mut findings);
    findings.verdict(match active_holds {
        0 => "no purchase is pending, no seat is on hold, no payment is open".to_owned(),
        count => format!("no purchase is pending; {} within the time limit", plural(count, "hold")),
    })
}

/// Finds pending purchases that are overdue or need an operator. The others make the check inconclusive.
fn find_stalled_purchases(index: &RecordIndex<'_>, findings: &mut Findings) {
    let mut within_deadline = 0;
    for purchase in index.pending() {
        if purchase.reason.as_deref() == Some(NEEDS_DECISION) {
            findings.fail(format!("{} needs an operator's decision; see its `detail`", purchase.id));
        } else if index.now > index.deadline(purchase) {
            let stalled_s = (index.now - purchase.updated_at).whole_seconds();
            findings.fail(format!("{} is pending, without progress for {stalled_s} s", purchase.id));
        } else {
            within_deadline += 1;
        }
    }
    if within_deadline > 0 {
        findings.unknown(format!("{} pending, within the time limit", plural(within_deadline, "purchase")));
    }
}

/// Finds finished purchases whose payment is still open. That becomes a violation after [`GRACE`].
fn find_open_payments(index: &RecordIndex<'_>, findings: &mut Findings) {
    let is_open = |status| matches!(status, PaymentStatus::Authorizing | PaymentStatus::Authorized);
    for purchase in index.finished() {
        // A race can leave several rows for one payment, of which only one is finished. I3 counts the other
        // rows' charges.
        let rows = index.payments(purchase.id.as_str());
        if !rows.is_empty() && rows.iter().all(|payment| is_open(payment.status)) {
            let status = variant_name(purchase.status);
            let message = format!("{} is {status} and its payment is still open", purchase.id);
            if index.now > purchase.updated_at + GRACE {
                findings.fail(message);
            } else {
                findings.unknown(message);
            }
        }
    }
}

/// I7: a hold ends in only one way: it is released, expires, or turns into its tickets.
fn each_hold_ends_once(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.start_check(&[Inventory, Checkout]);
    for hold in index.holds() {
        let expected_tickets = if hold.status == HoldStatus::Confirmed { hold.quantity } else { 0 };
        if hold.tickets != expected_tickets {
            let status = variant_name(hold.status);
            let tickets = plural(hold.tickets, "ticket");
            findings.fail(format!("hold {} of {} is {status} and has {tickets}", hold.id, hold.quantity));
        }
    }

    if let Some(event) = index.event() {
        compare_holds_with_purchases(index, &mut findings);
        compare_holds_with_stock(index, event, &mut findings);
    }

    let holds = plural(index.holds().len(), "hold");
    findings.verdict(format!("{holds}, each released, expired or turned into its tickets"))
}

/// Checks that a finished purchase's hold became tickets if, and only if, the purchase was not rejected.
fn compare_holds_with_purchases(index: &RecordIndex<'_>, findings: &mut Findings) {
    for purchase in index.purchases() {
        let should_be_confirmed = match purchase.status {
            PurchaseStatus::Completed | PurchaseStatus::Cancelled => true,
            PurchaseStatus::Rejected => false,
            PurchaseStatus::Pending => continue,
        };
        let is_confirmed = index.hold(purchase).is_some_and(|hold| hold.status == HoldStatus::Confirmed);
        if is_confirmed != should_be_confirmed {
            let status = variant_name(purchase.status);
            let outcome = if is_confirmed { "became tickets" } else { "did not become tickets" };
            findings.fail(format!("{} is {status} and its hold {outcome}", purchase.id));
        }
    }
}

/// Checks that the holds add up to the event's counters. Inventory reads both from one snapshot, so they must
/// match even during a sale.
fn compare_holds_with_stock(index: &RecordIndex<'_>, event: &EventView, findings: &mut Findings) {
    let mut held = 0;
    let mut tickets = 0;
    let mut returned = 0;
    for hold in index.holds() {
        tickets += hold.tickets;
        if hold.status == HoldStatus::Placed {
            held += hold.quantity;
        }
        let is_cancelled = hold.details.is_cancelled;
        if is_cancelled && event.resell_cancelled {
            returned += hold.tickets;
        }
    }

    for (state, counter, sum) in [
        ("held", event.held, held),
        ("sold", event.sold, tickets - returned),
        ("returned", event.returned, returned),
    ] {
        if counter != sum {
            findings.fail(format!("{counter} seats are {state}, but the holds add up to {sum}"));
        }
    }
}

/// I8: the fencing tokens of accepted writes never decrease.
fn tokens_never_decrease(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.start_check(&[Inventory]);
    let Some(inventory) = &index.records.inventory else {
        return findings.verdict(String::new());
    };

    let tokens = &inventory.accepted_tokens;
    for (previous, token) in tokens.iter().zip(tokens.iter().skip(1)) {
        if token < previous {
            findings.fail(format!("fencing token {token} was accepted after {previous}"));
        }
    }

    let (Some(first), Some(last)) = (tokens.first(), tokens.last()) else {
        return findings.verdict("no write had a fencing token".to_owned());
    };
    let writes = plural(tokens.len(), "write");
    let rejected = inventory.stale_tokens_rejected;
    findings.verdict(format!(
        "{writes} with fencing tokens {first} to {last}, in order; {rejected} rejected as stale"
    ))
}

/// I10: no buyer is rejected as sold out while enough seats are free.
fn no_free_seat_refused(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.start_check(&[Inventory, Checkout]);
    let unsold = index.event().map_or(0, |event| (event.capacity - event.sold).max(0));
    let rejected: i64 = index.sold_out_quantities().sum();
    let undersold = index.undersold();

    let seats_left =
        if unsold == 1 { "1 seat is left".to_owned() } else { format!("{unsold} seats are left") };
    if undersold > 0 {
        findings.fail(format!("{seats_left}, but {undersold} were rejected as sold out"));
    } else if unsold > 0 && rejected > 0 && !index.at_rest() {
        findings.unknown(format!(
            "{seats_left} and orders for {rejected} were rejected, but the sale is still in progress"
        ));
    }

    let pass_detail = if unsold == 0 {
        "every seat is sold".to_owned()
    } else if rejected == 0 {
        format!("{seats_left}, and no buyer was rejected as sold out")
    } else {
        format!("{seats_left}, but too few were free when orders for {rejected} were rejected")
    };
    findings.verdict(pass_detail)
}
