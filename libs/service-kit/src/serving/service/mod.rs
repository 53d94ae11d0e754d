//! [`HttpService`]: turns the routes of a service into a complete HTTP service.
//!
//! Adds what every service offers: `/healthz`, `/readyz`, `/instance`, `/metrics`, `/openapi.json`, and
//! error responses for unknown paths and methods. A service with fault points also gets `/v1/faults`.
//! Requests to the service's own routes pass through the middleware in `layers.rs`.
//!
//! Health and metrics bypass the concurrency limit: an overloaded service must still be able to report its
//! state.

mod around;
pub(crate) mod layers;

use std::fmt;
use std::sync::Arc;

use axum::{
    Json, Router,
    body::Bytes,
    extract::Request,
    http::{HeaderMap, StatusCode, header},
    response::IntoResponse,
    routing::get,
};
use serde_json::json;
use service_core::faults::Faults;
use service_core::problem::Problem;
use utoipa::openapi::{OpenApi, RefOr};

pub use self::around::around;
use self::layers::{Layers, complete_response};
use crate::calling::header_check::HeaderCheck;
use crate::calling::identity;
use crate::observing::metrics::{Format, Metrics, Sample};
use crate::observing::profile;
use crate::serving::fault_routes;
use crate::serving::readiness::Checks;

const IN_FLIGHT_MAX_DEFAULT: usize = 4096;

/// A builder for a service instance's router.
#[derive(Debug)]
pub struct HttpService {
    name: &'static str,
    instance: String,
    /// The registry, to which the service can add its own metrics.
    pub metrics: Metrics,
    faults: Option<Faults>,
    checks: Checks,
    in_flight_max: usize,
    long_body_routes: &'static [&'static str],
    docs_path: &'static str,
    check: Option<Arc<dyn HeaderCheck>>,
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
            in_flight_max: IN_FLIGHT_MAX_DEFAULT,
            long_body_routes: &[],
            docs_path: "/openapi.json",
            check: None,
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

    /// Makes the `detail` of `/readyz` say why checks have failed. By default it only names them, because the
    /// box office shows each instance's `detail` to everyone.
    pub fn with_readiness_reasons(mut self) -> Self {
        self.checks.shows_reasons = true;
        self
    }

    /// Declares a service that this one calls. If it is unreachable, `/readyz` reports that but still returns
    /// "ready".
    pub fn calls(mut self, peer: crate::calling::peer::Peer) -> Self {
        self.checks.peers.push(peer);
        self
    }

    /// Calls `read` for each request to `/metrics`, and adds its samples. `read` needs its own timeout.
    pub fn samples<F, Fut>(mut self, read: F) -> Self
    where
        F: Fn() -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Vec<Sample>> + Send + 'static,
    {
        self.metrics.read_samples = Some(Arc::new(move || Box::pin(read())));
        self
    }

    /// Limits the requests in progress; the next one gets 503 `overloaded`.
    pub fn in_flight_max(mut self, requests: usize) -> Self {
        self.in_flight_max = requests;
        self
    }

    /// Allows bodies of [`crate::serving::extract::LIST_LEN_MAX`] bytes on these routes, which take lists of
    /// a thousand entries.
    pub fn with_long_bodies(mut self, routes: &'static [&'static str]) -> Self {
        self.long_body_routes = routes;
        self
    }

    /// Names the page that describes the routes. The error for an unknown path points there.
    pub fn documented_at(mut self, path: &'static str) -> Self {
        self.docs_path = path;
        self
    }

    /// Applies `check` to each request.
    pub fn checked_with(mut self, check: impl HeaderCheck + 'static) -> Self {
        self.check = Some(Arc::new(check));
        self
    }

    /// Builds the router: the service's own routes behind the middleware, plus the common endpoints.
    pub fn router(self, (routes, openapi): (Router, OpenApi)) -> Router {
        let Self {
            name,
            instance,
            metrics,
            faults,
            checks,
            in_flight_max,
            long_body_routes,
            docs_path,
            check,
        } = self;
        let layers = Layers {
            service: name,
            instance: instance.as_str().into(),
            metrics: metrics.clone(),
            faults: faults.clone().unwrap_or_else(Faults::disabled),
            in_flight_max,
            long_body_routes,
            check: check.clone(),
        };

        let healthz_body = json!({
            "status": "ok",
            "service": name,
            "instance": instance,
            "version": env!("CARGO_PKG_VERSION"),
            "profile": profile::NAME,
        });
        let healthz_check = check.clone();
        let healthz = move |headers: HeaderMap| async move {
            // The response's headers tell the caller the result. The process is alive either way.
            if let Some(check) = healthz_check {
                _ = check.check(&headers, false).await;
            }
            Json(healthz_body)
        };
        let openapi: Bytes = with_descriptions(openapi).to_json().expect("a document of plain data").into();
        let common_endpoints = Router::new()
            .route("/healthz", get(healthz))
            .route(identity::PATH, identity::route(name, &instance))
            .route("/readyz", get(move || async move { checks.run(name).await }))
            .route("/metrics", get(move |headers: HeaderMap| async move { scrape(&metrics, &headers).await }))
            .route(
                "/openapi.json",
                get(move || async move { ([(header::CONTENT_TYPE, "application/json")], openapi) }),
            )
            .merge(faults.as_ref().map_or_default(fault_routes::routes))
            .method_not_allowed_fallback(method_not_allowed)
            .layer(around(move |request| complete_response(check.clone(), request)))
            .layer(layers::served_by(&instance));

        let routes = routes
            .fallback(move |request| unknown_path(request, docs_path))
            .method_not_allowed_fallback(method_not_allowed);
        // The common endpoints are merged last, so that the layers do not apply to them.
        layers.apply_to(routes).merge(common_endpoints)
    }
}

