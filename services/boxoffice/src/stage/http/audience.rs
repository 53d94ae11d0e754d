//! The handlers for a talk's polls: the presenter asks a question, and the audience answers on its phones.

use std::time::Instant;

use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use axum::{Extension, Json};
use serde::Deserialize;
use service_core::problem::Problem;
use service_kit::extract::{ApiJson, ApiQuery};
use service_kit::server::Remote;
use timestamp::Timestamp;
use utoipa::IntoParams;

use super::client_addr;
use crate::stage::domain::pages::ForPage;
use crate::stage::domain::question::{AudienceView, PollAnswer, Question};
use crate::stage::state::Stage;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct AudienceQuery {
    /// A random client id. The phone counts as connected for two minutes.
    #[param(min_length = 1, max_length = 64, example = "example-phone")]
    phone: Option<String>,
    /// The id of a poll, or of a scene's event, whose result the phone may have missed. The box office keeps
    /// the last 100 results until it restarts.
    #[param(example = "example-poll")]
    answered: Option<String>,
}

/// Get the audience size and the current poll.
#[utoipa::path(
    get, path = "/v1/audience", tag = "audience", operation_id = "show_audience", params(AudienceQuery),
    responses((status = 200, body = AudienceView, description = "The phones, and the poll if there is one"))
)]
pub(super) async fn show(
    State(stage): State<Stage>,
    remote: Option<Extension<Remote>>,
    ApiQuery(AudienceQuery { phone, answered }): ApiQuery<AudienceQuery>,
) -> Result<impl IntoResponse, Problem> {
    let mut audience = stage.audience();
    if let Some(phone) = phone {
        audience.join(phone, client_addr(remote), Instant::now())?;
    }
    let mut view = audience.view();
    view.result = answered.and_then(|id| audience.result_of(&id));
    Ok(([(header::CACHE_CONTROL, "no-store")], Json(view)))
}

/// Open or close a poll, or reveal its correct answer.
///
/// Only one poll runs at a time, and restarting the box office ends it. If its `page` reconnects and sends
/// the same poll, the answers are kept.
#[utoipa::path(
    put, path = "/v1/poll", tag = "audience", operation_id = "ask_poll", params(ForPage),
    request_body(content = Question, example = json!({
        "id": "example-poll", "question": "How many of 10 seats are sold?", "options": ["10", "More than 10"]
    })),
    responses((status = 200, body = AudienceView, description = "The phones get it with their next request"))
)]
pub(super) async fn ask(
    State(stage): State<Stage>,
    ApiQuery(page): ApiQuery<ForPage>,
    ApiJson(question): ApiJson<Question>,
) -> Result<Json<AudienceView>, Problem> {
    let mut audience = stage.audience();
    audience.ask(question, page.owner(), Timestamp::now())?;
    Ok(Json(audience.view()))
}

/// Answer the poll.
///
/// The box office keeps up to 2,000 phones and 2,000 answers. Beyond that, a new entry evicts one from the
/// client (address and connection) that has sent the most. A client that invents ids can therefore distort
/// the tally, but cannot lock others out.
#[utoipa::path(
    post, path = "/v1/poll/answers", tag = "audience", operation_id = "answer_poll",
    request_body(
        content = PollAnswer,
        example = json!({"poll": "example-poll", "phone": "example-phone", "option": 1})
    ),
    responses(
        (status = 200, body = AudienceView, description = "The answer is counted"),
        (status = 409, description = "`vote-closed`"),
    )
)]
pub(super) async fn answer(
    State(stage): State<Stage>,
    remote: Option<Extension<Remote>>,
    ApiJson(answer): ApiJson<PollAnswer>,
) -> Result<Json<AudienceView>, Problem> {
    let mut audience = stage.audience();
    audience.answer(answer, client_addr(remote))?;
    Ok(Json(audience.view()))
}
