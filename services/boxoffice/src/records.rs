//! Reads what the four services have stored about an event. `domain/audit` judges it.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::http::StatusCode;
use serde::de::DeserializeOwned;
use service_kit::Problem;
use service_kit::peer::{Call, CallError};
use ticketing_types::billing::{BillingRecords, PaymentIds};
use ticketing_types::checkout::CheckoutRecords;
use ticketing_types::gateway::{Ledger, LedgerLookup};
use ticketing_types::inventory::InventoryRecords;
use ticketing_types::{EventId, PaymentId};

use crate::domain::audit::Records;
use crate::upstream::Upstream;

/// Ids in one lookup.
const REFERENCES_MAX: usize = 1000;
/// How long to retry a call.
const RETRY_FOR: Duration = Duration::from_secs(3);

/// Reads the purchases first. So whatever a finished purchase has caused is in the records that are read later.
pub(crate) async fn read(services: &[Upstream; 4], event_id: &EventId) -> Result<Records, Problem> {
    let [checkout, inventory, billing, gateway] = services.each_ref().map(|service| &service.peer);
    let path = format!("/v1/audit-records/{event_id}");
    let checkout: Option<CheckoutRecords> = readable(call(checkout.get(&path)).await);
    let inventory: Option<InventoryRecords> = match call(inventory.get(&path)).await {
        Err(CallError::Refused { problem, .. }) if problem.status == StatusCode::NOT_FOUND => {
            return Err(problem);
        }
        result => readable(result),
    };
    // The holds as well: a hold without a purchase may have been paid, too. The ids are the same.
    let purchases =
        checkout.iter().flat_map(|records| &records.purchases).map(|purchase| purchase.id.payment());
    let holds = inventory.iter().flat_map(|records| &records.holds);
    let holds = holds.filter_map(|hold| PaymentId::parse(hold.id.as_str()).ok());
    let ids: Vec<PaymentId> = purchases.chain(holds).collect::<BTreeSet<_>>().into_iter().collect();
    let (billing, gateway) = tokio::join!(
        in_parts(&ids, |payment_ids| billing.post("/v1/audit-records").json(&PaymentIds { payment_ids })),
        in_parts(&ids, |references| gateway.post("/v1/ledger/lookup").json(&LedgerLookup { references })),
    );
    let billing = billing.map(|parts: Vec<BillingRecords>| BillingRecords {
        payments: parts.into_iter().flat_map(|part| part.payments).collect(),
    });
    let gateway = gateway.map(|parts: Vec<Ledger>| Ledger {
        totals: parts.into_iter().flat_map(|part| part.totals).collect(),
    });
    Ok(Records { inventory, checkout, billing, gateway })
}

/// Looks all ids up. Makes one call even without ids, to find out whether the service can be read.
async fn in_parts<'p, T: DeserializeOwned>(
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
