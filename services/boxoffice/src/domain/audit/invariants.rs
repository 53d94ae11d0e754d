//! Checks the invariants I1 to I8 and I10, with one function each; `consistency.rs` has I11. Each returns a
//! verdict and a sentence with the supporting numbers.

use std::collections::{BTreeMap, HashMap};

use ticketing_types::audit::Invariant;
use ticketing_types::billing::PaymentStatus;
use ticketing_types::checkout::{NEEDS_DECISION, PurchaseRecord, PurchaseStatus};
use ticketing_types::inventory::{HoldRecord, HoldStatus};
use ticketing_types::plural;

use super::consistency::records_agree;
use super::findings::{Findings, name};
use super::records::{GRACE, RecordIndex};

/// Checks all invariants that one event's records can decide.
pub(super) fn all(index: &RecordIndex<'_>) -> [(&'static str, Invariant); 10] {
    [
        ("I1", stock_adds_up(index)),
        ("I2", sold_within_capacity(index)),
        ("I3", charged_what_it_costs(index)),
        ("I4", one_purchase_per_key(index)),
        ("I5", refunds_within_charges(index)),
        ("I6", nothing_unfinished(index)),
        ("I7", each_hold_ends_once(index)),
        ("I8", tokens_never_decrease(index)),
        ("I10", no_free_seat_refused(index)),
        ("I11", records_agree(index)),
    ]
}

fn stock_adds_up(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.check(&["inventory"]);
    let mut pass_detail = String::new();
    if let Some(event) = index.records.inventory.as_ref().map(|records| &records.event) {
        let sum = event.available + event.held + event.sold;
        let equation = format!("{} available + {} held + {} sold", event.available, event.held, event.sold);
        if sum != event.capacity {
            findings
                .fail(format!("{equation} = {sum}, but the event has {}", plural(event.capacity, "seat")));
        }
        if event.available < 0 || event.held < 0 || event.sold < 0 {
            findings.fail(format!("a count is negative: {equation}"));
        }
        pass_detail = format!("{} = {equation}", plural(event.capacity, "seat"));
    }
    findings.verdict(pass_detail)
}

fn sold_within_capacity(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.check(&["inventory", "checkout"]);
    let mut pass_detail = String::new();
    if let Some(event) = index.records.inventory.as_ref().map(|records| &records.event) {
        let sold = event.sold;
        let capacity = event.capacity;
        if sold > capacity {
            findings.fail(format!(
                "{sold} tickets for {}: {} too many",
                plural(capacity, "seat"),
                sold - capacity
            ));
        }
        let have_seats = |purchase: &&PurchaseRecord| match purchase.status {
            PurchaseStatus::Completed => true,
            PurchaseStatus::Cancelled => !event.resell_cancelled,
            PurchaseStatus::Pending | PurchaseStatus::Rejected => false,
        };
        let finished: i64 = index.purchases().iter().filter(have_seats).map(|p| p.quantity).sum();
        if index.records.checkout.is_some() && sold != finished {
            let what = format!("there are {sold} tickets, but finished purchases have {finished}");
            findings.differ(index.at_rest(), what);
        }
        if let Some(limit) = event.max_per_buyer {
            for (buyer, seats) in seats_by_buyer(index).into_iter().filter(|&(_, seats)| seats > limit) {
                findings.fail(format!("{buyer} has {seats} seats, but the limit per buyer is {limit}"));
            }
        }
        find_shared_tickets(index, &mut findings);
        pass_detail = format!("{sold} of {} sold, all to finished purchases", plural(capacity, "seat"));
    }
    findings.verdict(pass_detail)
}

/// Finds duplicate ticket ids. A finding omits the ticket's id, because the audit is public.
fn find_shared_tickets(index: &RecordIndex<'_>, findings: &mut Findings) {
    let mut owners = HashMap::with_capacity(index.holds().len());
    for hold in index.holds() {
        for ticket_id in hold.details.iter().flat_map(|details| &details.ticket_ids) {
            if let Some(other) = owners.insert(ticket_id, &hold.id) {
                findings.fail(format!("{other} and {} have a ticket with the same id", hold.id));
            }
        }
    }
}

/// Counts the seats that each buyer holds, or has valid tickets for.
fn seats_by_buyer<'a>(index: &RecordIndex<'a>) -> BTreeMap<&'a str, i64> {
    let mut seats = BTreeMap::new();
    for hold in
        index.holds().iter().filter(|hold| matches!(hold.status, HoldStatus::Placed | HoldStatus::Confirmed))
    {
        if let Some(details) = hold.details.as_ref().filter(|details| !details.is_cancelled) {
            *seats.entry(details.buyer.as_str()).or_default() += hold.quantity;
        }
    }
    seats
}

