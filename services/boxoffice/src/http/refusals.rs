//! Refuses the newcomers of a full queue (`rush.rs`) before they reach the routes.
//!
//! The layers of a route cost more than the refusal itself, and a rush has several refusals for each sale.

use std::convert::Infallible;
use std::ops::ControlFlow;

use axum::Router;
use axum::extract::Request;
use axum::http::Method;
use axum::response::{IntoResponse as _, Response};
use service_kit::extract;
use tower::{ServiceExt as _, service_fn};

use super::purchases::key_of;
use crate::rush::Rush;
use crate::state::AppState;

pub(crate) fn refuse_before(routes: Router, state: AppState) -> Router {
    // Not a layer, for which axum would clone all layers behind it in each request.
    Router::new().fallback_service(service_fn(move |request| answer(routes.clone(), state.clone(), request)))
}

async fn answer(routes: Router, state: AppState, request: Request) -> Result<Response, Infallible> {
    match check(&state.rush, request).await {
        ControlFlow::Break(refusal) => Ok(refusal),
        ControlFlow::Continue(request) => routes.oneshot(request).await,
    }
}

async fn check(rush: &Rush, request: Request) -> ControlFlow<Response, Request> {
    let is_purchase = request.method() == Method::POST && request.uri().path() == "/v1/purchases";
    if !is_purchase || !rush.has_full_queue() {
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
        && let Some(refusal) = rush.refuse(rush.identify(&order, &key, &head.headers))
    {
        return ControlFlow::Break(refusal);
    }
    ControlFlow::Continue(Request::from_parts(head, body.into()))
}
