//! `GET /v1/audit/{event_id}`: reads the records of all services; `domain/audit` judges them.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use chrono::Utc;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use service_kit::peer::{Call, CallError};
use service_kit::{ApiPath, ApiQuery, Problem};
use ticketing_types::audit::{AuditReport, Verdict};
use ticketing_types::billing::{BillingRecords, PaymentIds};
use ticketing_types::checkout::CheckoutRecords;
use ticketing_types::gateway::{Ledger, LedgerLookup};
use ticketing_types::id::shorten_uuids;
use ticketing_types::inventory::InventoryRecords;
use ticketing_types::{EventId, PaymentId};
use tokio::time::{Instant, sleep_until};
use utoipa::IntoParams;

use crate::domain::audit::{Records, judge};
use crate::domain::wait::Wait;
use crate::state::AppState;

/// Ids in one lookup.
const REFERENCES_MAX: usize = 1000;
/// How long to retry a call.
const RETRY_FOR: Duration = Duration::from_secs(3);
/// How long an audit waits for other audits.
const TURN_WITHIN: Duration = Duration::from_secs(10);
/// The pause between two readings of an audit that waits. It doubles up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct AuditQuery {
    /// Waits this long, at most `2m`, until nothing is `unknown`. The money of a sale is captured after its answer.
    #[param(example = "5s")]
    wait: Option<Wait>,
}

/// Audit an event: read the records of every service and the card processor's ledger, and judge each promise.
#[utoipa::path(
    get, path = "/v1/audit/{event_id}", tag = "audit", operation_id = "audit_event",
    params(("event_id" = EventId, Path, example = "example-gala"), AuditQuery),
    responses(
        (status = 200, body = AuditReport, description = "The verdict; what is in progress or could not be read is `unknown`"),
        (status = 404, description = "`event-not-found`: inventory knows no such event"),
        (status = 503, description = "`too-many-audits`"),
    )
)]
pub(super) async fn show(
    State(state): State<AppState>,
    ApiPath(event_id): ApiPath<EventId>,
    ApiQuery(AuditQuery { wait }): ApiQuery<AuditQuery>,
) -> Result<Json<AuditReport>, Problem> {
    let deadline = Instant::now() + wait.unwrap_or_default().0;
    let mut pause = PAUSE_MIN;
    loop {
        let report = audit(&state, &event_id).await?;
        // A verdict `fail` is not enough: its numbers may still grow.
        let is_complete = report.purchases.pending == 0
            && report.invariants.values().all(|invariant| invariant.verdict != Verdict::Unknown);
        if is_complete || Instant::now() >= deadline || state.shutdown.is_cancelled() {
            return Ok(Json(report));
        }
        sleep_until(deadline.min(Instant::now() + pause)).await;
        pause = PAUSE_MAX.min(2 * pause);
    }
}

/// Reads and judges once. The turn ends with this function, so a client that waits does not block other audits.
async fn audit(state: &AppState, event_id: &EventId) -> Result<AuditReport, Problem> {
    let turn = tokio::time::timeout(TURN_WITHIN, state.audits.acquire()).await;
    let _turn = turn.map_err(|_| {
        Problem::busy("too-many-audits", Duration::from_secs(5)).detail("other audits are running")
    })?;
    let records = read(state, event_id).await?;
    let mut report = judge(event_id, &records, Utc::now());
    for invariant in report.invariants.values_mut() {
        // Everyone may read this, and the id of a purchase is enough to cancel it.
        invariant.detail = shorten_uuids(&invariant.detail);
    }
    Ok(report)
}

/// Reads the purchases first. So whatever a finished purchase has caused is in the records that are read later.
async fn read(state: &AppState, event_id: &EventId) -> Result<Records, Problem> {
    let [checkout, inventory, billing, gateway] = state.services.each_ref().map(|service| &service.peer);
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
