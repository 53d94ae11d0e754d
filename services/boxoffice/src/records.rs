//! Fetches the four services' records of one event or all events, for `domain/audit` to check.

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
use crate::upstream::Upstream;

/// The maximum number of ids per lookup.
const REFERENCES_MAX: usize = 1000;
/// How long to retry a call.
const RETRY_FOR: Duration = Duration::from_secs(3);
/// After this time, a whole-shop audit skips the remaining events.
const SHOP_WITHIN: Duration = Duration::from_secs(300);

/// Audits the whole shop. Inventory's list is read last, so it has the event of each purchase that the other
/// lists name.
pub(crate) async fn audit_shop(services: &[Upstream; 4]) -> ShopReport {
    let mut shop = ShopAudit::default();
    let deadline = Instant::now() + SHOP_WITHIN;
    let [checkout, inventory, billing, gateway] = services.each_ref().map(|service| &service.peer);
    for (name, peer) in
        [("the ledger", gateway), ("billing", billing), ("checkout", checkout), ("inventory", inventory)]
    {
        let Some(list) = readable(call(peer.get("/v1/audit-ids")).await) else {
            // Stop here, or each event's audit would wait for this service again.
            shop.add_gap(format!("{name} could not be read"));
            return shop.evaluate();
        };
        shop.add_list(name, list);
    }
    for event_id in shop.event_ids() {
        if Instant::now() >= deadline {
            shop.add_gap(format!("not all events could be audited within {SHOP_WITHIN:?}"));
            break;
        }
        // The only error is an event that does not exist, which I12 reports.
        if let Ok((report, records)) = audit(services, &event_id).await {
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
) -> Result<(AuditReport, Records), Problem> {
    // Take the time first, so that a slow read makes nothing look overdue.
    let now = Utc::now();
    let mut records = read(services, event_id).await?;
    let report = evaluate(event_id, &records, now);
    if report.verdict != Verdict::Fail {
        return Ok((report, records));
    }
    let [checkout, ..] = services;
    records.read_again(purchases(&checkout.peer, event_id).await);
    Ok((evaluate(event_id, &records, now), records))
}

/// Reads an event's records. The purchases come first, so that the other records include all effects of the
/// finished ones.
pub(crate) async fn read(services: &[Upstream; 4], event_id: &EventId) -> Result<Records, Problem> {
    let [checkout, inventory, billing, gateway] = services.each_ref().map(|service| &service.peer);
    let checkout = purchases(checkout, event_id).await;
    let stored = || checkout.iter().flat_map(|records| &records.purchases);
    let ids: Vec<PaymentId> = stored().map(|purchase| purchase.id.payment()).collect();
    let (inventory, mut payments, mut ledger) = tokio::join!(
        call::<InventoryRecords>(inventory.get(path(event_id))),
        look_up(&ids, payments_of(billing)),
        look_up(&ids, ledger_of(gateway)),
    );
    let inventory = match inventory {
        // Match the error's kind, because a proxy's 404 says nothing about the event.
        Err(CallError::Refused { problem, .. })
            if ProblemKind::of(&problem) == Some(ProblemKind::EventNotFound) =>
        {
            // A purchase gets its price when inventory holds its seats, so a price proves that the event
            // existed.
            if stored().any(|purchase| purchase.amount_minor.is_some()) {
                return Ok(Records { checkout, is_event_missing: true, ..Records::default() });
            }
            return Err(problem);
        }
        result => readable(result),
    };

    // A hold without a purchase may also have a payment, under the same id.
    let known: HashSet<&str> = ids.iter().map(PaymentId::as_str).collect();
    let holds = inventory.iter().flat_map(|records| &records.holds).map(|hold| hold.id.as_str());
    let others: Vec<_> =
        holds.filter(|id| !known.contains(id)).filter_map(|id| PaymentId::parse(id).ok()).collect();
    if !others.is_empty() {
        let more = tokio::join!(look_up(&others, payments_of(billing)), look_up(&others, ledger_of(gateway)));
        payments = both(payments, more.0);
        ledger = both(ledger, more.1);
    }

    let billing = payments.map(|parts: Vec<BillingRecords>| {
        let (payments, conflicts) = joined(parts.into_iter().map(|part| (part.payments, part.conflicts)));
        BillingRecords { payments, conflicts }
    });
    let gateway = ledger.map(|parts: Vec<Ledger>| {
        let (totals, conflicts) = joined(parts.into_iter().map(|part| (part.totals, part.conflicts)));
        Ledger { totals, conflicts }
    });
    Ok(Records { inventory, checkout, billing, gateway, is_event_missing: false })
}

fn payments_of<'p>(billing: &'p Peer) -> impl Fn(Vec<PaymentId>) -> Call<'p> {
    |payment_ids| billing.post("/v1/audit-records").json(&PaymentIds { payment_ids })
}

fn ledger_of<'p>(gateway: &'p Peer) -> impl Fn(Vec<PaymentId>) -> Call<'p> {
    |references| gateway.post("/v1/ledger/lookup").json(&LedgerLookup { references })
}

/// Concatenates the results of two lookups, if both succeeded.
fn both<T>(first: Option<Vec<T>>, second: Option<Vec<T>>) -> Option<Vec<T>> {
    Some(first?.into_iter().chain(second?).collect())
}

async fn purchases(checkout: &Peer, event_id: &EventId) -> Option<CheckoutRecords> {
    readable(call(checkout.get(path(event_id))).await)
}

fn path(event_id: &EventId) -> String {
    format!("/v1/audit-records/{event_id}")
}

/// Joins the records of several lookups, and their conflicts.
fn joined<T>(parts: impl Iterator<Item = (Vec<T>, Vec<String>)>) -> (Vec<T>, Vec<String>) {
    let (records, conflicts): (Vec<_>, Vec<_>) = parts.unzip();
    (records.into_iter().flatten().collect(), conflicts.concat())
}

/// Looks up the ids in batches. Makes one call even without ids, to find out whether the service can be read.
async fn look_up<'p, T: DeserializeOwned>(
    ids: &[PaymentId],
    lookup: impl Fn(Vec<PaymentId>) -> Call<'p>,
) -> Option<Vec<T>> {
    let mut parts = Vec::new();
    for at in (0..ids.len().max(1)).step_by(REFERENCES_MAX) {
        let part = ids[at..].iter().take(REFERENCES_MAX).cloned().collect();
        parts.push(readable(call(lookup(part)).await)?);
    }
    Some(parts)
}

async fn call<T: DeserializeOwned>(call: Call<'_>) -> Result<T, CallError> {
    call.retry_for(RETRY_FOR).await.map(|answer| answer.body)
}

fn readable<T>(result: Result<T, CallError>) -> Option<T> {
    result.inspect_err(|error| tracing::warn!(%error, "the audit cannot read the records of a service")).ok()
}
