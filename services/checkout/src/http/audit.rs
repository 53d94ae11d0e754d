//! Handlers that supply the audit, which the box office runs.

use axum::Json;
use axum::extract::State;
use service_core::problem::Problem;
use service_kit::extract::{ApiPath, ApiQuery};
use ticketing_types::audit::StoredIds;
use ticketing_types::checkout::CheckoutRecords;
use ticketing_types::{EventId, ProblemKind};

use crate::domain::Checkout;
use crate::domain::error::CheckoutError;
use crate::store::Selection;

/// An event is read in one snapshot and one response, which take time and memory for each purchase.
const PURCHASES_MAX: u32 = 500_000;

#[derive(serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct RecordsQuery {
    /// Trust the event's list of purchases, instead of also searching the carts of all events.
    listed_only: Option<bool>,
    /// Return only the purchases of the buyers who made this many oldest purchases. Ignores those that
    /// were rejected without a charge.
    first: Option<u32>,
}

/// Get an event's purchase records for the audit.
#[utoipa::path(
    get, path = "/v1/audit-records/{event_id}", tag = "audit",
    params(("event_id" = EventId, Path, description = "The event"), RecordsQuery),
    responses((status = 200, body = CheckoutRecords), (status = 422, description = "`audit-too-large`"))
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

    let store = &checkout.store;
    let is_bounded = matches!(selection, Selection::OfFirstBuyers(purchases) if purchases <= PURCHASES_MAX);
    if !is_bounded
        && store.has_more_purchases(&event_id, PURCHASES_MAX).await.map_err(CheckoutError::Database)?
    {
        return Err(ProblemKind::AuditTooLarge.problem().detail(format!(
            "the event {event_id} has more than {PURCHASES_MAX} purchases, which is the limit of an audit"
        )));
    }
    let records = store.records(&event_id, selection).await.map_err(CheckoutError::Database)?;
    Ok(Json(records))
}

/// List the purchases that got seats, and their events, for the whole-shop audit.
#[utoipa::path(get, path = "/v1/audit-ids", tag = "audit", responses((status = 200, body = StoredIds)))]
pub(super) async fn audit_ids(State(checkout): State<Checkout>) -> Result<Json<StoredIds>, Problem> {
    let ids = checkout.store.stored_ids().await.map_err(CheckoutError::Database)?;
    Ok(Json(ids))
}
