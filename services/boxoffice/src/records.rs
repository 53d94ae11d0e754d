//! Fetches the four services' records of one event or all events, for `domain/audit` to check.
//!
//! The services share no snapshot, so the order of the reads matters. A service that cannot be read causes no
//! error: its records are `None`, and the checks that need them are inconclusive.

use std::collections::HashSet;
use std::time::Duration;

use serde::de::DeserializeOwned;
use service_core::problem::Problem;
use service_kit::peer::Peer;
use service_kit::peer::{Call, CallError};
use ticketing_types::audit::{AuditReport, ShopReport, Verdict};
use ticketing_types::billing::{BillingRecords, PaymentIds};
use ticketing_types::checkout::CheckoutRecords;
use ticketing_types::gateway::{Ledger, LedgerLookup};
use ticketing_types::inventory::InventoryRecords;
use ticketing_types::{EventId, PaymentId, ProblemKind};
use timestamp::Timestamp;
use tokio::time::Instant;

use crate::domain::audit::{Records, ShopAudit, evaluate};
use crate::upstream::{RECORDS_LEN_MAX, Upstream};

const LOOKUP_BATCH_SIZE: usize = 1000;
const RETRY_BUDGET: Duration = Duration::from_secs(3);
/// A service may read half a million records for one call. The load test waits 30 seconds for an audit.
const READ_TIMEOUT: Duration = Duration::from_secs(25);
/// After this time, a whole-shop audit skips the remaining events.
const SHOP_AUDIT_TIMEOUT: Duration = Duration::from_secs(300);

/// Where checkout looks for an event's purchases.
#[derive(Clone, Copy)]
pub(crate) enum Search {
    /// In the carts of all events, to find a purchase that is missing from the event's list.
    AllCarts,
    /// Only in the event's list.
    EventList,
}

/// Audits the whole shop. Inventory's list is read last, so it has the event of each purchase that the other
/// lists name.
pub(crate) async fn audit_shop(services: &[Upstream; 4]) -> ShopReport {
    let mut shop = ShopAudit::default();
    let deadline = Instant::now() + SHOP_AUDIT_TIMEOUT;
    let [checkout, inventory, billing, gateway] = services.each_ref().map(|service| &service.peer);

    let read_order =
        [("the ledger", gateway), ("billing", billing), ("checkout", checkout), ("inventory", inventory)];
    for (name, peer) in read_order {
        let Some(list) = ok_or_log(fetch(peer.get("/v1/audit-ids")).await) else {
            // Stop here, or each event's audit would wait for this service again.
            shop.add_gap(format!("{name} could not be read"));
            return shop.evaluate();
        };
        shop.add_list(name, list);
    }

    // Checkout has compared all carts with its lists. Repeating that for each event would be quadratic.
    let incomplete_ids = shop.incomplete_event_ids();
    for event_id in shop.event_ids() {
        if Instant::now() >= deadline {
            shop.add_gap(format!("not all events could be audited within {SHOP_AUDIT_TIMEOUT:?}"));
            break;
        }
        let search =
            if incomplete_ids.contains(event_id.as_str()) { Search::AllCarts } else { Search::EventList };
        match audit(services, &event_id, search).await {
            Ok((report, records)) => shop.add_event(report, &records),
            Err(problem) if is_too_large(&problem) => shop.add_gap(problem.to_string()),
            // The event does not exist, which the invariant I12 reports.
            Err(_) => {}
        }
    }
    shop.evaluate()
}

/// Audits an event. A purchase that changed between the reads can look like a violation, so a failure is
/// confirmed by reading the purchases again.
pub(crate) async fn audit(
    services: &[Upstream; 4],
    event_id: &EventId,
    search: Search,
) -> Result<(AuditReport, Records), Problem> {
    // Take the time first, so that a slow read makes nothing look overdue.
    let now = Timestamp::now();
    let mut records = read(services, event_id, search).await?;
    let report = evaluate(event_id, &records, now);
    if report.verdict != Verdict::Fail {
        return Ok((report, records));
    }

    let [checkout, ..] = services;
    records.merge_second_read(ok_or_log(read_purchases(&checkout.peer, event_id, search).await));
    Ok((evaluate(event_id, &records, now), records))
}

/// Reads an event's records. The purchases come first, so that the other records include all effects of the
/// finished ones. Fails if the event is too large, or if it does not exist and no purchase proves that it
/// once did.
pub(crate) async fn read(
    services: &[Upstream; 4],
    event_id: &EventId,
    search: Search,
) -> Result<Records, Problem> {
    let [checkout, inventory, billing, gateway] = services.each_ref().map(|service| &service.peer);

    let checkout_records = match read_purchases(checkout, event_id, search).await {
        Err(CallError::Rejected { problem, .. }) if is_too_large(&problem) => return Err(problem),
        result => ok_or_log(result),
    };
    let purchases = || checkout_records.iter().flat_map(|records| &records.purchases);
    let ids: Vec<&str> = purchases().map(|purchase| purchase.id.as_str()).collect();

    let (inventory_result, payments, ledger) = tokio::join!(
        fetch::<InventoryRecords>(inventory.get(records_path(event_id))),
        read_payments(billing, &ids),
        read_ledger(gateway, &ids),
    );
    let inventory_records = match inventory_result {
        // Match the error's kind, because a proxy's 404 says nothing about the event.
        Err(CallError::Rejected { problem, .. })
            if ProblemKind::of(&problem) == Some(ProblemKind::EventNotFound) =>
        {
            // A purchase gets its price when inventory holds its seats, so a price proves that the event
            // existed.
            if purchases().any(|purchase| purchase.amount_minor.is_some()) {
                return Ok(Records {
                    checkout: checkout_records,
                    is_event_missing: true,
                    ..Records::default()
                });
            }
            return Err(problem);
        }
        result => ok_or_log(result),
    };

    // A hold without a purchase may also have a payment, under the same id.
    let mut payments = ok_or_log(payments);
    let mut ledger = ok_or_log(ledger);
    let extra_ids = holds_without_purchase(inventory_records.as_ref(), &ids);
    if !extra_ids.is_empty() {
        let (extra_payments, extra_ledger) =
            tokio::join!(read_payments(billing, &extra_ids), read_ledger(gateway, &extra_ids));
        payments = payments.zip(ok_or_log(extra_payments)).map(|(all, extra)| merge_payments(all, extra));
        ledger = ledger.zip(ok_or_log(extra_ledger)).map(|(all, extra)| merge_ledgers(all, extra));
    }

    Ok(Records {
        inventory: inventory_records,
        checkout: checkout_records,
        billing: payments,
        gateway: ledger,
        is_event_missing: false,
    })
}

