//! `DELETE /v1/stage`: removes the results of a rehearsal from all pages.

use axum::extract::State;
use axum::http::StatusCode;
use chrono::Utc;

use crate::state::AppState;
use crate::workers::page_faults;

/// Clear the stage: forget the finished rounds, the last sales, the lab and the scene, and disarm the faults of pages.
///
/// Events and purchases stay in the databases.
#[utoipa::path(
    delete, path = "/v1/stage", tag = "page", operation_id = "clear_stage",
    responses((status = 204, description = "The pages are empty"))
)]
pub(super) async fn clear(State(state): State<AppState>) -> StatusCode {
    state.scenes.end(&state).await;
    page_faults::disarm(&state, |_| true).await;
    state.rounds.forget_finished();
    state.sales.forget();
    state.lab.send_replace(None);
    state.cleared_at.send_replace(Some(Utc::now()));
    StatusCode::NO_CONTENT
}
