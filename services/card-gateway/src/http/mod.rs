//! The payment gateway's HTTP routes: five that move money, and four that read the ledger.
//!
//! Authorize, capture, void and refund differ only in their [`Call`], and share [`execute`]. `error.rs` turns
//! rejections into responses. A *reference* is the merchant's payment id.

mod counts;
#[cfg(test)]
mod documented;
mod error;

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use service_core::faults::Faults;
use service_core::problem::Problem;
use service_kit::extract::{ApiJson, ApiPath};
use service_kit::tasks::Tasks;
use ticketing_types::audit::StoredIds;
use ticketing_types::gateway::{
    Authorize, Capture, Captures, EntryKind, Ledger as LedgerView, LedgerEntry, LedgerLookup, Refund, Void,
};
use ticketing_types::header::IDEMPOTENT_REPLAYED;
use ticketing_types::{CallContext, PaymentId};
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use self::error::{database_error, declined};
use crate::domain::card::ResponseMode;
use crate::domain::ledger::Ledger;
use crate::domain::rules::Call;

/// The fault injection hooks, before and after the ledger executes a call.
pub(crate) const FAULT_POINTS: [&str; 2] = [BEFORE_CHARGE, AFTER_CHARGE];
const BEFORE_CHARGE: &str = "gateway.before-charge";
const AFTER_CHARGE: &str = "gateway.after-charge";

const KEY_LEN_MAX: usize = 255;
const BATCH_CAPTURES_MAX: usize = 1000;
const LOOKUP_REFERENCES_MAX: usize = 1000;

/// What the handlers share.
#[derive(Debug, Clone)]
pub(crate) struct AppState {
    pub(crate) ledger: Ledger,
    /// Finishes each ledger write, so that a charge is logged even if its caller disconnects.
    pub(crate) tasks: Tasks,
    pub(crate) faults: Faults,
    pub(crate) slow_card_delay: Duration,
}

#[derive(OpenApi)]
#[openapi(info(
    title = "card-gateway",
    description = "A simulated payment gateway. It deduplicates requests by idempotency key only."
))]
struct ApiDoc;

/// Returns the routes with their OpenAPI description.
pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::with_openapi(ApiDoc::openapi())
        .routes(routes!(authorize))
        .routes(routes!(capture))
        .routes(routes!(capture_many))
        .routes(routes!(void))
        .routes(routes!(refund))
        .routes(routes!(lookup))
        .routes(routes!(audit_ids))
        .routes(routes!(counts::repeated))
        .routes(routes!(lines))
}

/// Authorize an amount on a card.
#[utoipa::path(
    post, path = "/v1/authorizations", tag = "gateway", request_body = Authorize,
    responses(
        (status = 201, body = LedgerEntry, description = "Authorized"),
        (status = 200, body = LedgerEntry, description = "A replay: the original entry for this key"),
        (status = 402, description = "`card-declined`"),
        (status = 409, description = "`reference-closed`: the reference was voided"),
        (status = 422, description = "`key-reused`: this key was used with a different body"),
        (
            status = 503,
            description = "`processor-unavailable`, `database-busy`: nothing was charged; `outcome-unknown`: \
                retry with the same key"
        ),
    )
)]
async fn authorize(
    State(state): State<AppState>,
    context: CallContext,
    ApiJson(call): ApiJson<Authorize>,
) -> Result<Response, Problem> {
    execute(&state, &context, Call::Authorize(call)).await
}

/// Capture an authorization.
///
/// A request with a new idempotency key charges the card again.
#[utoipa::path(
    post, path = "/v1/captures", tag = "gateway", request_body = Capture,
    responses(
        (status = 201, body = LedgerEntry, description = "Captured"),
        (status = 200, body = LedgerEntry, description = "A replay: the original entry for this key"),
        (status = 404, description = "`authorization-not-found`"),
        (status = 409, description = "`authorization-voided`"),
        (status = 422, description = "`key-reused`, `currency-mismatch`, `exceeds-authorization`"),
        (
            status = 503,
            description = "`database-busy`: nothing was done; `outcome-unknown`: retry with the same key"
        ),
    )
)]
async fn capture(
    State(state): State<AppState>,
    context: CallContext,
    ApiJson(call): ApiJson<Capture>,
) -> Result<Response, Problem> {
    execute(&state, &context, Call::Capture(call)).await
}

/// Capture a batch of authorizations.
///
/// The response omits failed captures. To learn why one failed, send it individually.
#[utoipa::path(
    post, path = "/v1/captures/many", tag = "gateway", request_body = Captures,
    responses(
        (status = 200, body = Vec<LedgerEntry>),
        (status = 400, description = "`invalid-request`: more than 1,000 captures"),
    )
)]
async fn capture_many(
    State(state): State<AppState>,
    context: CallContext,
    ApiJson(Captures { captures: calls }): ApiJson<Captures>,
) -> Result<Json<Vec<LedgerEntry>>, Problem> {
    if calls.len() > BATCH_CAPTURES_MAX {
        return Err(Problem::invalid("/captures", "up to 1000 captures can be requested at once"));
    }
    for call in &calls {
        validate_idempotency_key(&call.key)?;
    }

    // An injected fault can be scoped to one reference, so pass all of them to the fault points.
    let references: Vec<_> = calls.iter().map(|call| call.reference.clone()).collect();
    let scopes = || references.iter().map(|id| id.as_str());
    state.faults.hit_all(BEFORE_CHARGE, &context, scopes()).await?;
    let ledger = state.ledger.clone();
    let captured = state.tasks.finish(async move { ledger.capture_many(calls).await });
    let entries = captured.await.map_err(database_error)?;
    state.faults.hit_all(AFTER_CHARGE, &context, scopes()).await?;
    Ok(Json(entries.into_iter().map(LedgerEntry::from).collect()))
}

