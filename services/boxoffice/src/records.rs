//! Fetches the four services' records of one event or all events, for `domain/audit` to check.
//!
//! The services share no snapshot, so the order of the reads matters. A service that cannot be read causes no
//! error: its records are `None`, and the checks that need them are inconclusive.

use std::collections::HashSet;
use std::time::Duration;

use chrono::Utc;
use serde::de::DeserializeOwned;
use service_kit::peer::{Call, CallError};
use service_kit::{Peer, Problem};
use ticketing_types::audit::{AuditReport, ShopReport, Verdict};
use ticketing_types::billing::{BillingRecords, PaymentIds};
use ticketing_types::checkout::CheckoutRecords;
use ticketing_types::gateway::{Ledger, LedgerLookup};
use ticketing_types::inventory::InventoryRecords;
use ticketing_types::{EventId, PaymentId, ProblemKind};
use tokio::time::Instant;

use crate::domain::audit::{Records, ShopAudit, evaluate};
use crate::upstream::{RECORDS_LEN_MAX, Upstream};

const LOOKUP_BATCH_SIZE: usize = 1000;
const RETRY_BUDGET: Duration = Duration::from_secs(3);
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
        // The only error is an event that does not exist, which the invariant I12 reports.
        if let Ok((report, records)) = audit(services, &event_id, search).await {
            shop.add_event(report, &records);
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
    let now = Utc::now();
    let mut records = read(services, event_id, search).await?;
    let report = evaluate(event_id, &records, now);
    if report.verdict != Verdict::Fail {
        return Ok((report, records));
    }

    let [checkout, ..] = services;
    records.merge_second_read(read_purchases(&checkout.peer, event_id, search).await);
    Ok((evaluate(event_id, &records, now), records))
}

/// Reads an event's records. The purchases come first, so that the other records include all effects of the
/// finished ones. Fails only if the event does not exist, and no purchase proves that it once did.
pub(crate) async fn read(
    services: &[Upstream; 4],
    event_id: &EventId,
    search: Search,
) -> Result<Records, Problem> {
    let [checkout, inventory, billing, gateway] = services.each_ref().map(|service| &service.peer);

    let checkout_records = read_purchases(checkout, event_id, search).await;
    let purchases = || checkout_records.iter().flat_map(|records| &records.purchases);
    let ids: Vec<PaymentId> = purchases().map(|purchase| purchase.id.payment()).collect();

    let (inventory_result, mut payment_batches, mut ledger_batches) = tokio::join!(
        fetch::<InventoryRecords>(inventory.get(records_path(event_id))),
        look_up(&ids, payment_lookup(billing)),
        look_up(&ids, ledger_lookup(gateway)),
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
    let extra_ids = holds_without_purchase(inventory_records.as_ref(), &ids);
    if !extra_ids.is_empty() {
        let (extra_payments, extra_ledger) = tokio::join!(
            look_up(&extra_ids, payment_lookup(billing)),
            look_up(&extra_ids, ledger_lookup(gateway))
        );
        payment_batches = concat_batches(payment_batches, extra_payments);
        ledger_batches = concat_batches(ledger_batches, extra_ledger);
    }

    Ok(Records {
        inventory: inventory_records,
        checkout: checkout_records,
        billing: payment_batches.map(merge_payments),
        gateway: ledger_batches.map(merge_ledgers),
        is_event_missing: false,
    })
}

/// Returns the ids of the holds (seat reservations) that are not among `purchase_ids`.
fn holds_without_purchase(
    inventory: Option<&InventoryRecords>,
    purchase_ids: &[PaymentId],
) -> Vec<PaymentId> {
    let Some(inventory) = inventory else { return Vec::new() };
    let purchase_ids: HashSet<&str> = purchase_ids.iter().map(PaymentId::as_str).collect();
    let hold_ids = inventory.holds.iter().map(|hold| hold.id.as_str());
    hold_ids.filter(|id| !purchase_ids.contains(id)).filter_map(|id| PaymentId::parse(id).ok()).collect()
}

/// Returns a function that builds billing's call for one batch of ids.
fn payment_lookup<'p>(billing: &'p Peer) -> impl Fn(Vec<PaymentId>) -> Call<'p> {
    |payment_ids| billing.post("/v1/audit-records").json(&PaymentIds { payment_ids })
}

/// Returns a function that builds the payment gateway's call for one batch of ids.
fn ledger_lookup<'p>(gateway: &'p Peer) -> impl Fn(Vec<PaymentId>) -> Call<'p> {
    |references| gateway.post("/v1/ledger/lookup").json(&LedgerLookup { references })
}

/// Concatenates the results of two lookups, if both succeeded.
fn concat_batches<T>(first: Option<Vec<T>>, second: Option<Vec<T>>) -> Option<Vec<T>> {
    Some(first?.into_iter().chain(second?).collect())
}

async fn read_purchases(checkout: &Peer, event_id: &EventId, search: Search) -> Option<CheckoutRecords> {
    let query = match search {
        Search::AllCarts => "",
        Search::EventList => "?listed_only=true",
    };
    ok_or_log(fetch(checkout.get(records_path(event_id) + query)).await)
}

fn records_path(event_id: &EventId) -> String {
    format!("/v1/audit-records/{event_id}")
}

fn merge_payments(batches: Vec<BillingRecords>) -> BillingRecords {
    let mut merged = BillingRecords { payments: Vec::new(), conflicts: Vec::new() };
    for batch in batches {
        merged.payments.extend(batch.payments);
        merged.conflicts.extend(batch.conflicts);
    }
    merged
}

fn merge_ledgers(batches: Vec<Ledger>) -> Ledger {
    let mut merged = Ledger { totals: Vec::new(), conflicts: Vec::new() };
    for batch in batches {
        merged.totals.extend(batch.totals);
        merged.conflicts.extend(batch.conflicts);
    }
    merged
}

/// Looks up the ids in batches. Makes one call even without ids, to find out whether the service can be read.
async fn look_up<'p, T: DeserializeOwned>(
    ids: &[PaymentId],
    build_call: impl Fn(Vec<PaymentId>) -> Call<'p>,
) -> Option<Vec<T>> {
    let mut batches = Vec::new();
    for start in (0..ids.len().max(1)).step_by(LOOKUP_BATCH_SIZE) {
        let batch_ids = ids[start..].iter().take(LOOKUP_BATCH_SIZE).cloned().collect();
        let result = fetch(build_call(batch_ids)).await;
        batches.push(ok_or_log(result)?);
    }
    Some(batches)
}

/// Sends a call with retries, and returns the response's body.
async fn fetch<T: DeserializeOwned>(call: Call<'_>) -> Result<T, CallError> {
    call.response_len_max(RECORDS_LEN_MAX).retry_for(RETRY_BUDGET).await.map(|response| response.body)
}

fn ok_or_log<T>(result: Result<T, CallError>) -> Option<T> {
    result.inspect_err(|error| tracing::warn!(%error, "the audit cannot read the records of a service")).ok()
}
