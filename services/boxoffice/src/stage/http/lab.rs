//! `PUT /v1/lab`: shows a lab (a workshop experiment) in all open browser tabs. The lab itself runs in a
//! terminal, from which `last-ticket lab` sends its texts.

use axum::extract::State;
use axum::http::StatusCode;
use serde::Deserialize;
use service_core::problem::Problem;
use service_kit::extract::{ApiJson, ApiQuery};
use ticketing_types::ProblemKind;
use timestamp::Timestamp;
use utoipa::IntoParams;

use crate::stage::domain::lab::LabView;
use crate::stage::state::Stage;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct LabQuery {
    /// Whether this repeats a question with the same `id`, in case the box office has restarted. A repeat is
    /// shown only if nothing was presented since the start, so it replaces nothing.
    #[param(example = false)]
    repeat: Option<bool>,
}

/// Show a lab on all open pages, until the next lab or round.
///
/// Its question becomes the audience poll, if it fits the limits of `PUT /v1/poll`.
#[utoipa::path(
    put, path = "/v1/lab", tag = "page", operation_id = "show_lab", params(LabQuery),
    request_body(content = LabView, example = json!({
        "title": "Lab 1: No lock", "question": "How many of 10 seats are sold?",
        "guesses": ["10", "More than 10"]
    })),
    responses(
        (status = 204, description = "The pages show it"),
        (status = 400, description = "`invalid-request`"),
        (status = 409, description = "`vote-closed`: the repeated question was cleared or replaced"),
    )
)]
pub(super) async fn show(
    State(stage): State<Stage>,
    ApiQuery(LabQuery { repeat }): ApiQuery<LabQuery>,
    ApiJson(lab): ApiJson<LabView>,
) -> Result<StatusCode, Problem> {
    let mut audience = stage.audience();
    if repeat == Some(true) {
        if audience.has_poll_of(&lab) {
            return Ok(StatusCode::NO_CONTENT);
        }
        if audience.has_poll() || stage.has_presented() {
            return Err(ProblemKind::VoteClosed.problem().detail("the question was cleared or replaced"));
        }
    }

    lab.experiments().for_each(|experiment| stage.experiments.record(experiment));
    audience.sync_with_lab(&lab, Timestamp::now());
    stage.lab.send_replace(Some(lab));
    Ok(StatusCode::NO_CONTENT)
}
