//! The handlers that create, list and show events (such as concerts), and that supply their audit records.

use axum::Json;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use serde::Deserialize;
use service_core::problem::Problem;
use service_kit::extract::{ApiJson, ApiPath, ApiQuery};
use ticketing_types::EventId;
use ticketing_types::audit::StoredIds;
use ticketing_types::inventory::{CreateEvent, EventList, EventView, InventoryRecords};
use utoipa::IntoParams;

use super::AppState;
use crate::domain::error::InventoryError;
use crate::store;

const PAGE_SIZE_DEFAULT: u32 = 100;
const PAGE_SIZE_MAX: u32 = 500;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ListQuery {
    /// The page size, 1 to 500 (default: 100).
    #[param(minimum = 1, maximum = 500)]
    limit: Option<u32>,
    /// The previous page's `next` cursor. Empty for the first page.
    #[serde(default, deserialize_with = "id_unless_empty")]
    after: Option<EventId>,
    /// Filter by id prefix.
    #[serde(default, deserialize_with = "id_unless_empty")]
    prefix: Option<EventId>,
}

/// Treats an empty parameter as absent, because Postman sends every documented parameter, filled in or not.
fn id_unless_empty<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<EventId>, D::Error> {
    let text = String::deserialize(deserializer)?;
    if text.is_empty() {
        return Ok(None);
    }
    EventId::parse(text).map(Some).map_err(serde::de::Error::custom)
}

/// Create an event.
#[utoipa::path(
    post, path = "/v1/events", tag = "inventory", request_body = CreateEvent,
    responses(
        (
            status = 201,
            body = EventView,
            description = "Created",
            headers(("Location" = String, description = "The path of the new event")),
            example = json!(ticketing_types::examples::event(0))
        ),
        (status = 200, body = EventView, description = "An identical event already exists"),
        (status = 400, description = "`invalid-request`"),
        (status = 409, description = "`event-exists`: another event has this id"),
    )
)]
pub(super) async fn create(
    State(state): State<AppState>,
    ApiJson(request): ApiJson<CreateEvent>,
) -> Result<Response, Problem> {
    let store = &state.inventory.store;
    let is_new = store.insert_event(&request, store::now()).await.map_err(InventoryError::from)?;

    // The insert may have taken effect, so a failed read must not report that nothing was done.
    let event = store
        .event(&request.id)
        .await
        .map_err(|error| service_db::problem_after_effect(&error))?
        .ok_or(InventoryError::EventExists)?;

    if is_new {
        let location = [(header::LOCATION, format!("/v1/events/{}", event.id))];
        return Ok((StatusCode::CREATED, location, Json(event)).into_response());
    }
    if !matches_request(&event, &request) {
        return Err(InventoryError::EventExists.into());
    }
    Ok(Json(event).into_response())
}

/// Whether a stored event has exactly the requested settings, so that the request counts as a retry.
fn matches_request(event: &EventView, request: &CreateEvent) -> bool {
    event.name == request.name.as_str()
        && event.capacity == i64::from(request.capacity.get())
        && event.price == request.price
        && event.resell_cancelled == request.resell_cancelled
        && event.max_per_buyer == request.max_per_buyer.map(|limit| i64::from(limit.get()))
}

/// List events, newest first.
#[utoipa::path(
    get, path = "/v1/events", tag = "inventory", params(ListQuery),
    responses(
        (status = 200, body = EventList, description = "The newest events"),
        (status = 400, description = "`invalid-request`"),
    )
)]
pub(super) async fn list(
    State(state): State<AppState>,
    ApiQuery(query): ApiQuery<ListQuery>,
) -> Result<Json<EventList>, Problem> {
    let limit = query.limit.unwrap_or(PAGE_SIZE_DEFAULT);
    if !(1..=PAGE_SIZE_MAX).contains(&limit) {
        return Err(Problem::invalid(
            "/limit",
            format!("limit must be a whole number from 1 to {PAGE_SIZE_MAX}"),
        ));
    }

    let store = &state.inventory.store;
    let after = query.after.as_ref();
    if let Some(id) = after
        && store.stock_row(id).await.map_err(InventoryError::from)?.is_none()
    {
        return Err(Problem::invalid(
            "/after",
            format!("there is no event {id}; use `next` from the previous page"),
        ));
    }

    // Fetch one extra event to learn whether there is a next page.
    let prefix = query.prefix.as_ref().map_or_default(EventId::as_str);
    let mut events = store.events(prefix, after, limit + 1).await.map_err(InventoryError::from)?;
    let has_more = events.len() > limit as usize;
    events.truncate(limit as usize);
    let next = if has_more { events.last().map(|event| event.id.clone()) } else { None };
    Ok(Json(EventList { events, next }))
}

/// Get an event and its stock.
#[utoipa::path(
    get, path = "/v1/events/{id}", tag = "inventory", params(("id" = EventId, Path)),
    responses(
        (status = 200, body = EventView, description = "The event"),
        (status = 404, description = "`event-not-found`"),
    )
)]
pub(super) async fn show(
    State(state): State<AppState>,
    ApiPath(id): ApiPath<EventId>,
) -> Result<Json<EventView>, Problem> {
    let event = state.inventory.store.event(&id).await.map_err(InventoryError::from)?;
    Ok(Json(event.ok_or(InventoryError::EventNotFound(id))?))
}

/// Get an event's records for the audit.
#[utoipa::path(
    get, path = "/v1/audit-records/{id}", tag = "audit", params(("id" = EventId, Path)),
    responses(
        (status = 200, body = InventoryRecords, description = "The event, its holds and its fencing tokens"),
        (status = 404, description = "`event-not-found`"),
    )
)]
pub(super) async fn records(
    State(state): State<AppState>,
    ApiPath(id): ApiPath<EventId>,
) -> Result<Json<InventoryRecords>, Problem> {
    let records = state.inventory.store.records(&id).await.map_err(InventoryError::from)?;
    Ok(Json(records.ok_or(InventoryError::EventNotFound(id))?))
}

/// List all event ids for the whole-shop audit.
#[utoipa::path(get, path = "/v1/audit-ids", tag = "audit", responses((status = 200, body = StoredIds)))]
pub(super) async fn audit_ids(State(state): State<AppState>) -> Result<Json<StoredIds>, Problem> {
    let ids = state.inventory.store.stored_ids().await.map_err(InventoryError::from)?;
    Ok(Json(ids))
}
