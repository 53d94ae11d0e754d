//! The scene: the presenter runs two purchases step by step, and the audience guesses the result.

use std::net::Ipv4Addr;

use axum::extract::State;
use axum::{Extension, Json};
use serde::Deserialize;
use service_kit::{ApiJson, ApiQuery, Problem, Remote};
use utoipa::ToSchema;

use crate::stage::domain::pages::ForPage;
use crate::stage::domain::scene::{Action, Setup, Vote};
use crate::stage::state::Stage;
use crate::stage::workers::scenes::SceneView;

/// The body of `POST /v1/scene/actions`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Act {
    action: Action,
}

/// Show the scene.
#[utoipa::path(
    get, path = "/v1/scene", tag = "scene", operation_id = "show_scene",
    responses((status = 200, body = SceneView, description = "The scene, if there is one"))
)]
pub(super) async fn show(State(stage): State<Stage>) -> Json<SceneView> {
    Json(stage.scenes.view())
}

/// Start a scene on a new event, in place of the one before.
///
/// It ends after 5 minutes without an action, and after 30 minutes in all.
#[utoipa::path(
    put, path = "/v1/scene", tag = "scene", operation_id = "start_scene", params(ForPage),
    request_body(content = Setup, example = json!({"challenge": "sell-twice", "protection": "raft", "payment_key": "stable"})),
    responses(
        (status = 200, body = SceneView, description = "Started; no purchase is sent yet"),
        (status = 403, description = "`faults-disabled`"),
    )
)]
pub(super) async fn start(
    State(stage): State<Stage>,
    ApiQuery(page): ApiQuery<ForPage>,
    ApiJson(setup): ApiJson<Setup>,
) -> Result<Json<SceneView>, Problem> {
    stage.scenes.start(&stage.app, setup, page.owner()).await?;
    Ok(Json(stage.scenes.view()))
}

/// Start the next step of a purchase, let the lock expire, or lose the card processor's reply.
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

/// Guess whether the challenge will succeed.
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
    // A call inside this process has no connection.
    let from = remote.map_or((Ipv4Addr::LOCALHOST, 0).into(), |Extension(Remote(from))| from);
    stage.scenes.vote(vote, from)?;
    Ok(Json(stage.scenes.view()))
}
