//! Filters proxied traffic: which parts of a request reach a service, and which response headers reach the
//! client.

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName};
use reqwest::Url;
use service_core::problem::Problem;
use service_kit::extract::read_body;
use service_kit::outgoing::Outgoing;
use ticketing_types::header::{
    BREAKPOINTS, CHARGE_STRATEGY, FAULT, IDEMPOTENCY_KEY, IDEMPOTENT_REPLAYED, IGNORED_INPUT, INSTANCE_INDEX,
    LOCK_STRATEGY, PAYMENT_KEY, TRACEPARENT,
};

/// Request headers that the services read. The others are for this connection or for the box office.
const REQUEST_HEADERS: [&str; 9] = [
    "content-type",
    IDEMPOTENCY_KEY,
    LOCK_STRATEGY,
    CHARGE_STRATEGY,
    PAYMENT_KEY,
    FAULT,
    BREAKPOINTS,
    INSTANCE_INDEX,
    TRACEPARENT,
];
/// Response headers that the services send to clients.
const RESPONSE_HEADERS: [&str; 6] =
    ["content-type", "location", "retry-after", "served-by", IDEMPOTENT_REPLAYED, IGNORED_INPUT];

/// Converts a client's request for forwarding: checks its path, filters its headers and buffers its body.
pub(crate) async fn to_outgoing(request: Request) -> Result<Outgoing, Problem> {
    let (parts, body) = request.into_parts();
    let target = parts.uri.path_and_query().map_or("/", |target| target.as_str()).to_owned();

    // Prevent path traversal: a URL with `..` or `\` would reach a different route than the one authorized.
    // Parsing normalizes such a path, so a difference reveals it. The host is only a placeholder.
    let normalized = Url::parse(&format!("http://instance{target}"));
    if normalized.is_ok_and(|url| url.path() != parts.uri.path()) {
        return Err(Problem::not_found(format!("no route matches {}", parts.uri.path())));
    }

    let headers = keep_headers(&parts.headers, &REQUEST_HEADERS);
    let body = read_body(body).await?;
    Ok(Outgoing { headers, body, ..Outgoing::new(parts.method, target) })
}

/// Returns those headers of a service's response that are for the client.
pub(super) fn headers_for_client(headers: &HeaderMap) -> HeaderMap {
    keep_headers(headers, &RESPONSE_HEADERS)
}

fn keep_headers(headers: &HeaderMap, allowed: &[&'static str]) -> HeaderMap {
    let mut kept = HeaderMap::new();
    for &name in allowed {
        for value in headers.get_all(name) {
            kept.append(HeaderName::from_static(name), value.clone());
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    /// Returns a request with three headers that must be dropped, and two that must be kept.
    fn request(path: &str) -> Request {
        Request::builder()
            .uri(path)
            .header("connection", "keep-alive, x-mine")
            .header("x-mine", "1")
            .header("authorization", "Bearer presenter")
            .header("lock-strategy", "raft")
            .header("traceparent", service_core::trace_context::new_traceparent())
            .body(Body::from("hello"))
            .expect("a request")
    }

    #[tokio::test]
    async fn a_copy_has_only_the_headers_that_the_services_read() {
        let copy = to_outgoing(request("/v1/events?limit=1")).await.expect("the body is within the limit");

        let header_names: Vec<_> = copy.headers.keys().map(HeaderName::as_str).collect();
        assert_eq!(header_names, ["lock-strategy", "traceparent"]);
        assert_eq!(copy.target, "/v1/events?limit=1");
        assert_eq!(copy.body, "hello");
    }

    #[tokio::test]
    async fn path_traversal_is_rejected() {
        let paths =
            ["/v1/events/..", "/v1/events/%2e%2e", "/v1/purchases/..\\x/cancel", "/v1/purchases/./cancel"];
        for path in paths {
            let problem = to_outgoing(request(path)).await.expect_err(path);
            assert_eq!(problem.slug, "not-found", "{path}");
        }
    }

    #[tokio::test]
    async fn a_body_over_64_kib_is_refused() {
        let body = Body::from(vec![b' '; 64 * 1024 + 1]);
        let request = Request::builder().uri("/").body(body).expect("a request");
        let problem = to_outgoing(request).await.expect_err("too large");
        assert_eq!(problem.slug, "body-too-large");
    }
}
