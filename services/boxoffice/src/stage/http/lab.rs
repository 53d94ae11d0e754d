//! `PUT /v1/lab`: shows a lab (a workshop experiment) in all open browser tabs. The lab itself runs in a
//! terminal, from which `last-ticket lab` sends its texts.

use axum::extract::State;
use axum::http::StatusCode;
use chrono::Utc;
use service_kit::ApiJson;

use crate::stage::domain::lab::LabView;
use crate::stage::state::Stage;

/// Show a lab on all open pages, until the next lab or round.
///
/// Its question becomes the audience poll, if it fits the limits of `PUT /v1/poll`.
#[utoipa::path(
    put, path = "/v1/lab", tag = "page", operation_id = "show_lab",
    request_body(content = LabView, example = json!({
        "title": "Lab 1: No lock", "question": "How many of 10 seats are sold?",
        "guesses": ["10", "More than 10"]
    })),
    responses(
        (status = 204, description = "The pages show it"),
        (status = 400, description = "`invalid-request`")
    )
)]
pub(super) async fn show(State(stage): State<Stage>, ApiJson(lab): ApiJson<LabView>) -> StatusCode {
    stage.audience().sync_with_lab(&lab, Utc::now());
    stage.lab.send_replace(Some(lab));
    StatusCode::NO_CONTENT
}
