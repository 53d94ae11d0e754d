//! Filters proxied traffic: which parts of a request reach a service, and which response headers reach the
//! client.

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName};
use reqwest::Url;
use service_kit::extract::read_body;
use service_kit::{Outgoing, Problem};
use ticketing_types::header::{
    BREAKPOINTS, CHARGE_STRATEGY, FAULT, IDEMPOTENCY_KEY, IDEMPOTENT_REPLAYED, IGNORED_INPUT, LOCK_STRATEGY,
    PAYMENT_KEY, TRACEPARENT,
};

/// Request headers that the services read. The others are for this connection or for the front door.
const REQUEST_HEADERS: [&str; 8] = [
    "content-type",
    IDEMPOTENCY_KEY,
    LOCK_STRATEGY,
    CHARGE_STRATEGY,
    PAYMENT_KEY,
    FAULT,
    BREAKPOINTS,
    TRACEPARENT,
];
/// Response headers that the services send to clients.
const RESPONSE_HEADERS: [&str; 6] =
    ["content-type", "location", "retry-after", "served-by", IDEMPOTENT_REPLAYED, IGNORED_INPUT];

/// Copies a client's request: reads its body, and keeps the headers that are for the service.
pub(crate) async fn copy(request: Request) -> Result<Outgoing, Problem> {
    let (parts, body) = request.into_parts();
    let target = parts.uri.path_and_query().map_or("/", |target| target.as_str()).to_owned();
    // Prevent path traversal: a URL with `..` or `\` would reach a different route than the one authorized.
    let url = Url::parse(&format!("http://instance{target}"));
    if url.is_ok_and(|url| url.path() != parts.uri.path()) {
        return Err(Problem::not_found(format!("no route matches {}", parts.uri.path())));
    }
    let headers = only(&parts.headers, &REQUEST_HEADERS);
    Ok(Outgoing { method: parts.method, target, headers, body: read_body(body).await? })
}

/// Returns those headers of a service's response that are for the client.
pub(super) fn headers_for_client(headers: &HeaderMap) -> HeaderMap {
    only(headers, &RESPONSE_HEADERS)
}

fn only(headers: &HeaderMap, names: &[&'static str]) -> HeaderMap {
    let values =
        |name| headers.get_all(name).iter().map(move |value| (HeaderName::from_static(name), value.clone()));
    names.iter().copied().flat_map(values).collect()
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    fn request(path: &str) -> Request {
        let request =
            Request::builder().uri(path).header("connection", "keep-alive, x-mine").header("x-mine", "1");
        let request = request.header("authorization", "Bearer presenter").header("lock-strategy", "raft");
        let request = request.header("traceparent", service_kit::traces::new_traceparent());
        request.body(Body::from("hello")).expect("a request")
    }

    #[tokio::test]
    async fn a_copy_has_only_the_headers_that_the_services_read() {
        let copy = copy(request("/v1/events?limit=1")).await.expect("small");
        assert_eq!(
            copy.headers.keys().map(HeaderName::as_str).collect::<Vec<_>>(),
            ["lock-strategy", "traceparent"]
        );
        assert_eq!((copy.target.as_str(), &copy.body[..]), ("/v1/events?limit=1", &b"hello"[..]));
    }

    #[tokio::test]
    async fn path_traversal_is_rejected() {
        for path in
            ["/v1/events/..", "/v1/events/%2e%2e", "/v1/purchases/..\\x/cancel", "/v1/purchases/./cancel"]
        {
            assert_eq!(copy(request(path)).await.expect_err(path).slug, "not-found", "{path}");
        }
    }

    #[tokio::test]
    async fn a_body_over_64_kib_is_refused() {
        let body = Body::from(vec![b' '; 64 * 1024 + 1]);
        let request = Request::builder().uri("/").body(body).expect("a request");
        assert_eq!(copy(request).await.expect_err("too large").slug, "body-too-large");
    }
}
