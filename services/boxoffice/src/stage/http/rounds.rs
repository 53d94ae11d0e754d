//! `/v1/rounds`: starts and shows rounds, the short load tests that the box office runs against its own shop.

use axum::Json;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use service_core::problem::Problem;
use service_kit::extract::{ApiJson, ApiPath};

use crate::stage::domain::experiment::ExperimentList;
use crate::stage::domain::round::{RoundList, RoundView, StartRound};
use crate::stage::state::Stage;

/// Start a load test round.
///
/// The round runs in the background: a burst of concurrent buyers, an optional retry storm, and an audit.
#[utoipa::path(
    post, path = "/v1/rounds", tag = "rounds", operation_id = "start_round",
    request_body(
        content = StartRound,
        example = json!({"strategy": "none", "capacity": 5, "buyers": 20, "retry_storm": false})
    ),
    responses(
        (status = 202, body = RoundView, description = "Started; poll `Location` for the result"),
        (status = 400, description = "`invalid-request`, `unknown-strategy`"),
        (status = 409, description = "`round-running`: one round at a time"),
    )
)]
pub(super) async fn start(
    State(stage): State<Stage>,
    ApiJson(request): ApiJson<StartRound>,
) -> Result<impl IntoResponse, Problem> {
    let round = stage.rounds.start(request)?;

    // On the web page, the round replaces the workshop's lab.
    stage.lab.send_replace(None);
    stage.audience().close_lab_poll();

    let location = format!("/v1/rounds/{}", round.id);
    Ok((StatusCode::ACCEPTED, [(header::LOCATION, location)], Json(round)))
}

/// List recent rounds, newest first.
#[utoipa::path(
    get, path = "/v1/rounds", tag = "rounds", operation_id = "list_rounds",
    responses((status = 200, body = RoundList, description = "Up to 50 rounds"))
)]
pub(super) async fn list(State(stage): State<Stage>) -> Json<RoundList> {
    Json(RoundList { rounds: stage.rounds.list() })
}

/// Get a round's progress and result.
#[utoipa::path(
    get, path = "/v1/rounds/{id}", tag = "rounds", operation_id = "show_round",
    params((
        "id" = String,
        Path,
        example = "id-of-your-round",
        description = "The id returned by `POST /v1/rounds`"
    )),
    responses(
        (status = 200, body = RoundView, description = "The round"),
        (status = 404, description = "`not-found`")
    )
)]
pub(super) async fn show(
    State(stage): State<Stage>,
    ApiPath(id): ApiPath<String>,
) -> Result<Json<RoundView>, Problem> {
    let round = stage.rounds.list().into_iter().find(|round| round.id == id);
    match round {
        Some(round) => Ok(Json(round)),
        None => Err(Problem::not_found(format!("there is no round {id}; only the last 50 are kept"))),
    }
}

/// List the verdicts on recent experiments.
///
/// An experiment is a round, a finished scene, the audience's sale, or a sale of the talk or of a lab. It
/// passes only if its race took place. The box office forgets these verdicts when it restarts.
#[utoipa::path(
    get, path = "/v1/experiments", tag = "rounds", operation_id = "list_experiments",
    responses((status = 200, body = ExperimentList, description = "Up to 200 verdicts"))
)]
pub(super) async fn experiments(State(stage): State<Stage>) -> Json<ExperimentList> {
    Json(ExperimentList { experiments: stage.experiments.list().await })
}
