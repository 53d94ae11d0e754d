//! The public event routes: documents them for OpenAPI, and proxies their requests to inventory.
//!
//! An event is something that the shop sells tickets for, such as a concert.

use axum::Router;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::MethodRouter;
use service_core::problem::Problem;
use service_kit::extract;
use ticketing_types::inventory::{CreateEvent, EventList, EventView, StrategyList};
use ticketing_types::{EventId, ProblemKind, examples};

use super::ignored::Parsed;
use crate::state::AppState;
use crate::{example, upstream};

/// List events, newest first.
///
/// If there are more pages, the response has a `next` cursor. Pass it as `after`, with the same `prefix`.
///
/// Pagination never skips or repeats an event, even while new ones are created.
#[utoipa::path(
    get, path = "/v1/events", tag = "events", operation_id = "list_events",
    params(
        (
            "limit" = Option<u32>,
            Query,
            minimum = 1,
            maximum = 500,
            example = 100,
            description = "The page size (default: 100)"
        ),
        ("after" = Option<String>, Query, nullable = false, pattern = r"^([a-z0-9-]{1,64})?$", example = "",
         description = "The previous page's `next` cursor; empty for the first page"),
        ("prefix" = Option<String>, Query, nullable = false, pattern = r"^([a-z0-9-]{1,64})?$", example = "",
         description = "Filter by id prefix"),
    ),
    responses(
        (status = 200, body = EventList, description = "One page of events"),
        (status = 400, description = "`invalid-request`: for example, the cursor is not an event's id"),
    )
)]
pub(super) async fn list(State(state): State<AppState>, request: Request) -> Result<Response, Problem> {
    state.inventory().forward(request).await
}

/// Create an event.
///
/// Events cannot be changed or deleted. The other examples use the event that this one creates.
#[utoipa::path(
    post, path = "/v1/events", tag = "events", operation_id = "create_event",
    request_body(content = CreateEvent, example = json!(example::gala())),
    responses(
        (
            status = 201,
            body = EventView,
            description = "Created",
            headers(("Location" = String, description = "The path of the new event")),
            example = json!(examples::event(0))
        ),
        (status = 200, body = EventView, description = "An identical event already exists"),
        (status = 409, description = "`event-exists`: another event has this id"),
    )
)]
pub(super) async fn create(State(state): State<AppState>, request: Request) -> Result<Response, Problem> {
    let request = upstream::to_outgoing(request).await?;
    // Not idempotent: without an id, a retry would create a second event.
    let response = state.inventory().send_at_most_once(&request).await?;

    // The body is parsed here only to report its unknown fields in the header `Ignored-Input`.
    match extract::parse::<Parsed<CreateEvent>>(&request.body) {
        Ok(Parsed { ignored, .. }) => Ok(ignored.attach_to(response)),
        // Inventory's response already explains the error.
        Err(_) => Ok(response),
    }
}

/// Get an event and its stock.
#[utoipa::path(
    get, path = "/v1/events/{id}", tag = "events", operation_id = "show_event",
    params(("id" = EventId, Path, example = "example-gala")),
    responses(
        (status = 200, body = EventView, description = "The event"),
        (status = 404, description = "`event-not-found`"),
    )
)]
pub(super) async fn show(State(state): State<AppState>, request: Request) -> Result<Response, Problem> {
    state.inventory().forward(request).await
}

/// Handles attempts to change or delete an event. It needs no token, because a token would not help.
pub(super) fn other_methods() -> Router {
    Router::new().route("/v1/events/{id}", MethodRouter::new().fallback(method_not_allowed))
}

async fn method_not_allowed(request: Request) -> Problem {
    ProblemKind::MethodNotAllowed.problem().detail(format!(
        "{} is not allowed here, and events cannot be changed or deleted. Create a new event with \
         POST /v1/events and another id",
        request.method()
    ))
}

/// List the available strategies.
#[utoipa::path(
    get, path = "/v1/strategies", tag = "page", operation_id = "list_strategies",
    responses((status = 200, body = StrategyList, description = "The strategies"))
)]
pub(super) async fn strategies(State(state): State<AppState>, request: Request) -> Result<Response, Problem> {
    state.inventory().forward(request).await
}
