//! One function per promise, from I1 to I10; `consistency.rs` has I11. Each returns a verdict and a sentence
//! with the numbers behind it.

use std::collections::{BTreeMap, HashMap};

use ticketing_types::audit::Invariant;
use ticketing_types::billing::PaymentStatus;
use ticketing_types::checkout::{NEEDS_DECISION, PurchaseRecord, PurchaseStatus};
use ticketing_types::inventory::{HoldRecord, HoldStatus};
use ticketing_types::plural;

use super::consistency::records_agree;
use super::findings::{Findings, name};
use super::records::{GRACE, View};

/// Checks all promises that the records can prove.
pub(super) fn all(view: &View<'_>) -> [(&'static str, Invariant); 10] {
    [
        ("I1", stock_adds_up(view)),
        ("I2", sold_within_capacity(view)),
        ("I3", charged_what_it_costs(view)),
        ("I4", one_purchase_per_key(view)),
        ("I5", refunds_within_charges(view)),
        ("I6", nothing_unfinished(view)),
        ("I7", each_hold_ends_once(view)),
        ("I8", tokens_never_fall(view)),
        ("I10", no_free_seat_refused(view)),
        ("I11", records_agree(view)),
    ]
}

fn stock_adds_up(view: &View<'_>) -> Invariant {
    let mut findings = view.check(&["inventory"]);
    let mut kept = String::new();
    if let Some(event) = view.records.inventory.as_ref().map(|records| &records.event) {
        let sum = event.available + event.held + event.sold;
        let equation = format!("{} available + {} held + {} sold", event.available, event.held, event.sold);
        if sum != event.capacity {
            findings
                .wrong(format!("{equation} = {sum}, but the event has {}", plural(event.capacity, "seat")));
        }
        if event.available < 0 || event.held < 0 || event.sold < 0 {
            findings.wrong(format!("a count is negative: {equation}"));
        }
        kept = format!("{} = {equation}", plural(event.capacity, "seat"));
    }
    findings.verdict(kept)
}

