//! Events: describes the public routes of inventory, and passes their requests on.

use axum::extract::{Request, State};
use axum::response::Response;
use service_kit::{Problem, extract};
use ticketing_types::EventId;
use ticketing_types::inventory::{CreateEvent, EventList, EventView, StrategyList};

use super::ignored::Parsed;
use crate::state::AppState;
use crate::{example, upstream};

/// List events in pages, the newest first.
///
/// If there are more, the answer has `next`. Send it as `after`, with the same `prefix`.
///
/// Pages neither skip nor repeat an event, also while others are created. An `after` that names no event
/// gets 400.
#[utoipa::path(
    get, path = "/v1/events", tag = "events", operation_id = "list_events",
    params(
        (
            "limit" = Option<u32>,
            Query,
            minimum = 1,
            maximum = 500,
            example = 100,
            description = "At most this many (default: 100)"
        ),
        ("after" = Option<String>, Query, nullable = false, pattern = r"^([a-z0-9-]{1,64})?$", example = "",
         description = "Begins behind this event: `next` of the page before. Empty for the first page"),
        ("prefix" = Option<String>, Query, nullable = false, pattern = r"^([a-z0-9-]{1,64})?$", example = "",
         description = "Only events whose id begins like this"),
    ),
    responses(
        (status = 200, body = EventList, description = "One page of events"),
        (status = 400, description = "`invalid-request`: also if no event has the id in `after`"),
    )
)]
pub(super) async fn list(State(state): State<AppState>, request: Request) -> Result<Response, Problem> {
    state.inventory().forward(request).await
}

/// Create an event.
///
/// The other examples use the event of this one.
#[utoipa::path(
    post, path = "/v1/events", tag = "events", operation_id = "create_event",
    request_body(content = CreateEvent, example = json!(example::gala())),
    responses(
        (
            status = 201,
            body = EventView,
            description = "Created",
            headers(("Location" = String, description = "The path of the new event"))
        ),
        (status = 200, body = EventView, description = "Created by the same request before"),
        (status = 409, description = "`event-exists`: another event has this id"),
    )
)]
pub(super) async fn create(State(state): State<AppState>, request: Request) -> Result<Response, Problem> {
    let request = upstream::copy(request).await?;
    // Not repeatable: without an id, a copy of the request would create a second event.
    let response = state.inventory().send(&request, false).await?;
    Ok(match extract::parse::<Parsed<CreateEvent>>(&request.body) {
        Ok(Parsed(_, ignored)) => ignored.attach_to(response),
        // Inventory has explained the error.
        Err(_) => response,
    })
}

/// Show an event with its stock.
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

/// List the strategies for which the shop has the server or the database.
#[utoipa::path(
    get, path = "/v1/strategies", tag = "page", operation_id = "list_strategies",
    responses((status = 200, body = StrategyList, description = "The strategies"))
)]
pub(super) async fn strategies(State(state): State<AppState>, request: Request) -> Result<Response, Problem> {
    state.inventory().forward(request).await
}
