//! Tests the responses that every service shares: problems for all errors, health checks and metrics.

use axum::{
    Router,
    body::Bytes,
    routing::{get, post},
};
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde_json::Value;
use service_kit::extract::{ApiJson, ApiPath, ApiQuery};
use testkit::http_client;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::{TestService, service, start, start_with};

#[derive(Deserialize)]
struct Order {
    #[allow(dead_code)]
    quantity: std::num::NonZeroU8,
}

#[derive(Deserialize)]
struct Page {
    #[allow(dead_code)]
    limit: Option<u8>,
}

/// Starts a service with one route for each extractor, and one that panics.
fn demo() -> TestService {
    start(
        Router::new()
            .route("/orders", post(async |ApiJson(_): ApiJson<Order>| "made"))
            .route("/orders/{id}", get(async |ApiPath(id): ApiPath<u8>| id.to_string()))
            .route("/pages", get(async |ApiQuery(_): ApiQuery<Page>| "page"))
            .route("/panic", get(|| async { panic!("on purpose") as () })),
    )
}

struct Reply {
    status: StatusCode,
    /// The last part of the problem's `type`, such as `not-found`. Empty for any other response.
    slug: String,
    body: Value,
    headers: reqwest::header::HeaderMap,
}

async fn send(
    demo: &TestService,
    method: Method,
    path: &str,
    headers: &[(&str, &str)],
    body: Option<&str>,
) -> Reply {
    let mut request = http_client().request(method, format!("{}{path}", demo.url));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    if let Some(body) = body {
        request = request.body(body.to_owned());
    }

    let response = request.send().await.unwrap();
    let status = response.status();
    let headers = response.headers().clone();
    let body: Value = serde_json::from_slice(&response.bytes().await.unwrap()).unwrap_or_default();
    let slug = body["type"].as_str().unwrap_or_default().trim_start_matches("/problems/").to_owned();
    Reply { status, slug, body, headers }
}