fn sold_within_capacity(view: &View<'_>) -> Invariant {
    let mut findings = view.check(&["inventory", "checkout"]);
    let mut kept = String::new();
    if let Some(event) = view.records.inventory.as_ref().map(|records| &records.event) {
        let sold = event.sold;
        let capacity = event.capacity;
        if sold > capacity {
            findings.wrong(format!(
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
        let finished: i64 = view.purchases().iter().filter(have_seats).map(|p| p.quantity).sum();
        if view.records.checkout.is_some() && sold != finished {
            let what = format!("there are {sold} tickets, but finished purchases have {finished}");
            findings.differ(view.at_rest(), what);
        }
        if let Some(limit) = event.max_per_buyer {
            for (buyer, seats) in seats_by_buyer(view).into_iter().filter(|&(_, seats)| seats > limit) {
                findings.wrong(format!("{buyer} has {seats} seats, but the limit per buyer is {limit}"));
            }
        }
        find_shared_tickets(view, &mut findings);
        kept = format!("{sold} of {} sold, all to finished purchases", plural(capacity, "seat"));
    }
    findings.verdict(kept)
}

/// A finding does not name the ticket, because everyone may read it.
fn find_shared_tickets(view: &View<'_>, findings: &mut Findings) {
    let mut owners = HashMap::with_capacity(view.holds().len());
    for hold in view.holds() {
        for ticket_id in hold.details.iter().flat_map(|details| &details.ticket_ids) {
            if let Some(other) = owners.insert(ticket_id, &hold.id) {
                findings.wrong(format!("{other} and {} have a ticket with the same id", hold.id));
            }
        }
    }
}

/// Counts the seats that each buyer holds, or has valid tickets for.
fn seats_by_buyer<'a>(view: &View<'a>) -> BTreeMap<&'a str, i64> {
    let mut seats = BTreeMap::new();
    for hold in
        view.holds().iter().filter(|hold| matches!(hold.status, HoldStatus::Placed | HoldStatus::Confirmed))
    {
        if let Some(details) = hold.details.as_ref().filter(|details| !details.is_cancelled) {
            *seats.entry(details.buyer.as_str()).or_default() += hold.quantity;
        }
    }
    seats
}

fn charged_what_it_costs(view: &View<'_>) -> Invariant {
    let mut findings = view.check(&["checkout", "gateway"]);
    let mut total_minor = 0_i64;
    for purchase in view.purchases().iter().filter(|_| view.records.gateway.is_some()) {
        let id = &purchase.id;
        let charges = view.charges(purchase);
        let net = view.net_minor(purchase);
        total_minor = total_minor.saturating_add(net);
        let due = match purchase.status {
            PurchaseStatus::Completed => purchase.amount_minor,
            PurchaseStatus::Rejected | PurchaseStatus::Cancelled => Some(0),
            PurchaseStatus::Pending => Some(net),
        };
        if charges > 1 {
            findings.wrong(format!("{id} was charged {charges} times"));
        } else if due != Some(net) {
            let due = due.map_or("an unknown amount".to_owned(), |due| due.to_string());
            findings.wrong(format!("{id} is {} and was charged {net}, not {due}", name(purchase.status)));
        } else if purchase.status != PurchaseStatus::Pending && view.has_open_authorization(purchase) {
            findings.wrong(format!(
                "{id} is {}, but the ledger has an open authorization for it",
                name(purchase.status)
            ));
        }
    }
    view.note_pending(&mut findings);
    let purchases = plural(view.purchases().len(), "purchase");
    findings.verdict(format!(
        "{purchases}, each charged its price once or not at all; {total_minor} charged, in minor units"
    ))
}

fn one_purchase_per_key(view: &View<'_>) -> Invariant {
    let mut findings = view.check(&["checkout", "gateway"]);
    let mut keys = 0;
    for group in view.by_key() {
        keys += 1;
        let charges: i64 = group.iter().map(|purchase| view.charges(purchase)).sum();
        if group.len() > 1 || charges > 1 {
            let purchases = plural(group.len(), "purchase");
            let charges = plural(charges, "charge");
            findings.wrong(format!("{} has {purchases} and {charges} under one key", group[0].buyer));
        } else if let [PurchaseRecord { id, details: Some(details), .. }] = group[..]
            && details.key_owner.as_deref() != Some(id.as_str())
        {
            // A retry would not find this purchase, or the key has also bought tickets of another event.
            let owner = details.key_owner.as_deref().unwrap_or("no purchase");
            findings.wrong(format!(
                "checkout has the purchase {id}, but the fence table assigns its key to {owner}"
            ));
        }
    }
    findings.verdict(format!(
        "{}, each with one purchase and at most one charge",
        plural(keys, "idempotency key")
    ))
}

fn refunds_within_charges(view: &View<'_>) -> Invariant {
    let mut findings = view.check(&["gateway", "billing"]);
    let ledger = view.records.gateway.iter().flat_map(|ledger| &ledger.totals);
    let ledger = ledger.map(|totals| {
        ("the payment gateway", &totals.reference, totals.refunded_minor, totals.captured_minor)
    });
    let billing = view.records.billing.iter().flat_map(|records| &records.payments);
    let billing =
        billing.map(|payment| ("billing", &payment.id, payment.refunded_minor, payment.captured_minor));
    let mut refunded_minor = 0_i64;
    for (who, id, refunded, captured) in ledger.chain(billing) {
        refunded_minor = refunded_minor.saturating_add(if who == "billing" { 0 } else { refunded });
        if refunded > captured {
            findings.wrong(format!("{who} refunded {refunded} of {captured} for {id}"));
        }
    }
    findings.verdict(format!("{refunded_minor} refunded, in minor units, never more than was charged"))
}

fn nothing_unfinished(view: &View<'_>) -> Invariant {
    let mut findings = view.check(&["checkout", "inventory", "billing"]);
    let mut young = 0;
    for purchase in view.pending() {
        if purchase.reason.as_deref() == Some(NEEDS_DECISION) {
            findings.wrong(format!("{} needs an operator's decision; see its `detail`", purchase.id));
        } else if view.now > view.deadline(purchase) {
            let since = (view.now - purchase.updated_at).num_seconds();
            findings.wrong(format!("{} is pending, without progress for {since} s", purchase.id));
        } else {
            young += 1;
        }
    }
    if young > 0 {
        findings.open(format!("{} pending, within the time limit", plural(young, "purchase")));
    }
    let mut standing = 0;
    for hold in view.holds().iter().filter(|hold| hold.status == HoldStatus::Placed) {
        standing += 1;
        if view.now > hold.expires_at + GRACE {
            let late = (view.now - hold.expires_at).num_seconds();
            findings.wrong(format!("hold {} expired {late} s ago and still holds seats", hold.id));
        }
    }
    for purchase in view.purchases().iter().filter(|purchase| purchase.status != PurchaseStatus::Pending) {
        let is_open = |status| matches!(status, PaymentStatus::Authorizing | PaymentStatus::Authorized);
        // A race can leave several rows of one payment, of which one is ended. I3 counts what the others have
        // charged.
        let rows = view.payments(purchase.id.as_str());
        if !rows.is_empty() && rows.iter().all(|payment| is_open(payment.status)) {
            let what = format!("{} is {} and its payment is still open", purchase.id, name(purchase.status));
            if view.now > purchase.updated_at + GRACE { findings.wrong(what) } else { findings.open(what) }
        }
    }
    findings.verdict(match standing {
        0 => "no purchase is pending, no seat is on hold, no payment is open".to_owned(),
        n => format!("no purchase is pending; {} within the time limit", plural(n, "hold")),
    })
}

fn each_hold_ends_once(view: &View<'_>) -> Invariant {
    let mut findings = view.check(&["inventory", "checkout"]);
    for hold in view.holds() {
        let due = if hold.status == HoldStatus::Confirmed { hold.quantity } else { 0 };
        if hold.tickets != due {
            let status = name(hold.status);
            let tickets = plural(hold.tickets, "ticket");
            findings.wrong(format!("hold {} of {} is {status} and has {tickets}", hold.id, hold.quantity));
        }
    }
    for purchase in view.purchases().iter().filter(|_| view.records.inventory.is_some()) {
        let confirmed = view.hold(purchase).is_some_and(|hold| hold.status == HoldStatus::Confirmed);
        let due = match purchase.status {
            PurchaseStatus::Completed | PurchaseStatus::Cancelled => true,
            PurchaseStatus::Rejected => false,
            PurchaseStatus::Pending => confirmed,
        };
        if confirmed != due {
            let became = if confirmed { "became tickets" } else { "did not become tickets" };
            findings.wrong(format!("{} is {} and its hold {became}", purchase.id, name(purchase.status)));
        }
    }
    if let Some(event) = view.records.inventory.as_ref().map(|records| &records.event) {
        let placed = view.holds().iter().filter(|hold| hold.status == HoldStatus::Placed);
        let held: i64 = placed.map(|hold| hold.quantity).sum();
        let tickets: i64 = view.holds().iter().map(|hold| hold.tickets).sum();
        let is_cancelled =
            |hold: &&HoldRecord| hold.details.as_ref().is_some_and(|details| details.is_cancelled);
        let cancelled = view.holds().iter().filter(is_cancelled).map(|hold| hold.tickets);
        let returned: i64 = if event.resell_cancelled { cancelled.sum() } else { 0 };
        // Inventory reads all of them at one moment.
        for (what, counted, sum) in [
            ("held", event.held, held),
            ("sold", event.sold, tickets - returned),
            ("returned", event.returned, returned),
        ] {
            if counted != sum {
                findings.wrong(format!("{counted} seats are {what}, but the holds add up to {sum}"));
            }
        }
    }
    findings.verdict(format!(
        "{}, each released, expired or turned into its tickets",
        plural(view.holds().len(), "hold")
    ))
}

fn tokens_never_fall(view: &View<'_>) -> Invariant {
    let mut findings = view.check(&["inventory"]);
    let tokens = view.records.inventory.as_ref().map_or(&[][..], |records| &records.accepted_tokens);
    for pair in tokens.windows(2).filter(|pair| pair[1] < pair[0]) {
        findings.wrong(format!("fencing token {} was accepted after {}", pair[1], pair[0]));
    }
    findings.verdict(match tokens {
        [] => "no write had a fencing token".to_owned(),
        [first, ..] => {
            let last = tokens.last().unwrap_or(first);
            let refused = view.records.inventory.as_ref().map_or(0, |records| records.stale_tokens_rejected);
            format!(
                "{} with fencing tokens {first} to {last}, in order; {refused} rejected as stale",
                plural(tokens.len(), "write")
            )
        }
    })
}

fn no_free_seat_refused(view: &View<'_>) -> Invariant {
    let mut findings = view.check(&["inventory", "checkout"]);
    let event = view.records.inventory.as_ref().map(|records| &records.event);
    let left = event.map_or(0, |event| (event.capacity - event.sold).max(0));
    let refused = view.refused().sum::<i64>();
    let undersold = view.undersold();
    let seats = if left == 1 { "1 seat is".to_owned() } else { format!("{left} seats are") };
    if undersold > 0 {
        findings.wrong(format!("{seats} left, but {undersold} were rejected as sold out"));
    } else if left > 0 && refused > 0 && !view.at_rest() {
        findings.open(format!(
            "{seats} left and orders for {refused} were rejected, but the sale is still in progress"
        ));
    }
    findings.verdict(match (left, refused) {
        (0, _) => "every seat is sold".to_owned(),
        (_, 0) => format!("{seats} left, and no buyer was rejected as sold out"),
        _ => format!("{seats} left, but too few were free when orders for {refused} were rejected"),
    })
}
