//! [`HttpService`]: turns the routes of a service into a complete HTTP service.
//!
//! Adds what every service offers: `/healthz`, `/readyz`, `/metrics`, `/openapi.json`, `/v1/faults`, and problems for
//! unknown paths and methods. Every request to the service's own routes passes one layer, `around`, which in this order
//! refuses the request if too many are in progress, opens the span for its log lines, runs the handler, completes
//! problems, counts, and drops the response if a fault asks for that.
//!
//! Health and metrics are outside of the limit: an overloaded service must still be able to report its state.

use std::{
    fmt, io,
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{
    Json, Router,
    body::{Body, Bytes, HttpBody as _},
    extract::{MatchedPath, Request, State},
    http::{HeaderName, HeaderValue, StatusCode, header},
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::get,
};
use serde_json::json;
use tokio::sync::Semaphore;
use tower_http::catch_panic::CatchPanicLayer;
use tracing::{Instrument as _, Span, field::Empty};
use utoipa::openapi::{OpenApi, RefOr};

use crate::{
    extract::{BodyLimit, LIST_LEN_MAX, read_body_of},
    faults::{Faults, RequestFault},
    health::Checks,
    metrics::Metrics,
    problem::{self, Problem},
    seats::Seat,
    traces,
};

/// Names the instance that sent the response, so that clients can see the load balancing.
const SERVED_BY: HeaderName = HeaderName::from_static("served-by");

/// W3C Trace Context.
pub const TRACEPARENT: &str = "traceparent";

/// A service instance under construction.
#[derive(Debug)]
pub struct HttpService {
    name: &'static str,
    instance: String,
    /// To register more metrics than those of HTTP.
    pub metrics: Metrics,
    faults: Option<Faults>,
    checks: Checks,
    in_flight_max: usize,
    long_bodies: &'static [&'static str],
}

impl HttpService {
    /// A service without fault points that is always ready.
    pub fn new(name: &'static str, instance: &str) -> Self {
        Self {
            name,
            instance: instance.to_owned(),
            metrics: Metrics::new(name, instance),
            faults: None,
            checks: Checks::default(),
            in_flight_max: 4096,
            long_bodies: &[],
        }
    }

    /// Adds the fault points, and `/v1/faults` to control them.
    pub fn faults(mut self, faults: Faults) -> Self {
        self.faults = Some(faults);
        self
    }

    /// Adds a dependency that must work for `/readyz` to say "ready".
    pub fn ready_if<S, F, Fut, E>(mut self, name: &'static str, dependency: S, check: F) -> Self
    where
        S: Clone + Send + Sync + 'static,
        F: Fn(S) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), E>> + Send + 'static,
        E: fmt::Display,
    {
        self.checks.add(name, dependency, check);
        self
    }

    /// Limits the requests in progress; the next one gets 503 `overloaded`.
    pub fn in_flight_max(mut self, requests: usize) -> Self {
        self.in_flight_max = requests;
        self
    }

    /// Allows bodies of [`LIST_LEN_MAX`] bytes on these routes, which take lists of a thousand entries.
    pub fn with_long_bodies(mut self, routes: &'static [&'static str]) -> Self {
        self.long_bodies = routes;
        self
    }

    /// Completes the service's own routes.
    pub fn router(self, (routes, openapi): (Router, OpenApi)) -> Router {
        let Self { name, instance, metrics, faults, checks, in_flight_max, long_bodies } = self;
        let around_state = Around {
            service: name,
            instance: HeaderValue::from_str(&instance).unwrap_or(HeaderValue::from_static("unnamed")),
            name: instance.as_str().into(),
            metrics: metrics.clone(),
            faults: faults.clone().unwrap_or_else(Faults::disabled),
            in_flight: Arc::new(Semaphore::new(in_flight_max)),
            long_bodies,
        };
        let alive = json!({
            "status": "ok",
            "service": name,
            "instance": instance,
            "version": env!("CARGO_PKG_VERSION"),
        });
        let openapi: Bytes = with_descriptions(openapi).to_json().expect("a document of plain data").into();
        let beside = Router::new()
            .route("/healthz", get(move || async move { Json(alive) }))
            .route("/readyz", get(move || async move { checks.run().await }))
            .route("/metrics", get(move || async move { scrape(&metrics) }))
            .route(
                "/openapi.json",
                get(move || async move { ([(header::CONTENT_TYPE, "application/json")], openapi) }),
            )
            .merge(faults.map_or_else(Router::new, |faults| faults.routes()))
            .method_not_allowed_fallback(method_not_allowed)
            .layer(middleware::from_fn(complete_problem));
        routes
            .fallback(unknown_path)
            .method_not_allowed_fallback(method_not_allowed)
            .layer(CatchPanicLayer::custom(panicked))
            .layer(middleware::from_fn_with_state(around_state, around))
            .merge(beside)
    }
}