/// OpenAPI requires a description of each response. One without a description gets the name of its status.
fn with_descriptions(mut openapi: OpenApi) -> OpenApi {
    let paths = openapi.paths.paths.values_mut();
    let operations =
        paths.flat_map(|path| [&mut path.get, &mut path.put, &mut path.post, &mut path.delete]).flatten();
    for (status, response) in operations.flat_map(|operation| &mut operation.responses.responses) {
        if let Ok(status) = status.parse::<StatusCode>()
            && let RefOr::T(response) = response
            && response.description.is_empty()
        {
            response.description = status.canonical_reason().unwrap_or("Done").to_owned();
        }
    }
    openapi
}

async fn scrape(metrics: &Metrics, request: &HeaderMap) -> impl IntoResponse + use<> {
    let format = Format::accepted_by(request);
    let headers = [(header::CONTENT_TYPE, format.content_type()), (header::VARY, "accept")];
    (headers, format.convert(metrics.scrape().await))
}

async fn unknown_path(request: Request, docs_path: &str) -> Problem {
    Problem::not_found(format!("no route matches {}; see {docs_path} for all routes", request.uri().path()))
}

async fn method_not_allowed(request: Request) -> Problem {
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed").detail(format!(
        "{} is not allowed at {}; the Allow header lists the supported methods",
        request.method(),
        request.uri().path()
    ))
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use tower::ServiceExt as _;

    use super::*;

    #[tokio::test]
    async fn a_request_above_the_limit_gets_503_and_health_still_responds() {
        let service = HttpService::new("demo", "demo-1").in_flight_max(1);
        let metrics = service.metrics.clone();
        let slow = Router::new().route("/slow", get(std::future::pending::<()>));
        let router = service.router((slow, OpenApi::default()));
        let send_get = |path: &str| {
            let request = Request::get(path).body(Body::empty()).expect("a request");
            router.clone().oneshot(request)
        };

        // The first request never finishes, and holds the only permit.
        let mut first = Box::pin(send_get("/slow"));
        assert!(futures::poll!(&mut first).is_pending());

        let second = send_get("/slow").await.expect("infallible");
        assert_eq!(second.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(second.headers()[header::RETRY_AFTER], "1");
        let other_route = send_get("/nowhere").await.expect("infallible");
        assert_eq!(other_route.status(), StatusCode::SERVICE_UNAVAILABLE, "all routes share the limit");

        assert_eq!(metrics.in_flight.get(), 1);
        assert_eq!(metrics.refused.get(), 2);
        let text = metrics.encode();
        assert!(text.contains(r#"route="/slow",status="503"} 1"#), "{text}");
        assert_eq!(send_get("/healthz").await.expect("infallible").status(), StatusCode::OK);

        drop(first); // its client disconnected
        assert_eq!(metrics.in_flight.get(), 0);
        assert_eq!(send_get("/nowhere").await.expect("infallible").status(), StatusCode::NOT_FOUND);
    }
}
