//! Applies the [`LoadShedder`] to purchases before they reach the routes.
//!
//! A route's layers cost more than the rejection itself, and an overload has several rejections per sale.

use std::convert::Infallible;
use std::ops::ControlFlow;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::Method;
use axum::response::{IntoResponse as _, Response};
use service_kit::{Metrics, extract};
use tower::{ServiceExt as _, service_fn};

use super::purchases::key_of;
use crate::load_shedding::LoadShedder;
use crate::state::AppState;

const ROUTE: &str = "/v1/purchases";

pub(crate) fn shed_before(routes: Router, state: AppState, metrics: Metrics) -> Router {
    let metrics = Arc::new(metrics);
    // This is not a layer, because axum would then clone all inner layers for each request.
    let service = service_fn(move |request| respond(routes.clone(), state.clone(), metrics.clone(), request));
    Router::new().fallback_service(service)
}

async fn respond(
    routes: Router,
    state: AppState,
    metrics: Arc<Metrics>,
    request: Request,
) -> Result<Response, Infallible> {
    match check(&state.shedder, &metrics, request).await {
        ControlFlow::Break(rejection) => Ok(rejection),
        ControlFlow::Continue(request) => routes.oneshot(request).await,
    }
}

async fn check(shedder: &LoadShedder, metrics: &Metrics, request: Request) -> ControlFlow<Response, Request> {
    let is_purchase = request.method() == Method::POST && request.uri().path() == ROUTE;
    if !is_purchase || !shedder.has_full_queue() {
        return ControlFlow::Continue(request);
    }
    let (head, body) = request.into_parts();
    let body = match extract::read_body(body).await {
        Ok(body) => body,
        Err(problem) => return ControlFlow::Break(problem.into_response()),
    };
    // An invalid request continues, and checkout explains its error.
    if extract::is_json(&head.headers)
        && let Some(key) = key_of(&head.headers)
        && let Ok(order) = serde_json::from_slice(&body)
        && let Some(rejection) = shedder.shed(shedder.identify(&order, &key, &head.headers))
    {
        metrics.count_shed(head.method.as_str(), ROUTE);
        return ControlFlow::Break(rejection);
    }
    ControlFlow::Continue(Request::from_parts(head, body.into()))
}
