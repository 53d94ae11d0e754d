//! The stage: shows its room to the phones, and removes the results of a rehearsal from all pages.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use chrono::Utc;
use service_kit::Problem;

use crate::stage::domain::room::RoomView;
use crate::stage::workers::page_faults;
use crate::state::AppState;

/// Clear the stage: forget the finished rounds, the last sales, the room, the lab and the scene, and disarm the faults of pages.
///
/// Events and purchases stay in the databases.
#[utoipa::path(
    delete, path = "/v1/stage", tag = "page", operation_id = "clear_stage",
    responses((status = 204, description = "The pages are empty"))
)]
pub(crate) async fn clear(State(state): State<AppState>) -> StatusCode {
    state.scenes.end(&state).await;
    page_faults::disarm(&state, |_| true).await;
    state.rounds.clear();
    state.sales.forget();
    state.lab.send_replace(None);
    state.cleared_at.send_replace(Some(Utc::now()));
    StatusCode::NO_CONTENT
}

/// Show the sale for the phones, with the seats that were sold more than once.
#[utoipa::path(
    get, path = "/v1/room", tag = "page", operation_id = "show_room",
    responses((status = 200, body = RoomView, description = "A reading that ended at most half a second ago"))
)]
pub(crate) async fn room(State(state): State<AppState>) -> Result<Json<RoomView>, Problem> {
    state.room.view(&state).await.map(Json)
}
