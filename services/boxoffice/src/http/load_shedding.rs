//! Applies the [`LoadShedder`] to purchases before they reach the routes.
//!
//! Under overload, several purchases are rejected for each one that succeeds. The routes' middleware would
//! cost more than the rejection itself, so shed requests bypass it.

use std::ops::ControlFlow;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::Method;
use axum::response::{IntoResponse as _, Response};
use service_kit::extract;
use service_kit::metrics::Metrics;
use tower::{ServiceExt as _, service_fn};

use super::purchases::idempotency_key;
use crate::load_shedding::LoadShedder;
use crate::state::AppState;

const PURCHASES_PATH: &str = "/v1/purchases";

/// Wraps `routes` in a service that sheds new purchases while their queue in checkout is full.
pub(crate) fn add_load_shedding(routes: Router, state: AppState, metrics: Metrics) -> Router {
    let metrics = Arc::new(metrics);
    // This is not a layer, because axum would then clone all inner layers for each request.
    let service = service_fn(move |request| handle(routes.clone(), state.clone(), metrics.clone(), request));
    Router::new().fallback_service(service)
}

async fn handle(
    routes: Router,
    state: AppState,
    metrics: Arc<Metrics>,
    request: Request,
) -> Result<Response, !> {
    match try_shed(&state.shedder, &metrics, request).await {
        ControlFlow::Break(rejection) => Ok(rejection),
        ControlFlow::Continue(request) => routes.oneshot(request).await,
    }
}

/// Returns `Break` with the response if the request is rejected, and otherwise `Continue` with the request.
async fn try_shed(
    shedder: &LoadShedder,
    metrics: &Metrics,
    request: Request,
) -> ControlFlow<Response, Request> {
    let is_purchase = request.method() == Method::POST && request.uri().path() == PURCHASES_PATH;
    if !is_purchase || !shedder.has_full_queue() {
        return ControlFlow::Continue(request);
    }

    // The purchase's queue depends on its body. So buffer the body, and rebuild the request afterwards.
    let (head, body) = request.into_parts();
    let body = match extract::read_body(body).await {
        Ok(body) => body,
        Err(problem) => return ControlFlow::Break(problem.into_response()),
    };

    // An invalid request continues, and checkout explains its error.
    if extract::is_json(&head.headers)
        && let Some(key) = idempotency_key(&head.headers)
        && let Ok(order) = serde_json::from_slice(&body)
        && let Some(rejection) = shedder.shed(shedder.identify(&order, &key, &head.headers))
    {
        metrics.count_shed(head.method.as_str(), PURCHASES_PATH);
        return ControlFlow::Break(rejection);
    }
    ControlFlow::Continue(Request::from_parts(head, body.into()))
}
