//! The scene: the presenter runs two purchases step by step, and the audience guesses the result.

use axum::extract::State;
use axum::{Extension, Json};
use buyers::scene::{Action, Setup};
use serde::Deserialize;
use service_core::problem::Problem;
use service_kit::extract::{ApiJson, ApiQuery};
use service_kit::server::Remote;
use utoipa::{IntoParams, ToSchema};

use super::client_addr;
use crate::stage::domain::pages::ForPage;
use crate::stage::domain::votes::Vote;
use crate::stage::state::Stage;
use crate::stage::workers::scenes::SceneView;

/// The body of `POST /v1/scene/actions`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Act {
    action: Action,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct VoteQuery {
    /// Whether the phones ask for a guess (default: yes). The talk has its own polls.
    #[param(example = true)]
    vote: Option<bool>,
}

/// Get the current scene.
#[utoipa::path(
    get, path = "/v1/scene", tag = "scene", operation_id = "show_scene",
    responses((status = 200, body = SceneView, description = "The scene, if there is one"))
)]
pub(super) async fn show(State(stage): State<Stage>) -> Json<SceneView> {
    Json(stage.scenes.view())
}

/// Start a scene.
///
/// A scene is two real purchases of a new event that wait at breakpoints. It replaces the previous scene.
///
/// Its purchases go to different instances, if two are up.
///
/// It ends after 5 idle minutes, or 30 minutes in total, and its purchases then run to completion. Between
/// the write and charge steps, a seat is held for 10 minutes.
///
/// The protections `transaction` and `serializable` need PostgreSQL and the challenge `sell-twice`. Their
/// transaction lasts from the read to the write, and PostgreSQL's error 40001 appears as the step
/// `refused_change`.
#[utoipa::path(
    put, path = "/v1/scene", tag = "scene", operation_id = "start_scene", params(ForPage, VoteQuery),
    request_body(
        content = Setup,
        example = json!({"challenge": "sell-twice", "protection": "raft", "payment_key": "stable"})
    ),
    responses(
        (status = 200, body = SceneView, description = "Started; no purchase is sent yet"),
        (status = 403, description = "`faults-disabled`"),
        (
            status = 409,
            description = "`action-refused`: the protection needs PostgreSQL, or the other challenge"
        ),
    )
)]
pub(super) async fn start(
    State(stage): State<Stage>,
    ApiQuery(page): ApiQuery<ForPage>,
    ApiQuery(VoteQuery { vote }): ApiQuery<VoteQuery>,
    ApiJson(setup): ApiJson<Setup>,
) -> Result<Json<SceneView>, Problem> {
    let has_vote = vote.unwrap_or(true);
    stage.scenes.start(&stage.app, setup, has_vote, page.owner()).await?;
    Ok(Json(stage.scenes.view()))
}

/// Advance a purchase, expire the lock, or drop the payment gateway's response.
#[utoipa::path(
    post, path = "/v1/scene/actions", tag = "scene", operation_id = "act_in_scene",
    request_body(content = Act, example = json!({"action": "step-first"})),
    responses(
        (status = 200, body = SceneView, description = "The scene after the step, or after one second"),
        (status = 409, description = "`action-refused`"),
    )
)]
pub(super) async fn act(
    State(stage): State<Stage>,
    ApiJson(Act { action }): ApiJson<Act>,
) -> Result<Json<SceneView>, Problem> {
    stage.scenes.act(&stage.app, action).await?;
    Ok(Json(stage.scenes.view()))
}

/// Vote on whether the challenge will succeed.
///
/// The vote has the limits of a poll. If a page disconnects, and starts the same scene again within 5
/// minutes, the votes still count.
#[utoipa::path(
    post, path = "/v1/scene/votes", tag = "scene", operation_id = "vote_on_scene",
    request_body(content = Vote, example = json!({"voter": "example-phone", "guess": true})),
    responses(
        (status = 200, body = SceneView, description = "The scene with the new tally"),
        (status = 409, description = "`vote-closed`, `action-refused`"),
    )
)]
pub(super) async fn vote(
    State(stage): State<Stage>,
    remote: Option<Extension<Remote>>,
    ApiJson(vote): ApiJson<Vote>,
) -> Result<Json<SceneView>, Problem> {
    stage.scenes.vote(vote, client_addr(remote))?;
    Ok(Json(stage.scenes.view()))
}