/// OpenAPI requires a description of each response. One without a description gets the name of its status.
fn with_descriptions(mut openapi: OpenApi) -> OpenApi {
    let paths = openapi.paths.paths.values_mut();
    let operations =
        paths.flat_map(|path| [&mut path.get, &mut path.put, &mut path.post, &mut path.delete]).flatten();
    for (status, response) in operations.flat_map(|operation| &mut operation.responses.responses) {
        if let (Ok(status), RefOr::T(response)) = (status.parse::<StatusCode>(), response)
            && response.description.is_empty()
        {
            response.description = status.canonical_reason().unwrap_or("Done").to_owned();
        }
    }
    openapi
}

#[derive(Clone)]
struct Around {
    service: &'static str,
    instance: HeaderValue,
    name: Arc<str>,
    metrics: Metrics,
    faults: Faults,
    in_flight: Arc<Semaphore>,
    long_bodies: &'static [&'static str],
}

async fn around(State(service): State<Around>, mut request: Request, next: Next) -> Response {
    let started = Instant::now();
    let method = request.method().clone();
    let path = request.uri().path().to_owned();
    let route = request.extensions().get::<MatchedPath>().map_or("(none)", MatchedPath::as_str).to_owned();

    if service.long_bodies.contains(&route.as_str()) {
        request.extensions_mut().insert(BodyLimit(LIST_LEN_MAX));
    }
    // A client that sends its body slowly, or never, must not count among the requests in progress.
    if !request.body().is_end_stream() {
        let (parts, body) = request.into_parts();
        match read_body_of(&parts, body).await {
            Ok(bytes) => request = Request::from_parts(parts, bytes.into()),
            Err(refusal) => return problem::complete(refusal.into_response(), &path),
        }
        if let Some(seat) = request.extensions().get::<Arc<Seat>>() {
            seat.work();
        }
    }

    // The permit ends with the handler, not with the body: an event stream does not count.
    let Ok(_permit) = service.in_flight.try_acquire() else {
        service.metrics.refused.inc();
        return problem::complete(overloaded().into_response(), &path);
    };
    service.metrics.in_flight.inc();
    let _in_flight = Decrement(&service.metrics);

    let span = tracing::info_span!(
        "request",
        service.instance = %service.name,
        http.method = %method,
        http.route = %route,
        http.status = Empty,
        trace.id = trace_id(&request),
        purchase.id = Empty,
        payment.id = Empty,
        hold.id = Empty,
        event.id = Empty,
        lock.name = Empty,
        fencing_token = Empty,
        strategy = Empty,
        duration_ms = Empty,
    );
    // The id of a lock session is a secret, and must not reach the collector.
    let exported_path = if route.contains("{session_id}") { &route } else { &path };
    traces::receive(&span, service.service, exported_path, request.headers_mut());
    let fault = RequestFault::default();
    request.extensions_mut().insert(fault.clone());
    request.extensions_mut().insert(service.faults.clone());

    let response = next.run(request).instrument(span.clone()).await;

    let took = started.elapsed();
    let mut response = problem::complete(response, &path);
    log(&span, &response, took);
    service.metrics.observe(method.as_str(), &route, response.status().as_u16(), took);
    // The front door keeps the name of the service whose response it passes on.
    response.headers_mut().entry(SERVED_BY).or_insert_with(|| service.instance.clone());
    if fault.is_reply_dropped() { lost_reply() } else { response }
}

