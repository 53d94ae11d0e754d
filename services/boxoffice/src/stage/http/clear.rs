//! `DELETE /v1/stage`: removes the results of a rehearsal from all pages.

use axum::extract::State;
use axum::http::StatusCode;
use timestamp::Timestamp;

use crate::stage::state::Stage;
use crate::stage::workers::page_faults;

/// Reset the presentation.
///
/// Clears the finished rounds, recent sales, room, lab, poll and scene, and removes the faults that pages
/// injected.
///
/// Events and purchases stay in the databases.
#[utoipa::path(
    delete, path = "/v1/stage", tag = "page", operation_id = "clear_stage",
    responses((status = 204, description = "Cleared"))
)]
pub(super) async fn clear(State(stage): State<Stage>) -> StatusCode {
    stage.scenes.end().await;
    page_faults::disarm_all(&stage.page_faults, &stage.app).await;
    stage.rounds.clear();
    stage.sales.clear();
    stage.lab.send_replace(None);
    stage.audience().end_poll();
    stage.cleared_at.send_replace(Some(Timestamp::now()));
    StatusCode::NO_CONTENT
}
