//! The routes of the audit, which checks invariants such as "no more seats are sold than exist".
//!
//! `records.rs` reads the services' records, and `domain/audit` checks them.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use serde::Deserialize;
use service_core::problem::Problem;
use service_kit::extract::{ApiPath, ApiQuery};
use ticketing_types::audit::{AuditReport, ShopReport, Verdict};
use ticketing_types::id::shorten_uuids;
use ticketing_types::{EventId, ProblemKind};
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, sleep_until};
use utoipa::IntoParams;

use crate::domain::audit::{Statements, is_complete};
use crate::domain::wait::Wait;
use crate::records::{self, Search};
use crate::state::AppState;

const PERMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The initial backoff between attempts under `?wait=`. It doubles up to [`BACKOFF_MAX`].
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct AuditQuery {
    /// How long to wait until no verdict is `unknown`, at most `2m`. Use it right after a sale, because
    /// payments are captured after the response.
    #[param(example = "5s")]
    wait: Option<Wait>,
}

/// Audit an event.
///
/// Compares every service's records with the payment gateway's ledger, and checks each invariant in
/// `docs/reference/api.md`.
///
/// The services are read in sequence, each with a 25-second request timeout, so a purchase that changes
/// meanwhile counts as pending. The event may have up to 500,000 purchases.
#[utoipa::path(
    get, path = "/v1/audit/{event_id}", tag = "audit", operation_id = "audit_event",
    params(("event_id" = EventId, Path, example = "example-gala"), AuditQuery),
    responses(
        (
            status = 200,
            body = AuditReport,
            description = "The report. A verdict is `unknown` if purchases are pending or records could \
                not be read"
        ),
        (status = 404, description = "`event-not-found`"),
        (status = 422, description = "`audit-too-large`"),
        (status = 503, description = "`too-many-audits`"),
    )
)]
pub(super) async fn show(
    State(state): State<AppState>,
    ApiPath(event_id): ApiPath<EventId>,
    ApiQuery(AuditQuery { wait }): ApiQuery<AuditQuery>,
) -> Result<Json<AuditReport>, Problem> {
    poll_until_final(&state, wait, || audit_event(&state, &event_id), is_complete).await.map(Json)
}

/// Audit the whole shop.
///
/// Audits every event, and finds orphaned records, such as a payment without a purchase.
///
/// After 5 minutes, the remaining events are skipped and count as `unknown`. The audit fails if an experiment
/// has oversold an event, or if a payment was made directly on billing's port.
#[utoipa::path(
    get, path = "/v1/audit", tag = "audit", operation_id = "audit_shop", params(AuditQuery),
    responses(
        (
            status = 200,
            body = ShopReport,
            description = "The report. A verdict is `unknown` if purchases are pending or records could \
                not be read"
        ),
        (status = 503, description = "`too-many-audits`"),
    )
)]
pub(super) async fn show_shop(
    State(state): State<AppState>,
    ApiQuery(AuditQuery { wait }): ApiQuery<AuditQuery>,
) -> Result<Json<ShopReport>, Problem> {
    let has_no_unknown_verdict = |report: &ShopReport| {
        report.invariants.values().all(|invariant| invariant.verdict != Verdict::Unknown)
    };
    poll_until_final(&state, wait, || audit_shop(&state), has_no_unknown_verdict).await.map(Json)
}

/// List the card statements of an event's buyers.
///
/// Shows each buyer's charges and refunds, according to the payment gateway's ledger.
#[utoipa::path(
    get, path = "/v1/audit/{event_id}/statements", tag = "audit", operation_id = "list_statements",
    params(("event_id" = EventId, Path, example = "example-gala")),
    responses(
        (status = 200, body = Statements, description = "The 100 earliest buyers whose card was charged"),
        (status = 404, description = "`event-not-found`"),
        (status = 422, description = "`audit-too-large`"),
        (status = 500, description = "`records-damaged`"),
        (status = 503, description = "`too-many-audits`, `instances-unavailable`"),
    )
)]
pub(super) async fn statements(
    State(state): State<AppState>,
    ApiPath(event_id): ApiPath<EventId>,
) -> Result<Json<Statements>, Problem> {
    let _permit = acquire_permit(&state).await?;
    crate::statements::read(&state.services, &event_id).await.map(Json)
}

/// Repeats an audit until its report is final, `wait` has elapsed, or the box office shuts down.
async fn poll_until_final<R, F: Future<Output = Result<R, Problem>>>(
    state: &AppState,
    wait: Option<Wait>,
    audit: impl Fn() -> F,
    is_final: impl Fn(&R) -> bool,
) -> Result<R, Problem> {
    let Wait(wait) = wait.unwrap_or_default();
    let deadline = Instant::now() + wait;
    let mut backoff = BACKOFF_MIN;
    loop {
        let report = audit().await?;
        if is_final(&report) || Instant::now() >= deadline || state.shutdown.is_cancelled() {
            return Ok(report);
        }
        sleep_until(deadline.min(Instant::now() + backoff)).await;
        backoff = BACKOFF_MAX.min(2 * backoff);
    }
}

/// Audits an event once. The permit is released on return, so a polling client does not block other audits.
async fn audit_event(state: &AppState, event_id: &EventId) -> Result<AuditReport, Problem> {
    let _permit = acquire_permit(state).await?;
    let (mut report, _) = records::audit(&state.services, event_id, Search::AllCarts).await?;
    for invariant in report.invariants.values_mut() {
        // This report is public, and a purchase's id is enough to cancel it.
        invariant.detail = shorten_uuids(&invariant.detail);
    }
    Ok(report)
}

/// Like [`audit_event`], for the whole shop.
async fn audit_shop(state: &AppState) -> Result<ShopReport, Problem> {
    let _permit = acquire_permit(state).await?;
    let mut report = records::audit_shop(&state.services).await;
    let details = report.invariants.values_mut().map(|invariant| &mut invariant.detail);
    for sentence in details.chain(&mut report.stray_records) {
        *sentence = shorten_uuids(sentence);
    }
    Ok(report)
}

/// Waits until the limit on concurrent audits allows another one. Fails after [`PERMIT_TIMEOUT`].
async fn acquire_permit(state: &AppState) -> Result<SemaphorePermit<'_>, Problem> {
    match tokio::time::timeout(PERMIT_TIMEOUT, state.audit_permits.acquire()).await {
        Ok(Ok(permit)) => Ok(permit),
        _ => Err(ProblemKind::TooManyAudits
            .problem()
            .retry_after(Duration::from_secs(5))
            .detail("too many audits are running; retry later")),
    }
}
