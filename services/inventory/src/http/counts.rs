//! The handler for seat counts, which the box office exports as metrics.

use axum::Json;
use axum::extract::State;
use service_core::problem::Problem;
use ticketing_types::counts::SeatCounts;

use super::AppState;

/// Count sold and oversold seats across all events.
#[utoipa::path(get, path = "/v1/counts/seats", tag = "audit", responses((status = 200, body = SeatCounts)))]
pub(super) async fn seats(State(state): State<AppState>) -> Result<Json<SeatCounts>, Problem> {
    let counts = state.inventory.store.count_seats().await.map_err(|error| service_db::problem(&error))?;
    Ok(Json(counts))
}
