//! The tower layers between the server and the handlers of a service.
//!
//! [`Layers::apply_to`] lists them. A request passes them from the first to the last, and its response from
//! the last to the first. They inject faults, buffer the body, shed load, trace the request, record metrics,
//! and turn a panic into a 500.

use std::{
    future, io,
    sync::Arc,
    time::{Duration, Instant},
};

use axum::body::{Body, Bytes, HttpBody as _};
use axum::error_handling::HandleErrorLayer;
use axum::extract::{MatchedPath, Request, State};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::{BoxError, Router};
use service_core::faults::{Faults, RequestFault};
use service_core::log_rules::CONTEXT;
use service_core::problem;
use service_core::problem::Problem;
use tower::{ServiceBuilder, limit::GlobalConcurrencyLimitLayer};
use tower_http::{
    catch_panic::CatchPanicLayer, set_header::SetResponseHeaderLayer, trace::TraceLayer,
    validate_request::ValidateRequestHeaderLayer,
};
use tracing::{Level, Span, field::Empty};

use super::around::around;
use crate::calling::header_check::HeaderCheck;
use crate::calling::identity;
use crate::calling::identity::SERVED_BY;
use crate::observing::metrics::Metrics;
use crate::observing::traces;
use crate::serving::connection_slots::Slot;
use crate::serving::extract::{BodyLimit, LIST_LEN_MAX, read_request_body};

/// The per-service settings of the layers.
pub(super) struct Layers {
    pub(super) service: &'static str,
    pub(super) instance: Arc<str>,
    pub(super) metrics: Metrics,
    pub(super) faults: Faults,
    /// The concurrency limit, which all routes share.
    pub(super) in_flight_max: usize,
    /// The routes that accept bodies of up to [`LIST_LEN_MAX`] bytes.
    pub(super) long_body_routes: &'static [&'static str],
    /// It runs within these layers, because each further axum layer costs a clone of all inner ones per
    /// request.
    pub(super) check: Option<Arc<dyn HeaderCheck>>,
}

/// What [`check_and_buffer`] needs.
#[derive(Clone)]
struct RequestRules {
    service: &'static str,
    long_body_routes: &'static [&'static str],
    check: Option<Arc<dyn HeaderCheck>>,
}

/// The error of a [`HeaderCheck`]. It travels with the request through the inner layers, so that the
/// rejection is traced and counted like a handler's.
#[derive(Clone)]
struct FailedCheck(Problem);

impl Layers {
    pub(super) fn apply_to(self, routes: Router) -> Router {
        let Self { service, instance, metrics, faults, in_flight_max, long_body_routes, check } = self;
        let served_by = served_by(&instance);
        let metrics = Arc::new(metrics);
        let rules = RequestRules { service, long_body_routes, check: check.clone() };

        let reject_overload = {
            let metrics = metrics.clone();
            move |method: Method, path: Option<MatchedPath>, _: BoxError| {
                metrics.refused.inc();
                metrics.count_shed(method.as_str(), route_label(path.as_ref()));
                future::ready(overloaded())
            }
        };
        // `()` turns off tower-http's default log line for that event.
        let trace = TraceLayer::new_for_http()
            .make_span_with(move |request: &Request| request_span(service, &instance, request))
            .on_request(())
            .on_response(log_response)
            .on_eos(())
            .on_failure(());

        let stack = ServiceBuilder::new()
            .layer(around(move |request| inject_faults(faults.clone(), request)))
            .layer(around(move |request| complete_response(check.clone(), request)))
            // Before the limit: a client that sends its body slowly must not count among the requests in
            // progress.
            .layer(from_fn_with_state(rules, check_and_buffer))
            .layer(HandleErrorLayer::new(reject_overload))
            .load_shed()
            // `concurrency_limit` would limit each route separately. A permit is released when the handler
            // returns, not when the body ends, so an event stream does not count.
            .layer(GlobalConcurrencyLimitLayer::new(in_flight_max))
            .layer(served_by)
            .map_request(begin_trace)
            .layer(trace)
            .map_request(propagate_trace)
            .layer(around(move |request| record_metrics(metrics.clone(), request)))
            .layer(ValidateRequestHeaderLayer::custom(reject_failed_check))
            .map_response(IntoResponse::into_response)
            .layer(CatchPanicLayer::custom(handle_panic));
        routes.layer(stack)
    }
}

/// Adds [`SERVED_BY`]. An existing value stays, so a proxied response still names the upstream instance.
pub(super) fn served_by(instance: &str) -> SetResponseHeaderLayer<HeaderValue> {
    let name = HeaderValue::from_bytes(instance.as_bytes()).unwrap_or(HeaderValue::from_static("unnamed"));
    SetResponseHeaderLayer::if_not_present(SERVED_BY, name)
}

/// Gives the handler the fault points, and drops its response if a fault asks for that.
fn inject_faults(faults: Faults, request: &mut Request) -> impl FnOnce(Response) -> Response + use<> {
    let fault = RequestFault::default();
    request.extensions_mut().insert(fault.clone());
    request.extensions_mut().insert(faults);
    move |response| if fault.is_reply_dropped() { lost_reply() } else { response }
}

/// Returns a response that never reaches the client: its body fails before hyper has sent the head, so hyper
/// closes the connection. To the client this looks like a crash between the work and the response.
fn lost_reply() -> Response {
    let failing_body =
        futures::stream::once(async { Err::<Bytes, _>(io::Error::other("reply dropped by a fault")) });
    Response::new(Body::from_stream(failing_body))
}