/// Counts down also if the client disconnects and the handler is dropped.
struct Decrement<'a>(&'a Metrics);

impl Drop for Decrement<'_> {
    fn drop(&mut self) {
        self.0.in_flight.dec();
    }
}

fn trace_id(request: &Request) -> &str {
    let value = request.headers().get(TRACEPARENT);
    value.and_then(|value| value.to_str().ok()?.split('-').nth(1)).unwrap_or_default()
}

fn log(span: &Span, response: &Response, took: Duration) {
    let status = response.status();
    span.record("http.status", status.as_u16());
    span.record("duration_ms", took.as_secs_f64() * 1000.0);
    let _entered = span.enter();
    let slug = response.extensions().get::<Problem>().map(|problem| problem.slug.as_ref());
    match status {
        // A busy service responds with 503. Every other 5xx is a defect.
        StatusCode::SERVICE_UNAVAILABLE => tracing::debug!(problem = slug, "answered"),
        _ if status.is_server_error() => tracing::warn!(problem = slug, "answered"),
        _ => tracing::debug!(problem = slug, "answered"),
    }
}

/// Returns a response that never reaches the client: its body fails before hyper has sent the head, so hyper closes the
/// connection. To the client this looks like a crash between the work and the response.
fn lost_reply() -> Response {
    let broken =
        futures::stream::once(async { Err::<Bytes, _>(io::Error::other("reply dropped by a fault")) });
    Response::new(Body::from_stream(broken))
}

async fn complete_problem(request: Request, next: Next) -> Response {
    let path = request.uri().path().to_owned();
    problem::complete(next.run(request).await, &path)
}

fn scrape(metrics: &Metrics) -> impl IntoResponse + use<> {
    let content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, content_type)], metrics.encode())
}

fn overloaded() -> Problem {
    Problem::busy("overloaded", Duration::from_secs(1))
        .detail("too many requests are in progress; this one was not executed")
}

async fn unknown_path(request: Request) -> Problem {
    Problem::not_found(format!("there is nothing at {}", request.uri().path()))
}

async fn method_not_allowed(request: Request) -> Problem {
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed").detail(format!(
        "{} is not possible at {}",
        request.method(),
        request.uri().path()
    ))
}

fn panicked(cause: Box<dyn std::any::Any + Send + 'static>) -> Response {
    let cause = cause
        .downcast_ref::<&str>()
        .map(|text| (*text).to_owned())
        .or_else(|| cause.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "not a text".to_owned());
    tracing::error!(panic = %cause, "a handler panicked");
    Problem::internal().into_response()
}

#[cfg(test)]
mod tests {
    use tower::ServiceExt as _;

    use super::*;

    #[tokio::test]
    async fn a_request_above_the_limit_gets_503_and_health_still_responds() {
        let service = HttpService::new("demo", "demo-1").in_flight_max(1);
        let metrics = service.metrics.clone();
        let slow = Router::new().route("/slow", get(std::future::pending::<()>));
        let router = service.router((slow, OpenApi::default()));
        let ask = |path: &str| {
            let request = Request::get(path).body(Body::empty()).expect("a request");
            router.clone().oneshot(request)
        };

        let mut first = Box::pin(ask("/slow"));
        assert!(futures::poll!(&mut first).is_pending());
        let second = ask("/slow").await.expect("infallible");
        assert_eq!(second.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(second.headers()[header::RETRY_AFTER], "1");
        assert_eq!(ask("/healthz").await.expect("infallible").status(), StatusCode::OK);

        drop(first); // its client disconnected
        assert_eq!(metrics.in_flight.get(), 0);
        assert_eq!(ask("/nowhere").await.expect("infallible").status(), StatusCode::NOT_FOUND);
    }
}
