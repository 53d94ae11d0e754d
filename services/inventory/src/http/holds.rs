//! The hold handlers: place, confirm, cancel and release.
//!
//! A *hold* reserves seats while the buyer pays. `error.rs` turns the errors into responses.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use service_core::problem::Problem;
use service_kit::extract::{ApiJson, ApiPath};
use ticketing_types::inventory::{ConfirmedHold, HoldView, PlaceHold};
use ticketing_types::{CallContext, HoldId};
use tracing::Span;

use super::AppState;
use crate::domain::place_hold::Placed;
use crate::domain::request::HoldRequest;

/// Place a hold.
///
/// Temporarily reserves all of a cart's seats, or none.
#[utoipa::path(
    put, path = "/v1/holds/{id}", tag = "inventory",
    params(("id" = HoldId, Path, description = "Chosen by the client")),
    request_body = PlaceHold,
    responses(
        (status = 201, body = HoldView, description = "The seats are held"),
        (status = 200, body = HoldView, description = "An identical hold already exists"),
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
                `database-busy`: no seats were held, so retry after `Retry-After`; `outcome-unknown`: \
                seats may be held, so retry with the same id"
        ),
    )
)]
pub(super) async fn place(
    State(state): State<AppState>,
    context: CallContext,
    ApiPath(id): ApiPath<HoldId>,
    ApiJson(body): ApiJson<PlaceHold>,
) -> Result<(StatusCode, Json<HoldView>), Problem> {
    body.items.check_size().map_err(|error| Problem::invalid("/items", error.0))?;

    let strategy = context.strategy_or(state.default_strategy);
    let span = Span::current();
    span.record("hold.id", id.as_str());
    span.record("strategy", strategy.name());

    let request = HoldRequest { id, body, strategy, context, fencing_token: Default::default() };
    match state.inventory.place_hold(request).await? {
        Placed::Now(hold) => Ok((StatusCode::CREATED, Json(hold))),
        Placed::Before(hold) => Ok((StatusCode::OK, Json(hold))),
    }
}

/// Confirm a hold and issue its tickets.
#[utoipa::path(
    post, path = "/v1/holds/{id}/confirm", tag = "inventory",
    params(("id" = HoldId, Path, description = "Chosen by the client")),
    responses(
        (status = 200, body = ConfirmedHold, description = "The tickets; a retry returns the same ones"),
        (status = 404, description = "`hold-not-found`"),
        (status = 409, description = "`hold-expired`, `hold-closed`: there are no tickets"),
        (
            status = 503,
            description = "`database-busy`: nothing was done; `outcome-unknown`: retry to learn the outcome"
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

/// Cancel a hold's tickets.
///
/// They no longer count against the buyer's limit. With `resell_cancelled`, their seats go back on sale.
#[utoipa::path(
    post, path = "/v1/holds/{id}/cancel", tag = "inventory",
    params(("id" = HoldId, Path, description = "Chosen by the client")),
    responses(
        (status = 204, description = "Cancelled, by this request or an earlier one"),
        (status = 404, description = "`hold-not-found`: there are no tickets"),
        (
            status = 503,
            description = "`database-busy`: nothing was done; `outcome-unknown`: retry to learn the outcome"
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

/// Release a hold.
///
/// Releasing an unknown id prevents it from being placed later.
#[utoipa::path(
    delete, path = "/v1/holds/{id}", tag = "inventory",
    params(("id" = HoldId, Path, description = "Chosen by the client")),
    responses(
        (status = 204, description = "Released, by this request or an earlier one"),
        (status = 409, description = "`hold-confirmed`: its seats are sold"),
        (
            status = 503,
            description = "`database-busy`: nothing was done; `outcome-unknown`: retry to learn the outcome"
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