/// Adds the path of the request to a problem, and the headers of `check` to any response.
pub(super) fn complete_response(
    check: Option<Arc<dyn HeaderCheck>>,
    request: &Request,
) -> impl FnOnce(Response) -> Response + use<> {
    let uri = request.uri().clone();
    move |response| {
        let mut response = problem::add_instance(response, uri.path());
        if let Some(check) = check {
            check.add_headers(response.headers_mut());
        }
        response
    }
}

/// Rejects a request that is meant for another service. Buffers the whole body, within its size and time
/// limits. Then runs the service's own check.
async fn check_and_buffer(
    State(RequestRules { service, long_body_routes, check }): State<RequestRules>,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    identity::check_service(request.headers(), service)?;

    if long_body_routes.contains(&route(&request)) {
        request.extensions_mut().insert(BodyLimit(LIST_LEN_MAX));
    }
    if !request.body().is_end_stream() {
        let (parts, body) = request.into_parts();
        let bytes = read_request_body(&parts, body).await?;
        request = Request::from_parts(parts, bytes.into());
        // The whole request has arrived, so its connection must no longer be evicted as idle.
        if let Some(slot) = request.extensions().get::<Arc<Slot>>() {
            slot.work();
        }
    }

    let is_write = !request.method().is_safe();
    let mut partner_write = None;
    if let Some(check) = check.filter(|_| request.extensions().get::<MatchedPath>().is_some()) {
        match check.check(request.headers(), is_write).await {
            Ok(()) => partner_write = (is_write && check.is_from_partner(request.headers())).then_some(check),
            Err(problem) => _ = request.extensions_mut().insert(FailedCheck(problem)),
        }
    }
    let response = next.run(request).await;
    if let Some(check) = partner_write {
        check.finish_write();
    }
    Ok(response)
}

fn reject_failed_check(request: &mut Request) -> Result<(), Response> {
    match request.extensions_mut().remove() {
        Some(FailedCheck(problem)) => Err(problem.into_response()),
        None => Ok(()),
    }
}

fn overloaded() -> Problem {
    Problem::busy("overloaded", Duration::from_secs(1))
        .detail("too many requests are in progress; this one was not executed")
}

fn begin_trace(mut request: Request) -> Request {
    traces::begin_if_missing(request.headers_mut());
    request
}

/// Opens the span of a request. The handler records the empty fields that it knows.
fn request_span(service: &'static str, instance: &str, request: &Request) -> Span {
    let route = route(request);
    let trace_id = traces::trace_id_in(request.headers());
    // Every field adds cost to each request. If only warnings are logged, record just those that identify the
    // request.
    if !traces::is_exported() && !tracing::enabled!(Level::INFO) {
        return tracing::error_span!(
            target: CONTEXT,
            "request",
            service.instance = %instance,
            http.method = %request.method(),
            http.route = %route,
            trace.id = trace_id,
        );
    }

    let span = tracing::error_span!(
        target: CONTEXT,
        "request",
        service.instance = %instance,
        http.method = %request.method(),
        http.route = %route,
        http.status = Empty,
        trace.id = trace_id,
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
    let exported_path = if route.contains("{session_id}") { route } else { request.uri().path() };
    traces::join_request(&span, service, exported_path, request.headers());
    span
}

/// Completes the request's span, and logs the response.
fn log_response(response: &Response, latency: Duration, span: &Span) {
    let status = response.status();
    span.record("http.status", status.as_u16());
    span.record("duration_ms", latency.as_micros() as f64 / 1000.0);
    let slug = response.extensions().get::<Problem>().map(|problem| problem.slug.as_ref());

    // 503 is expected under overload, so only the other server errors deserve a warning.
    let is_unexpected = status.is_server_error() && status != StatusCode::SERVICE_UNAVAILABLE;
    if is_unexpected {
        tracing::warn!(status = status.as_u16(), problem = slug, "responded");
    } else {
        tracing::debug!(problem = slug, "responded");
    }
}

/// Makes the span of the request the parent of the calls that pass its headers on.
fn propagate_trace(mut request: Request) -> Request {
    traces::propagate(request.headers_mut());
    request
}

/// Counts the request as in flight. The returned function records its status and latency.
fn record_metrics(metrics: Arc<Metrics>, request: &Request) -> impl FnOnce(Response) -> Response + use<> {
    let started = Instant::now();
    let method = request.method().clone();
    let route = route(request).to_owned();
    metrics.in_flight.inc();
    let in_flight = InFlightGuard(metrics.clone());
    move |response| {
        metrics.observe(method.as_str(), &route, response.status().as_u16(), started.elapsed());
        drop(in_flight);
        response
    }
}

/// Decrements the in-flight gauge on drop, which also covers a client that disconnects.
struct InFlightGuard(Arc<Metrics>);

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        self.0.in_flight.dec();
    }
}

/// Logs a handler's panic, and responds with 500.
fn handle_panic(payload: Box<dyn std::any::Any + Send + 'static>) -> Response {
    let message = if let Some(text) = payload.downcast_ref::<&str>() {
        text
    } else if let Some(text) = payload.downcast_ref::<String>() {
        text.as_str()
    } else {
        "not a text"
    };
    tracing::error!(panic = %message, "a handler panicked");
    Problem::internal().into_response()
}

/// Returns the pattern of the matched route, which has placeholders instead of ids.
fn route(request: &Request) -> &str {
    route_label(request.extensions().get())
}

fn route_label(path: Option<&MatchedPath>) -> &str {
    path.map_or("(none)", MatchedPath::as_str)
}
