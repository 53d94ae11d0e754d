//! Handlers that supply the audit, which the front door (the shop's edge service) runs.

use axum::Json;
use axum::extract::State;
use service_kit::{ApiPath, ApiQuery, Problem};
use ticketing_types::EventId;
use ticketing_types::audit::StoredIds;
use ticketing_types::checkout::CheckoutRecords;

use crate::domain::Checkout;
use crate::domain::error::CheckoutError;
use crate::store::Selection;

#[derive(serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct RecordsQuery {
    /// Trust the event's list of purchases, instead of also searching the carts of all events.
    listed_only: Option<bool>,
    /// Return only the purchases of the buyers who made this many oldest purchases, ignoring sold-out ones.
    first: Option<u32>,
}

/// Get an event's purchase records for the audit.
#[utoipa::path(
    get, path = "/v1/audit-records/{event_id}", tag = "audit",
    params(("event_id" = EventId, Path, description = "The event"), RecordsQuery),
    responses((status = 200, body = CheckoutRecords))
)]
pub(super) async fn records(
    State(checkout): State<Checkout>,
    ApiPath(event_id): ApiPath<EventId>,
    ApiQuery(query): ApiQuery<RecordsQuery>,
) -> Result<Json<CheckoutRecords>, Problem> {
    let selection = match query {
        RecordsQuery { first: Some(purchases), .. } => Selection::OfFirstBuyers(purchases),
        RecordsQuery { listed_only: Some(true), .. } => Selection::Listed,
        _ => Selection::All,
    };
    let records = checkout.store.records(&event_id, selection).await.map_err(CheckoutError::Database)?;
    Ok(Json(records))
}

/// List the purchases that got seats, and their events, for the whole-shop audit.
#[utoipa::path(get, path = "/v1/audit-ids", tag = "audit", responses((status = 200, body = StoredIds)))]
pub(super) async fn audit_ids(State(checkout): State<Checkout>) -> Result<Json<StoredIds>, Problem> {
    let ids = checkout.store.stored_ids().await.map_err(CheckoutError::Database)?;
    Ok(Json(ids))
}
