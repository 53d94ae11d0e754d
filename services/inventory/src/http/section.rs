//! The handlers with which the web page illustrates the critical section: its strategies and its row.
//!
//! That section reads and updates an event's stock (`domain/last_ticket_race.rs`). A *strategy* is a way to
//! protect it from concurrent buyers.

use axum::Json;
use axum::extract::State;
use service_core::problem::Problem;
use service_kit::extract::ApiPath;
use ticketing_types::inventory::StrategyList;
use ticketing_types::stepping::GuardedRow;
use ticketing_types::{EventId, Strategy};

use super::AppState;
use crate::domain::error::InventoryError;
use crate::domain::locking::lock_name;

/// List the strategies available on this instance.
#[utoipa::path(
    get, path = "/v1/strategies", tag = "inventory",
    responses((status = 200, body = StrategyList, description = "The strategies"))
)]
pub(super) async fn strategies(State(state): State<AppState>) -> Json<StrategyList> {
    let offered = Strategy::ALL.iter().copied().filter(|&strategy| state.inventory.guards.offers(strategy));
    Json(StrategyList { strategies: offered.collect() })
}

/// Get an event's database row.
#[utoipa::path(
    get, path = "/v1/events/{id}/row", tag = "audit", params(("id" = EventId, Path)),
    responses(
        (status = 200, body = GuardedRow, description = "The row and the name of its lock"),
        (status = 404, description = "`event-not-found`"),
    )
)]
pub(super) async fn row(
    State(state): State<AppState>,
    ApiPath(id): ApiPath<EventId>,
) -> Result<Json<GuardedRow>, Problem> {
    let row = state.inventory.store.stock_row(&id).await.map_err(InventoryError::from)?;
    let Some(row) = row else { return Err(InventoryError::EventNotFound(id).into()) };
    Ok(Json(GuardedRow { lock: lock_name(&id), row }))
}