/// Void an authorization.
///
/// Without `authorization_id`, this voids all of the reference's authorizations and closes the reference.
#[utoipa::path(
    post, path = "/v1/voids", tag = "gateway", request_body = Void,
    responses(
        (status = 201, body = LedgerEntry, description = "Voided"),
        (status = 200, body = LedgerEntry, description = "A replay: the original entry for this key"),
        (status = 404, description = "`authorization-not-found`"),
        (status = 409, description = "`already-captured`: refund it instead"),
        (status = 422, description = "`key-reused`"),
        (
            status = 503,
            description = "`database-busy`: nothing was done; `outcome-unknown`: retry with the same key"
        ),
    )
)]
async fn void(
    State(state): State<AppState>,
    context: CallContext,
    ApiJson(call): ApiJson<Void>,
) -> Result<Response, Problem> {
    execute(&state, &context, Call::Void(call)).await
}

/// Refund a captured amount.
#[utoipa::path(
    post, path = "/v1/refunds", tag = "gateway", request_body = Refund,
    responses(
        (status = 201, body = LedgerEntry, description = "Refunded"),
        (status = 200, body = LedgerEntry, description = "A replay: the original entry for this key"),
        (status = 422, description = "`key-reused`, `currency-mismatch`, `over-refund` with `refundable`"),
        (
            status = 503,
            description = "`database-busy`: nothing was done; `outcome-unknown`: retry with the same key"
        ),
    )
)]
async fn refund(
    State(state): State<AppState>,
    context: CallContext,
    ApiJson(call): ApiJson<Refund>,
) -> Result<Response, Problem> {
    execute(&state, &context, Call::Refund(call)).await
}

/// Executes a call, and responds as its test card specifies: immediately, late or never.
async fn execute(state: &AppState, context: &CallContext, call: Call) -> Result<Response, Problem> {
    validate_idempotency_key(call.key())?;

    let reference = call.reference().clone();
    let reference = reference.as_str();
    state.faults.at(BEFORE_CHARGE, context).scope(reference).hit().await?;
    let ledger = state.ledger.clone();
    let executed = state.tasks.finish(async move { ledger.execute(&call).await }).await?;
    // The entry is committed. If the response is lost now, the merchant does not know the outcome.
    state.faults.at(AFTER_CHARGE, context).scope(reference).hit().await?;

    match executed.response_mode {
        ResponseMode::Immediate => {}
        ResponseMode::Late => tokio::time::sleep(state.slow_card_delay).await,
        ResponseMode::Lost => context.fault.drop_reply(),
    }

    if executed.entry.kind == EntryKind::Decline {
        return Err(declined());
    }
    let entry = Json(LedgerEntry::from(executed.entry));
    if executed.replayed {
        Ok(([(IDEMPOTENT_REPLAYED, "true")], entry).into_response())
    } else {
        Ok((StatusCode::CREATED, entry).into_response())
    }
}

fn validate_idempotency_key(key: &str) -> Result<(), Problem> {
    let has_valid_length = (1..=KEY_LEN_MAX).contains(&key.len());
    if has_valid_length && key.bytes().all(|byte| byte.is_ascii_graphic()) {
        Ok(())
    } else {
        Err(Problem::invalid("/key", "a key must be 1 to 255 visible ASCII characters"))
    }
}

/// Look up ledger totals and entries by reference.
#[utoipa::path(
    post, path = "/v1/ledger/lookup", tag = "gateway", request_body = LedgerLookup,
    responses(
        (status = 200, body = LedgerView),
        (status = 400, description = "`invalid-request`: more than 1,000 references"),
    )
)]
async fn lookup(
    State(state): State<AppState>,
    ApiJson(lookup): ApiJson<LedgerLookup>,
) -> Result<Json<LedgerView>, Problem> {
    if lookup.references.len() > LOOKUP_REFERENCES_MAX {
        return Err(Problem::invalid("/references", "up to 1000 references can be looked up at once"));
    }
    state.ledger.store.lookup(&lookup.references).await.map(Json).map_err(database_error)
}

/// List all references for the whole-shop audit.
#[utoipa::path(get, path = "/v1/audit-ids", tag = "gateway", responses((status = 200, body = StoredIds)))]
async fn audit_ids(State(state): State<AppState>) -> Result<Json<StoredIds>, Problem> {
    state.ledger.store.stored_ids().await.map(Json).map_err(database_error)
}

/// List a reference's ledger entries, oldest first.
#[utoipa::path(
    get, path = "/v1/ledger/{reference}", tag = "gateway",
    params(("reference" = PaymentId, Path, description = "The payment's id")),
    responses((status = 200, body = Vec<LedgerEntry>))
)]
async fn lines(
    State(state): State<AppState>,
    ApiPath(reference): ApiPath<PaymentId>,
) -> Result<Json<Vec<LedgerEntry>>, Problem> {
    let entries = state.ledger.store.entries(&reference).await.map_err(database_error)?;
    Ok(Json(entries.into_iter().map(LedgerEntry::from).collect()))
}