fn charged_what_it_costs(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.check(&["checkout", "gateway"]);
    let mut total_minor = 0_i64;
    for purchase in index.purchases().iter().filter(|_| index.records.gateway.is_some()) {
        let id = &purchase.id;
        let charges = index.charges(purchase);
        let net = index.net_minor(purchase);
        total_minor = total_minor.saturating_add(net);
        let due = match purchase.status {
            PurchaseStatus::Completed => purchase.amount_minor,
            PurchaseStatus::Rejected | PurchaseStatus::Cancelled => Some(0),
            PurchaseStatus::Pending => Some(net),
        };
        if charges > 1 {
            findings.fail(format!("{id} was charged {charges} times"));
        } else if due != Some(net) {
            let due = due.map_or("an unknown amount".to_owned(), |due| due.to_string());
            findings.fail(format!("{id} is {} and was charged {net}, not {due}", name(purchase.status)));
        } else if purchase.status != PurchaseStatus::Pending && index.has_open_authorization(purchase) {
            findings.fail(format!(
                "{id} is {}, but the ledger has an open authorization for it",
                name(purchase.status)
            ));
        }
    }
    index.note_pending(&mut findings);
    let purchases = plural(index.purchases().len(), "purchase");
    findings.verdict(format!(
        "{purchases}, each charged its price once or not at all; {total_minor} charged, in minor units"
    ))
}

