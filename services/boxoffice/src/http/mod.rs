//! The routes of the box office: its own, and those that it proxies to the services.

mod audit;
mod breakpoints;
mod curl_examples;
mod docs;
mod error_examples;
mod events;
mod faults;
mod ignored;
mod load_shedding;
mod locks;
mod log;
mod openapi;
mod origin;
mod page;
mod presenter;
mod purchases;

use std::time::Duration;

use axum::extract::{FromRef, State};
use axum::middleware::from_fn_with_state;
use axum::{Json, Router};
use buyers::topology::Topology;
use kit_text::Secret;
use serde::Deserialize;
use service_kit::extract::ApiQuery;
use utoipa::{IntoParams, OpenApi};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

pub(crate) use self::curl_examples::CurlExamples;
pub(crate) use self::ignored::KnownInput;
pub(crate) use self::load_shedding::add_load_shedding;
pub(crate) use self::origin::add_origin_to_document;
use crate::page_files::PageFiles;
use crate::stage::{self, Stage};
use crate::state::AppState;

/// How long `?fresh=true` waits for the next health check.
const NEXT_CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// The state of the routes. A handler takes only the parts that it needs.
#[derive(Clone)]
struct RouterState {
    app: AppState,
    stage: Stage,
}

impl FromRef<RouterState> for AppState {
    fn from_ref(state: &RouterState) -> Self {
        state.app.clone()
    }
}

impl FromRef<RouterState> for Stage {
    fn from_ref(state: &RouterState) -> Self {
        state.stage.clone()
    }
}

/// Returns all routes and their OpenAPI document.
pub(crate) fn router(
    app: AppState,
    stage: Stage,
    page_files: PageFiles,
    presenter_token: Option<Secret>,
) -> (Router, utoipa::openapi::OpenApi) {
    let (router, document) = OpenApiRouter::with_openapi(openapi::Outline::openapi())
        .routes(routes!(events::list, events::create))
        .routes(routes!(events::show))
        .routes(routes!(purchases::buy))
        .routes(routes!(purchases::show))
        .routes(routes!(purchases::cancel))
        .routes(routes!(locks::cluster))
        .routes(routes!(log::show))
        .routes(routes!(locks::list))
        .routes(routes!(locks::show))
        .routes(routes!(topology))
        .routes(routes!(audit::show))
        .routes(routes!(audit::statements))
        .routes(routes!(audit::show_shop))
        .routes(routes!(events::strategies))
        .routes(routes!(faults::list))
        .routes(routes!(faults::arm, faults::disarm))
        .routes(routes!(breakpoints::set))
        .routes(routes!(presenter::check))
        .routes(routes!(presenter::sign_in))
        .routes(routes!(docs::openapi_of))
        .routes(routes!(docs::problem))
        .merge(stage::routes().with_state(stage.clone()))
        .split_for_parts();
    let document = openapi::complete(document, presenter_token.is_some());

    let page = page::routes(page_files, app.public_url.clone());
    let router = router.with_state(RouterState { app, stage }).merge(docs::pages()).merge(page);
    let guarded_routes = router.layer(from_fn_with_state(presenter_token, presenter::authorize));

    // These routes only redirect or explain a mistake, so they are merged after the authorization layer.
    let open_routes = page::typo_redirects().merge(events::other_methods()).merge(purchases::other_methods());
    (guarded_routes.merge(open_routes), document)
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct TopologyQuery {
    /// Wait for the next health check, for up to 5 seconds.
    #[param(example = false)]
    fresh: Option<bool>,
}

/// Get the health of all service instances and lock cluster members.
///
/// Reports the latest health check. A member counts as connected for 1.5 seconds after its last response to
/// the leader.
#[utoipa::path(
    get, path = "/v1/topology", tag = "page", params(TopologyQuery),
    responses((status = 200, body = Topology, description = "All instances and members"))
)]
async fn topology(State(state): State<AppState>, ApiQuery(query): ApiQuery<TopologyQuery>) -> Json<Topology> {
    if query.fresh == Some(true) {
        _ = tokio::time::timeout(NEXT_CHECK_TIMEOUT, state.topology.subscribe().changed()).await;
    }

    let cluster = state.topology.borrow().cluster.clone();
    // Use the services' live health, which is newer than the last check: failed requests also update it.
    let services = state.services.iter().map(|service| service.view()).collect();
    Json(Topology { services, cluster })
}
