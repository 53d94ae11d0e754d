//! The audit: checks each invariant against the records of every service and the payment gateway. It is a
//! pure function from records to verdicts.
//!
//! A single service's view may be wrong, so each number comes from its source of truth: tickets from
//! inventory's ticket rows (not its counter), charges from the payment gateway's ledger (not billing), and
//! purchases from checkout. The invariants compare these sources.
//!
//! | | what must be true | records |
//! |---|---|---|
//! | I1 | capacity = available + held + sold, none below 0 | inventory |
//! | I2 | no more sold than there are seats, or than a buyer may have; every ticket belongs to one finished purchase | inventory, checkout |
//! | I3 | a completed purchase is charged its price once, a rejected or cancelled one costs nothing | checkout, payment gateway |
//! | I4 | one buyer and key: at most one purchase, at most one charge | checkout, payment gateway |
//! | I5 | no more refunded than charged | payment gateway, billing |
//! | I6 | nothing is unfinished after its deadline | checkout, inventory, billing |
//! | I7 | each hold is released, expired or turned into tickets: one of them, once | inventory, checkout |
//! | I8 | the fencing tokens of accepted writes never decrease | inventory |
//! | I10 | no buyer was refused a free seat | inventory, checkout |
//! | I11 | the records of all services agree about each purchase | all four |
//! | I12 | each sale, hold, payment and ledger entry belongs to an event; `shop.rs` checks it for the whole shop | all four |
//!
//! I9 (contention never causes a 5xx other than 503) leaves no records, so the load test's buyers check it.
//!
//! If a service cannot be read, or a purchase is still pending, the invariants that depend on it are
//! *unknown*, unless the other records already show a violation. An audit is complete when the sale is at
//! rest: no purchase is pending, and no seat is on hold.
//!
//! The services are read one after the other, so a purchase can begin or be cancelled in between. A `fail`
//! therefore counts only after [`Records::merge_second_read`].

mod consistency;
mod findings;
mod invariants;
mod records;
mod shop;
mod statements;

use std::collections::BTreeMap;

use ticketing_types::audit::{AuditReport, PurchaseCounts, Verdict};
use ticketing_types::checkout::{PurchaseRecord, PurchaseStatus};
use ticketing_types::{EventId, ProblemKind};
use timestamp::Timestamp;

use records::RecordIndex;
pub(crate) use records::{Records, charges_in, excess_charges};
pub(crate) use shop::ShopAudit;
pub(crate) use statements::Statements;

/// Audits one event's records.
pub(crate) fn evaluate(event_id: &EventId, records: &Records, now: Timestamp) -> AuditReport {
    let index = RecordIndex::new(records, now);
    let invariants = BTreeMap::from(invariants::check_all(&index));
    let verdict = Verdict::all(invariants.values().map(|invariant| invariant.verdict));

    // If inventory could not be read, its numbers are reported as 0.
    let stock = index.event();
    let sold = stock.map_or(0, |stock| stock.sold);
    let capacity = stock.map_or(0, |stock| stock.capacity);
    let payments = index.payment_counts(|_| true);
    AuditReport {
        event_id: event_id.clone(),
        capacity,
        available: stock.map_or(0, |stock| stock.available),
        held: stock.map_or(0, |stock| stock.held),
        sold,
        returned: stock.map_or(0, |stock| stock.returned),
        oversold: (sold - capacity).max(0),
        undersold: index.undersold(),
        purchases: count_by_outcome(index.purchases()),
        charged: index.purchases().iter().filter(|purchase| index.captures(purchase) > 0).count() as i64,
        double_charged: payments.double_charged,
        charged_by_retries: payments.charged_by_retries,
        charged_without_ticket: payments.charged_without_ticket,
        ticket_without_charge: payments.ticket_without_charge,
        counted_elsewhere: index.payment_counts(|purchase| purchase.has_lower_event),
        stale_tokens_rejected: records.inventory.as_ref().map_or(0, |records| records.stale_tokens_rejected),
        invariants,
        verdict,
    }
}

/// Whether a report is final. A `fail` verdict is not enough: its numbers may still grow.
pub(crate) fn is_complete(report: &AuditReport) -> bool {
    report.purchases.pending == 0
        && report.invariants.values().all(|invariant| invariant.verdict != Verdict::Unknown)
}

fn count_by_outcome(purchases: &[PurchaseRecord]) -> PurchaseCounts {
    let mut counts = PurchaseCounts::default();
    for purchase in purchases {
        let counter = match (purchase.status, purchase.problem_kind()) {
            (PurchaseStatus::Completed, _) => &mut counts.completed,
            (PurchaseStatus::Pending, _) => &mut counts.pending,
            (PurchaseStatus::Rejected, Some(ProblemKind::PaymentDeclined)) => &mut counts.declined,
            (PurchaseStatus::Rejected, Some(ProblemKind::SoldOut)) => &mut counts.sold_out,
            (PurchaseStatus::Rejected | PurchaseStatus::Cancelled, _) => &mut counts.other,
        };
        *counter += 1;
    }
    counts
}

#[cfg(test)]
mod tests;