/// Returns the ids of the holds (seat reservations) that are not among `purchase_ids`.
fn holds_without_purchase<'a>(
    inventory: Option<&'a InventoryRecords>,
    purchase_ids: &[&str],
) -> Vec<&'a str> {
    let Some(inventory) = inventory else { return Vec::new() };
    let purchase_ids: HashSet<&str> = purchase_ids.iter().copied().collect();
    inventory.holds.iter().map(|hold| hold.id.as_str()).filter(|id| !purchase_ids.contains(id)).collect()
}

async fn read_purchases(
    checkout: &Peer,
    event_id: &EventId,
    search: Search,
) -> Result<CheckoutRecords, CallError> {
    let query = match search {
        Search::AllCarts => "",
        Search::EventList => "?listed_only=true",
    };
    fetch(checkout.get(records_path(event_id) + query)).await
}

fn is_too_large(problem: &Problem) -> bool {
    ProblemKind::of(problem) == Some(ProblemKind::AuditTooLarge)
}

pub(crate) fn records_path(event_id: &EventId) -> String {
    format!("/v1/audit-records/{event_id}")
}

async fn read_payments(billing: &Peer, ids: &[&str]) -> Result<BillingRecords, CallError> {
    let mut all = BillingRecords { payments: Vec::new(), conflicts: Vec::new() };
    for payment_ids in batches(ids) {
        let call = billing.post("/v1/audit-records").json(&PaymentIds { payment_ids });
        all = merge_payments(all, fetch(call).await?);
    }
    Ok(all)
}

pub(crate) async fn read_ledger(gateway: &Peer, ids: &[&str]) -> Result<Ledger, CallError> {
    let mut all = Ledger { totals: Vec::new(), conflicts: Vec::new() };
    for references in batches(ids) {
        let call = gateway.post("/v1/ledger/lookup").json(&LedgerLookup { references });
        all = merge_ledgers(all, fetch(call).await?);
    }
    Ok(all)
}

fn merge_payments(mut all: BillingRecords, more: BillingRecords) -> BillingRecords {
    all.payments.extend(more.payments);
    all.conflicts.extend(more.conflicts);
    all
}

fn merge_ledgers(mut all: Ledger, more: Ledger) -> Ledger {
    all.totals.extend(more.totals);
    all.conflicts.extend(more.conflicts);
    all
}

/// Splits the ids of purchases or holds into lookups of their payments. There is one even without ids, to
/// find out whether the service can be read.
fn batches(ids: &[&str]) -> impl Iterator<Item = Vec<PaymentId>> {
    (0..ids.len().max(1)).step_by(LOOKUP_BATCH_SIZE).map(move |start| {
        ids[start..].iter().take(LOOKUP_BATCH_SIZE).filter_map(|id| PaymentId::parse(*id).ok()).collect()
    })
}

/// Sends a call with retries, and returns the response's body.
pub(crate) async fn fetch<T: DeserializeOwned>(call: Call<'_>) -> Result<T, CallError> {
    let call = call.response_len_max(RECORDS_LEN_MAX).timeout(READ_TIMEOUT);
    call.retry_for(RETRY_BUDGET).await.map(|response| response.body)
}

fn ok_or_log<T>(result: Result<T, CallError>) -> Option<T> {
    result.inspect_err(|error| tracing::warn!(%error, "the audit cannot read the records of a service")).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use ticketing_types::Cart;
    use ticketing_types::checkout::PurchaseRecord;
    use ticketing_types::idempotency::KEY_LEN_MAX;

    use super::*;

    #[test]
    fn the_response_limit_admits_the_largest_audit() {
        /// The limit in checkout's `http/audit.rs`.
        const PURCHASES_MAX: usize = 500_000;
        let id = "0b6b1f3e-5c1d-4a9e-8f5b-2d1c3b4a5968";
        let time = "2026-11-30T12:00:00.123456789Z";
        // JSON needs two bytes for each quotation mark.
        let longest = json!({
            "id": id, "buyer": "\"".repeat(128), "idempotency_key": "\"".repeat(KEY_LEN_MAX),
            "status": "cancelled", "reason": "a".repeat(40), "amount_minor": i64::MAX, "quantity": 10,
            "quantity_all": 10, "strategy": "serializable", "payment_key": "stable", "created_at": time,
            "updated_at": time,
            "details": {
                "card": "card_lost_reply", "currency": "EUR", "charge_strategy": "unique", "key_owner": id,
                "ticket_ids": vec![format!("{id}-10-10"); Cart::TICKETS_MAX as usize],
            },
        });
        let record: PurchaseRecord = serde_json::from_value(longest).expect("a record");

        let len = serde_json::to_vec(&record).expect("JSON").len() + ",".len();
        assert!(PURCHASES_MAX * len < RECORDS_LEN_MAX, "a record has {len} bytes");
    }
}
