//! The routes of holds: place, confirm, cancel and release.
//!
//! Each handler reads its request, calls the domain and writes the answer. `error.rs` turns errors into
//! responses.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use service_kit::{ApiJson, ApiPath, Problem};
use ticketing_types::inventory::{ConfirmedHold, HoldView, PlaceHold};
use ticketing_types::{CallContext, HoldId};
use tracing::Span;

use super::AppState;
use crate::domain::request::HoldRequest;
use crate::domain::retry::Placed;

/// Hold all seats of a cart for a limited time, or none.
#[utoipa::path(
    put, path = "/v1/holds/{id}", tag = "inventory", params((
        "id" = HoldId,
        Path,
        description = "Chosen by the client"
    )), request_body = PlaceHold,
    responses(
        (status = 201, body = HoldView, description = "The seats are held"),
        (status = 200, body = HoldView, description = "Held by the same request before"),
        (status = 400, description = "`invalid-request`, `unknown-strategy`"),
        (
            status = 409,
            description = "`sold-out` with `lines`; `hold-mismatch`, `hold-closed`, `hold-expired`: this id \
                was used before; `stale-fencing-token`: no seats were held"
        ),
        (status = 422, description = "`limit-reached`, `unknown-event`, `mixed-currencies`"),
        (
            status = 503,
            description = "`lock-wait-timeout`, `lock-unavailable`, `strategy-unavailable`, `contended`, \
                `database-busy`: no seats were held, send it again after `Retry-After`; `outcome-unknown`: \
                they may be held, send the same request again"
        ),
    )
)]
pub(super) async fn place(
    State(state): State<AppState>,
    context: CallContext,
    ApiPath(id): ApiPath<HoldId>,
    ApiJson(body): ApiJson<PlaceHold>,
) -> Result<(StatusCode, Json<HoldView>), Problem> {
    body.items.check_size().map_err(|why| Problem::invalid("/items", why.0))?;
    let strategy = context.strategy_or(state.default_strategy);
    let span = Span::current();
    span.record("hold.id", id.as_str());
    span.record("strategy", strategy.name());
    match state.inventory.place_hold(HoldRequest { id, body, strategy, context }).await? {
        Placed::Now(hold) => Ok((StatusCode::CREATED, Json(hold))),
        Placed::Before(hold) => Ok((StatusCode::OK, Json(hold))),
    }
}

/// Turn a hold into tickets.
#[utoipa::path(
    post, path = "/v1/holds/{id}/confirm", tag = "inventory", params((
        "id" = HoldId,
        Path,
        description = "Chosen by the client"
    )),
    responses(
        (status = 200, body = ConfirmedHold, description = "The tickets; a retry gets the same"),
        (status = 404, description = "`hold-not-found`"),
        (status = 409, description = "`hold-expired`, `hold-closed`: there are no tickets"),
        (
            status = 503,
            description = "`database-busy`: nothing was done; `outcome-unknown`: there may be tickets, send \
                it again"
        ),
    )
)]
pub(super) async fn confirm(
    State(state): State<AppState>,
    context: CallContext,
    ApiPath(id): ApiPath<HoldId>,
) -> Result<Json<ConfirmedHold>, Problem> {
    Span::current().record("hold.id", id.as_str());
    Ok(Json(state.inventory.confirm(id, &context).await?))
}

/// Cancel the tickets of a hold.
///
/// They do not count against the buyer's limit, and events with `resell_cancelled` get their seats back.
#[utoipa::path(
    post, path = "/v1/holds/{id}/cancel", tag = "inventory", params((
        "id" = HoldId,
        Path,
        description = "Chosen by the client"
    )),
    responses(
        (status = 204, description = "Cancelled, now or before"),
        (status = 404, description = "`hold-not-found`: there are no tickets"),
        (
            status = 503,
            description = "`database-busy`: nothing was done; `outcome-unknown`: they may be cancelled, send \
                it again"
        ),
    )
)]
pub(super) async fn cancel(
    State(state): State<AppState>,
    ApiPath(id): ApiPath<HoldId>,
) -> Result<StatusCode, Problem> {
    Span::current().record("hold.id", id.as_str());
    state.inventory.cancel_tickets(&id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Release a hold. An id that was never used is closed: it can never be placed.
#[utoipa::path(
    delete, path = "/v1/holds/{id}", tag = "inventory", params((
        "id" = HoldId,
        Path,
        description = "Chosen by the client"
    )),
    responses(
        (status = 204, description = "Released, now or before"),
        (status = 409, description = "`hold-confirmed`: its seats are sold"),
        (
            status = 503,
            description = "`database-busy`: nothing was done; `outcome-unknown`: it may be released, send it \
                again"
        ),
    )
)]
pub(super) async fn release(
    State(state): State<AppState>,
    context: CallContext,
    ApiPath(id): ApiPath<HoldId>,
) -> Result<StatusCode, Problem> {
    Span::current().record("hold.id", id.as_str());
    state.inventory.release(&id, context.strategy_or(state.default_strategy)).await?;
    Ok(StatusCode::NO_CONTENT)
}