#[tokio::test]
async fn every_refusal_is_a_problem_with_its_status_and_slug() {
    let demo = demo();
    let json = ("content-type", "application/json");
    let oversized_body = format!("{{\"quantity\": 1, \"pad\": \"{}\"}}", "x".repeat(1 << 20));
    let get = async |path| send(&demo, Method::GET, path, &[], None).await;
    let post = async |path, body| send(&demo, Method::POST, path, &[], body).await;
    let post_order = async |body| send(&demo, Method::POST, "/orders", &[json], Some(body)).await;

    // (description, reply, expected status, expected slug)
    let cases = [
        ("unknown path", get("/nowhere").await, 404, "not-found"),
        ("wrong method", get("/orders").await, 405, "method-not-allowed"),
        ("wrong method at a common endpoint", post("/healthz", None).await, 405, "method-not-allowed"),
        ("no content type", post("/orders", Some("{}")).await, 415, "unsupported-media-type"),
        ("truncated JSON", post_order(r#"{"quantity": "#).await, 400, "invalid-request"),
        ("value out of range", post_order(r#"{"quantity": 0}"#).await, 400, "invalid-request"),
        ("1 MiB body", post_order(oversized_body.as_str()).await, 413, "body-too-large"),
        ("invalid path parameter", get("/orders/first").await, 400, "invalid-request"),
        ("invalid query parameter", get("/pages?limit=300").await, 400, "invalid-request"),
        ("panic", get("/panic").await, 500, "internal"),
    ];
    for (case, reply, status, slug) in cases {
        assert_eq!(reply.status.as_u16(), status, "{case}: {}", reply.body);
        assert_eq!(reply.slug, slug, "{case}: {}", reply.body);
        assert_eq!(reply.headers["content-type"], "application/problem+json", "{case}");
        assert_eq!(reply.body["status"], status, "{case}");
        assert!(reply.body["title"].is_string(), "{case}");
        assert!(reply.body["instance"].as_str().is_some_and(|path| path.starts_with('/')), "{case}");
    }
}

#[tokio::test]
async fn cross_site_and_dns_rebinding_requests_never_reach_the_routes() {
    let demo = demo();
    for (method, header, value, status, slug) in [
        (Method::GET, "host", "rebound.example", 421, "unknown-host"),
        (Method::POST, "origin", "http://evil.example", 403, "cross-site-request"),
        (Method::POST, "sec-fetch-site", "cross-site", 403, "cross-site-request"),
    ] {
        // A request that reached this route would get 500, or 405 for a POST.
        let reply = send(&demo, method, "/panic", &[(header, value)], None).await;
        assert_eq!(reply.status, status, "{header}: {value}");
        assert_eq!(reply.slug, slug, "{header}: {value}");
        assert_eq!(reply.body["instance"], "/panic");
    }
}

#[tokio::test]
async fn a_405_lists_the_allowed_methods() {
    let reply = send(&demo(), Method::GET, "/orders", &[], None).await;
    assert_eq!(reply.headers["allow"], "POST");
}

#[tokio::test]
async fn pointers_name_parameters_too() {
    let demo = demo();
    let reply = send(&demo, Method::GET, "/pages?limit=300", &[], None).await;
    assert_eq!(reply.body["errors"][0]["pointer"], "/limit", "{}", reply.body);
    let reply = send(&demo, Method::GET, "/orders/first", &[], None).await;
    assert_eq!(reply.body["errors"][0]["pointer"], "/id", "{}", reply.body);
}

#[tokio::test]
async fn a_service_shows_its_health_metrics_and_openapi() {
    let demo = demo();
    let http = http_client();
    let get = async |path: &str| http.get(format!("{}{path}", demo.url)).send().await.unwrap();
    assert_eq!(get("/healthz").await.json::<Value>().await.unwrap()["instance"], "demo-1");
    assert_eq!(get("/readyz").await.status(), 200);
    assert_eq!(get("/openapi.json").await.json::<Value>().await.unwrap()["info"]["title"], "demo");
    assert_eq!(get("/pages").await.headers()["served-by"], "demo-1");

    let metrics = get("/metrics").await.text().await.unwrap();
    assert!(metrics.contains("route=\"/pages\""), "{metrics}");
}

#[tokio::test]
async fn a_service_without_its_database_lives_but_is_not_ready() {
    let demo = start_with(Router::new(), service().ready_if("database", (), |()| async { Err("gone") }));
    assert_eq!(send(&demo, Method::GET, "/healthz", &[], None).await.status, 200);

    let reply = send(&demo, Method::GET, "/readyz", &[], None).await;
    assert_eq!(reply.status, 503);
    assert_eq!(reply.slug, "not-ready");
    assert_eq!(reply.headers["retry-after"], "1");
    assert_eq!(reply.body["checks"]["database"]["detail"], "gone");
}

#[tokio::test]
async fn a_stalled_body_does_not_count_against_the_concurrency_limit() {
    let orders = Router::new().route("/orders", post(async |_: Bytes| "made"));
    let demo = start_with(orders, service().in_flight_max(1));
    let address = demo.url.trim_start_matches("http://");

    // This client announces a body, and never sends it.
    let mut stalled_client = TcpStream::connect(address).await.unwrap();
    let head = format!(
        "POST /orders HTTP/1.1\r\nHost: {address}\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n"
    );
    stalled_client.write_all(head.as_bytes()).await.unwrap();
    // The service sends this when it begins to read the body.
    let mut status_line = [0; "HTTP/1.1 100".len()];
    stalled_client.read_exact(&mut status_line).await.unwrap();
    assert_eq!(&status_line, b"HTTP/1.1 100");

    let order = http_client().post(format!("{}/orders", demo.url)).body("an order").send().await.unwrap();
    assert_eq!(order.status(), StatusCode::OK);
}