fn one_purchase_per_key(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.check(&["checkout", "gateway"]);
    let mut keys = 0;
    for group in index.by_key() {
        keys += 1;
        let charges: i64 = group.iter().map(|purchase| index.charges(purchase)).sum();
        if group.len() > 1 || charges > 1 {
            let purchases = plural(group.len(), "purchase");
            let charges = plural(charges, "charge");
            findings.fail(format!("{} has {purchases} and {charges} under one key", group[0].buyer));
        } else if let [PurchaseRecord { id, details: Some(details), .. }] = group[..]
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

fn refunds_within_charges(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.check(&["gateway", "billing"]);
    let ledger = index.records.gateway.iter().flat_map(|ledger| &ledger.totals);
    let ledger = ledger.map(|totals| {
        ("the payment gateway", &totals.reference, totals.refunded_minor, totals.captured_minor)
    });
    let billing = index.records.billing.iter().flat_map(|records| &records.payments);
    let billing =
        billing.map(|payment| ("billing", &payment.id, payment.refunded_minor, payment.captured_minor));
    let mut refunded_minor = 0_i64;
    for (who, id, refunded, captured) in ledger.chain(billing) {
        refunded_minor = refunded_minor.saturating_add(if who == "billing" { 0 } else { refunded });
        if refunded > captured {
            findings.fail(format!("{who} refunded {refunded} of {captured} for {id}"));
        }
    }
    findings.verdict(format!("{refunded_minor} refunded, in minor units, never more than was charged"))
}

fn nothing_unfinished(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.check(&["checkout", "inventory", "billing"]);
    let mut young = 0;
    for purchase in index.pending() {
        if purchase.reason.as_deref() == Some(NEEDS_DECISION) {
            findings.fail(format!("{} needs an operator's decision; see its `detail`", purchase.id));
        } else if index.now > index.deadline(purchase) {
            let since = (index.now - purchase.updated_at).num_seconds();
            findings.fail(format!("{} is pending, without progress for {since} s", purchase.id));
        } else {
            young += 1;
        }
    }
    if young > 0 {
        findings.unknown(format!("{} pending, within the time limit", plural(young, "purchase")));
    }
    let mut active_holds = 0;
    for hold in index.holds().iter().filter(|hold| hold.status == HoldStatus::Placed) {
        active_holds += 1;
        if index.now > hold.expires_at + GRACE {
            let late = (index.now - hold.expires_at).num_seconds();
            findings.fail(format!("hold {} expired {late} s ago and still holds seats", hold.id));
        }
    }
    for purchase in index.purchases().iter().filter(|purchase| purchase.status != PurchaseStatus::Pending) {
        let is_open = |status| matches!(status, PaymentStatus::Authorizing | PaymentStatus::Authorized);
        // A race can leave several rows for one payment, of which only one is finished. I3 counts the other
        // rows' charges.
        let rows = index.payments(purchase.id.as_str());
        if !rows.is_empty() && rows.iter().all(|payment| is_open(payment.status)) {
            let what = format!("{} is {} and its payment is still open", purchase.id, name(purchase.status));
            if index.now > purchase.updated_at + GRACE { findings.fail(what) } else { findings.unknown(what) }
        }
    }
    findings.verdict(match active_holds {
        0 => "no purchase is pending, no seat is on hold, no payment is open".to_owned(),
        n => format!("no purchase is pending; {} within the time limit", plural(n, "hold")),
    })
}

fn each_hold_ends_once(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.check(&["inventory", "checkout"]);
    for hold in index.holds() {
        let due = if hold.status == HoldStatus::Confirmed { hold.quantity } else { 0 };
        if hold.tickets != due {
            let status = name(hold.status);
            let tickets = plural(hold.tickets, "ticket");
            findings.fail(format!("hold {} of {} is {status} and has {tickets}", hold.id, hold.quantity));
        }
    }
    for purchase in index.purchases().iter().filter(|_| index.records.inventory.is_some()) {
        let confirmed = index.hold(purchase).is_some_and(|hold| hold.status == HoldStatus::Confirmed);
        let due = match purchase.status {
            PurchaseStatus::Completed | PurchaseStatus::Cancelled => true,
            PurchaseStatus::Rejected => false,
            PurchaseStatus::Pending => confirmed,
        };
        if confirmed != due {
            let became = if confirmed { "became tickets" } else { "did not become tickets" };
            findings.fail(format!("{} is {} and its hold {became}", purchase.id, name(purchase.status)));
        }
    }
    if let Some(event) = index.records.inventory.as_ref().map(|records| &records.event) {
        let placed = index.holds().iter().filter(|hold| hold.status == HoldStatus::Placed);
        let held: i64 = placed.map(|hold| hold.quantity).sum();
        let tickets: i64 = index.holds().iter().map(|hold| hold.tickets).sum();
        let is_cancelled =
            |hold: &&HoldRecord| hold.details.as_ref().is_some_and(|details| details.is_cancelled);
        let cancelled = index.holds().iter().filter(is_cancelled).map(|hold| hold.tickets);
        let returned: i64 = if event.resell_cancelled { cancelled.sum() } else { 0 };
        // Inventory reads the counters and the holds from one snapshot, so they must match even during a
        // sale.
        for (what, counted, sum) in [
            ("held", event.held, held),
            ("sold", event.sold, tickets - returned),
            ("returned", event.returned, returned),
        ] {
            if counted != sum {
                findings.fail(format!("{counted} seats are {what}, but the holds add up to {sum}"));
            }
        }
    }
    findings.verdict(format!(
        "{}, each released, expired or turned into its tickets",
        plural(index.holds().len(), "hold")
    ))
}

fn tokens_never_decrease(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.check(&["inventory"]);
    let tokens = index.records.inventory.as_ref().map_or(&[][..], |records| &records.accepted_tokens);
    for pair in tokens.windows(2).filter(|pair| pair[1] < pair[0]) {
        findings.fail(format!("fencing token {} was accepted after {}", pair[1], pair[0]));
    }
    findings.verdict(match tokens {
        [] => "no write had a fencing token".to_owned(),
        [first, ..] => {
            let last = tokens.last().unwrap_or(first);
            let refused = index.records.inventory.as_ref().map_or(0, |records| records.stale_tokens_rejected);
            format!(
                "{} with fencing tokens {first} to {last}, in order; {refused} rejected as stale",
                plural(tokens.len(), "write")
            )
        }
    })
}

fn no_free_seat_refused(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.check(&["inventory", "checkout"]);
    let event = index.records.inventory.as_ref().map(|records| &records.event);
    let left = event.map_or(0, |event| (event.capacity - event.sold).max(0));
    let refused = index.sold_out_quantities().sum::<i64>();
    let undersold = index.undersold();
    let seats = if left == 1 { "1 seat is".to_owned() } else { format!("{left} seats are") };
    if undersold > 0 {
        findings.fail(format!("{seats} left, but {undersold} were rejected as sold out"));
    } else if left > 0 && refused > 0 && !index.at_rest() {
        findings.unknown(format!(
            "{seats} left and orders for {refused} were rejected, but the sale is still in progress"
        ));
    }
    findings.verdict(match (left, refused) {
        (0, _) => "every seat is sold".to_owned(),
        (_, 0) => format!("{seats} left, and no buyer was rejected as sold out"),
        _ => format!("{seats} left, but too few were free when orders for {refused} were rejected"),
    })
}
