//! Tests the box office as a proxy: load balancing, failover, access control and load shedding. `a` and `b`
//! are stubs for two instances of one service.

use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderMap, Method, StatusCode, Version};
use axum::response::IntoResponse;
use axum::routing::{any, get, post};
use axum::{Json, Router};
use boxoffice::Config;
use kit_text::Secret;
use serde_json::{Value, json};
use service_core::problem::Problem;
use service_kit::args::PresenterArgs;
use service_kit::hosts::Hosts;
use testkit::DEADLINE;
use tokio::sync::Barrier;
use tokio_util::sync::CancellationToken;

use crate::stub::{BoxOffice, Mode, Stub, config, unreachable_url};

async fn two_inventories() -> (Stub, Stub, BoxOffice) {
    let a = Stub::echo("a");
    let b = Stub::echo("b");
    let office = BoxOffice::start(Config { inventory_urls: vec![a.url(), b.url()], ..config() }).await;
    (a, b, office)
}

#[tokio::test]
async fn requests_are_spread_over_the_instances() {
    let (a, b, office) = two_inventories().await;
    for _ in 0..60 {
        assert_eq!(office.get("/v1/events").await.status(), 200);
    }

    let a_count = a.count("GET /v1/events");
    let b_count = b.count("GET /v1/events");
    assert_eq!(a_count + b_count, 60);
    assert!(a_count > 5, "{a_count} and {b_count}");
    assert!(b_count > 5, "{a_count} and {b_count}");
}

#[tokio::test]
async fn proxying_keeps_the_url_and_body_and_filters_the_headers() {
    let (a, b, office) = two_inventories().await;
    b.stop().await;
    let response = office
        .http
        .post(office.url("/v1/events?x=a%20b"))
        .header("origin", format!("http://{}", office.addr))
        .header("authorization", "Bearer presenter")
        .header("lock-strategy", "none")
        .header("connection", "close, x-secret")
        .header("x-secret", "1")
        .body("{\"some\": \"body\"}")
        .send()
        .await
        .expect("a response");

    assert_eq!(response.headers()["served-by"], "a");
    assert!(!response.headers().contains_key("x-hop"), "hop-by-hop headers are not forwarded");
    let echoed: Value = response.json().await.expect("JSON");
    assert_eq!(echoed["uri"], "/v1/events?x=a%20b");
    assert_eq!(echoed["body"], "{\"some\": \"body\"}");

    let request =
        a.requests().into_iter().find(|request| request.line.starts_with("POST")).expect("a forwarded POST");
    assert_eq!(request.headers["lock-strategy"], "none");
    assert_eq!(request.headers["host"].to_str().ok(), Some(a.addr.to_string().as_str()));
    assert!(request.headers.contains_key("traceparent"), "a trace begins at the box office");
    for name in ["x-secret", "origin", "authorization"] {
        assert!(!request.headers.contains_key(name), "{name} is for the box office");
    }
}

#[tokio::test]
async fn a_stopped_instance_is_skipped_until_it_recovers() {
    let (a, b, office) = two_inventories().await;
    let addr = a.addr;
    let url = a.url();
    office.wait_for_health(&url, "up").await;

    // While `a` is down, `b` gets every request.
    a.stop().await;
    for _ in 0..30 {
        let response = office.http.post(office.url("/v1/events")).body("x").send().await.expect("a response");
        assert_eq!(response.status(), 200, "an unsent request fails over, even a POST without a key");
    }
    office.wait_for_health(&url, "down").await;

    // Restart `a` at the same address.
    let a = Stub::start_at(addr, Router::new().fallback(any(|| async { "a" })));
    office.wait_for_health(&url, "up").await;
    testkit::eventually(DEADLINE, "the restarted instance to get requests", async || {
        office.get("/v1/events").await;
        (a.count("GET /v1/events") > 0).then_some(())
    })
    .await;
    assert_eq!(b.count("POST /v1/events"), 30);
}

#[tokio::test]
async fn only_idempotent_requests_are_retried_after_a_lost_response() {
    let a = Stub::echo("a");
    let b = Stub::echo("b");
    let urls = || vec![a.url(), b.url()];
    let office = BoxOffice::start(Config { checkout_urls: urls(), inventory_urls: urls(), ..config() }).await;
    a.set_mode(Mode::DropsResponses);
    b.set_mode(Mode::Unready); // so that `a` is asked first
    office.wait_for_health(&b.url(), "unready").await;
    let send = |method: Method, path: &str, key: Option<&'static str>| {
        let mut request = office.http.request(method, office.url(path));
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        async move { request.send().await.expect("a response") }
    };
    let request_counts = |line: &str| (a.count(line), b.count(line));

    // Each idempotent request reaches `a`, loses its response, and is retried on `b`.
    assert_eq!(send(Method::GET, "/v1/events/gala", None).await.status(), 200, "a GET is retried");
    assert_eq!(request_counts("GET /v1/events/gala"), (1, 1));
    assert_eq!(send(Method::POST, "/v1/purchases", Some("k")).await.status(), 200, "a key makes it safe");
    assert_eq!(request_counts("POST /v1/purchases"), (1, 1));
    assert_eq!(send(Method::POST, "/v1/purchases/1/cancel", None).await.status(), 200);
    assert_eq!(request_counts("POST /v1/purchases/1/cancel"), (1, 1));

    // These are not idempotent: a purchase without a key, and a new event, because inventory ignores the key.
    for (path, key) in [("/v1/purchases", None), ("/v1/events", Some("k"))] {
        let (a_before, b_before) = request_counts(&format!("POST {path}"));
        let response = send(Method::POST, path, key).await;
        assert_eq!(response.status(), 503);
        assert!(response.headers().contains_key("retry-after"));
        let problem: Value = response.json().await.expect("a problem");
        assert_eq!(problem["type"], "/problems/outcome-unknown");
        assert_eq!(
            request_counts(&format!("POST {path}")),
            (a_before + 1, b_before),
            "the POST is not retried"
        );
    }
}

#[tokio::test]
async fn a_lost_response_leaves_the_outcome_unknown_if_the_next_instance_is_down() {
    let a = Stub::echo("a");
    a.set_mode(Mode::DropsResponses);
    let office =
        BoxOffice::start(Config { inventory_urls: vec![a.url(), unreachable_url()], ..config() }).await;
    office.wait_for_health(&unreachable_url(), "down").await;

    let response = office.get("/v1/events").await;
    let problem: Value = response.json().await.expect("a problem");
    assert_eq!(problem["type"], "/problems/outcome-unknown", "{problem}");
}

#[tokio::test]
async fn a_lost_response_leaves_the_outcome_unknown_if_the_next_instance_is_busy() {
    let busy = async || Problem::busy("lock-unavailable", Duration::from_secs(1));
    let a = Stub::echo("a");
    let b = Stub::start(Router::new().fallback(busy));
    a.set_mode(Mode::DropsResponses);
    b.set_mode(Mode::Unready); // so that `a` is asked first
    let office = BoxOffice::start(Config { checkout_urls: vec![a.url(), b.url()], ..config() }).await;
    office.wait_for_health(&b.url(), "unready").await;
    office.wait_for_health(&a.url(), "up").await;

    let response = office.http.post(office.url("/v1/purchases")).header("idempotency-key", "k").send().await;
    let problem: Value = response.expect("a response").json().await.expect("a problem");
    assert_eq!((a.count("POST"), b.count("POST")), (1, 1));
    assert_eq!(problem["type"], "/problems/outcome-unknown", "{problem}");
}

#[tokio::test]
async fn an_unreachable_service_returns_503_with_retry_after() {
    let office = BoxOffice::start(config()).await;
    for (path, slug) in [("/v1/events", "inventory-unavailable"), ("/v1/purchases/p", "checkout-unavailable")]
    {
        let response = office.get(path).await;
        assert_eq!(response.status(), 503, "{path}");
        assert!(response.headers().contains_key("retry-after"), "{path}");
        let problem: Value = response.json().await.expect("a problem");
        assert_eq!(problem["type"], format!("/problems/{slug}"));
        assert_eq!(problem["instance"], path);
    }
}

#[tokio::test]
async fn beyond_loopback_the_presenters_routes_and_headers_require_the_token() {
    let services = Stub::echo("all");
    let urls = || vec![services.url()];
    let presenter = PresenterArgs { presenter_token: Secret::new("presenter") };
    let office =
        BoxOffice::start(Config { checkout_urls: urls(), inventory_urls: urls(), presenter, ..config() })
            .await;
    let send = async |method: &str, path: &str, header: Option<(&'static str, &'static str)>, token: &str| {
        let mut request =
            office.http.request(method.parse().expect("a method"), office.url(path)).bearer_auth(token);
        if let Some((name, value)) = header {
            request = request.header(name, value);
        }
        request.send().await.expect("a response")
    };

    let presenter_only = [
        ("POST", "/v1/events", None),
        ("POST", "/v1/rounds", None),
        ("GET", "/v1/audit/gala/statements", None),
        ("PUT", "/v1/faults/inventory.after-hold", None),
        ("DELETE", "/v1/faults/inventory.after-hold", None),
        ("POST", "/v1/purchases", Some(("lock-strategy", "none"))),
        ("POST", "/v1/purchases", Some(("payment-key", "fresh"))),
        ("POST", "/v1/purchases", Some(("fault", "inventory.after-hold=exit"))),
        ("GET", "/v1/events", Some(("fault", "inventory.after-hold=exit"))),
    ];
    for (method, path, header) in presenter_only {
        let rejection = send(method, path, header, "a-guess").await;
        assert_eq!(rejection.status(), 401, "{method} {path} {header:?}");
        assert_eq!(rejection.headers()["www-authenticate"], "Bearer");
        let with_token = send(method, path, header, "presenter").await;
        assert_ne!(with_token.status(), 401, "{method} {path} {header:?}");
    }

    // Buying with `raft` and listing events need no token.
    assert_eq!(send("POST", "/v1/purchases", Some(("lock-strategy", "raft")), "").await.status(), 200);
    assert_eq!(send("GET", "/v1/events", None, "").await.status(), 200);

    let public_config = Config { listen: ([0, 0, 0, 0], 0).into(), ..config() };
    let result = boxoffice::start(public_config, CancellationToken::new()).await;
    assert!(result.is_err(), "a box office that others can reach needs a presenter's token");
}

#[tokio::test]
async fn without_a_token_only_a_direct_local_request_is_the_presenters() {
    let checkout = Stub::echo("checkout");
    let hosts = Hosts::default().and("talk.example").and("localhost.example");
    let office = BoxOffice::start(Config { checkout_urls: vec![checkout.url()], hosts, ..config() }).await;
    let buy = async |strategy: &str, (name, value): (&str, &str)| {
        let request = office.http.post(office.url("/v1/purchases")).header("lock-strategy", strategy);
        request.header(name, value).send().await.expect("a response")
    };

    // An SSH port forward may change the port. The manual's commands send an empty token.
    for header in [
        ("host", "localhost"),
        ("host", "LocalHost:9000"),
        ("host", "127.0.0.1:8080"),
        ("host", "127.0.0.2"),
        ("host", "[::1]:8080"),
        ("authorization", "Bearer "),
    ] {
        assert_eq!(buy("none", header).await.status(), 200, "{header:?}");
    }

    for header in [
        ("host", "talk.example"),
        ("host", "localhost.example"),
        ("host", "192.0.2.7:8080"),
        ("host", "[2001:db8::7]"),
        ("forwarded", "for=192.0.2.7"),
        ("via", "1.1 proxy"),
        ("x-forwarded-for", "127.0.0.1"),
        ("x-forwarded-host", "talk.example"),
        ("x-forwarded-proto", "https"),
        ("x-real-ip", "192.0.2.7"),
    ] {
        let rejection = buy("none", header).await;
        assert_eq!(rejection.status(), 401, "{header:?}");
        assert!(rejection.text().await.expect("a body").contains("--public-url"), "{header:?}");
        assert_eq!(buy("raft", header).await.status(), 200, "a guest may buy: {header:?}");
    }
}

/// With only `proxy_pass`, nginx sends `Host: 127.0.0.1:PORT` and no forwarding header.
#[tokio::test]
async fn without_a_token_a_request_through_a_default_nginx_is_a_guests() {
    let checkout = Stub::echo("checkout");
    let office = BoxOffice::start(Config { checkout_urls: vec![checkout.url()], ..config() }).await;
    let buy = async |strategy: &str, version, origin: Option<&str>| {
        let mut request = office.http.post(office.url("/v1/purchases")).version(version);
        if let Some(origin) = origin {
            request = request.header("origin", origin).header("sec-fetch-site", "same-origin");
        }
        request.header("lock-strategy", strategy).send().await.expect("a response").status()
    };

    // Columns: the HTTP version, the page's origin, and the status for an unsafe strategy.
    let cases = [
        (Version::HTTP_11, None, 200),
        (Version::HTTP_11, Some("http://127.0.0.1:8080"), 200),
        (Version::HTTP_11, Some("http://localhost:9000"), 200),
        (Version::HTTP_11, Some("https://[::1]"), 200),
        (Version::HTTP_11, Some("https://talk.example"), 401),
        (Version::HTTP_11, Some("https://localhost.example"), 401),
        (Version::HTTP_11, Some("http://192.0.2.7"), 401),
        (Version::HTTP_11, Some("null"), 401),
        (Version::HTTP_10, None, 401),
        (Version::HTTP_10, Some("http://127.0.0.1:8080"), 401),
    ];
    for (version, origin, status) in cases {
        assert_eq!(buy("none", version, origin).await, status, "{version:?}, {origin:?}");
        assert_eq!(buy("raft", version, origin).await, 200, "anyone may buy: {version:?}, {origin:?}");
    }
}

#[tokio::test]
async fn a_rejection_is_proxied_with_its_body_and_headers() {
    let busy = || async {
        let headers = [("retry-after", "3"), ("content-type", "application/problem+json")];
        (StatusCode::CONFLICT, headers, r#"{"type":"/problems/purchase-in-progress"}"#).into_response()
    };
    let checkout = Stub::start(Router::new().route("/v1/purchases", post(busy)));
    let office = BoxOffice::start(Config { checkout_urls: vec![checkout.url()], ..config() }).await;
    let response = office.http.post(office.url("/v1/purchases")).send().await.expect("a response");

    assert_eq!(response.status(), 409);
    assert_eq!(response.headers()["retry-after"], "3");
    assert_eq!(response.text().await.expect("a body"), r#"{"type":"/problems/purchase-in-progress"}"#);
}

#[tokio::test]
async fn a_body_over_64_kib_is_not_forwarded() {
    let (a, b, office) = two_inventories().await;
    let response = office
        .http
        .post(office.url("/v1/events"))
        .body(vec![b' '; 1_000_000])
        .send()
        .await
        .expect("a response");
    assert_eq!(response.status(), 413);
    assert_eq!(a.count("POST") + b.count("POST"), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_requests_are_proxied_concurrently() {
    service_kit::limits::raise_nofile();
    let (a_count, b_count) = send_concurrently(1000).await;
    assert_eq!(a_count + b_count, 1000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_instance_with_fewer_open_requests_gets_the_next() {
    let (a_count, b_count) = send_concurrently(100).await;
    assert_eq!(a_count + b_count, 100, "{a_count} and {b_count}");
    assert!(a_count.abs_diff(b_count) < 20, "{a_count} and {b_count}");
}

/// Sends requests to two instances, and returns how many each received. The instances respond when all
/// requests have arrived, so a queue in the box office would block them forever.
async fn send_concurrently(requests: usize) -> (usize, usize) {
    let barrier = Arc::new(Barrier::new(requests));
    let routes = || {
        let barrier = Arc::clone(&barrier);
        Router::new().route(
            "/v1/purchases",
            post(move || async move {
                barrier.wait().await;
                StatusCode::CREATED
            }),
        )
    };
    let a = Stub::start(routes());
    let b = Stub::start(routes());
    let office = BoxOffice::start(Config { checkout_urls: vec![a.url(), b.url()], ..config() }).await;

    let tasks = (0..requests).map(|_| {
        let request = office.http.post(office.url("/v1/purchases")).header("idempotency-key", "k");
        tokio::spawn(async move { request.send().await.expect("a response").status().as_u16() })
    });
    let tasks: Vec<_> = tasks.collect();
    for task in tasks {
        assert_eq!(task.await.expect("no panic"), 201);
    }
    (a.count("POST"), b.count("POST"))
}

#[tokio::test]
async fn a_fault_is_armed_on_every_instance_of_its_service() {
    let fault_routes = || {
        let point = json!({
            "point": "inventory.critical-section",
            "hits": 2,
            "fired": 1,
            "rule": {"effect": "delay=5ms", "percent": 100, "seed": 0}
        });
        let board = json!({"enabled": true, "points": [point]});
        Router::new()
            .route("/v1/faults", get(move || async move { Json(board) }))
            .route("/v1/faults/{*point}", any(|| async { Json(json!({"enabled": true, "points": []})) }))
    };
    let a = Stub::start(fault_routes());
    let b = Stub::start(fault_routes());
    let office = BoxOffice::start(Config { inventory_urls: vec![a.url(), b.url()], ..config() }).await;
    let arm = |point: &str| {
        let request = office.http.put(office.url(&format!("/v1/faults/{point}")));
        let request = request.header("content-type", "application/json").body(r#"{"effect":"delay=5ms"}"#);
        async move { request.send().await.expect("a response") }
    };

    assert_eq!(arm("inventory.critical-section").await.status(), 200);
    assert_eq!((a.count("PUT /v1/faults/inventory.critical-section"), b.count("PUT")), (1, 1));

    // The box office adds up the numbers of both instances.
    let faults = office.get_json("/v1/faults").await;
    assert_eq!(faults["points"][0]["hits"], 4, "{faults}");
    assert_eq!(faults["points"][0]["armed"], 2);
    assert_eq!(faults["unreachable"].as_array().map(Vec::len), Some(4), "checkout, billing, gateway, lock");

    let response = arm("kitchen.sink").await;
    assert_eq!(response.status(), 404);
    let problem: Value = response.json().await.expect("a problem");
    assert_eq!(problem["type"], "/problems/unknown-fault-point");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_fault_is_disarmed_if_its_page_has_closed_before_the_response() {
    let never_responds = axum::routing::put(std::future::pending::<()>).delete(async || ());
    let instance = Stub::start(Router::new().route("/v1/faults/{*point}", never_responds));
    let office = BoxOffice::start(Config { inventory_urls: vec![instance.url()], ..config() }).await;
    let wait_for_request = async |method| {
        let has_arrived = async || (instance.count(method) > 0).then_some(());
        testkit::eventually(DEADLINE, method, has_arrived).await;
    };

    // This page has no event stream, so it counts as closed. Its request is dropped once it is forwarded.
    let url = office.url("/v1/faults/inventory.after-hold?page=closed");
    let arm = async {
        loop {
            _ = office.http.put(&url).json(&json!({ "effect": "error=503" })).send().await;
        }
    };
    tokio::select! {
        () = arm => {}
        () = wait_for_request("PUT") => {}
    }
    wait_for_request("DELETE").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn waiting_purchases_leave_room_for_other_requests() {
    /// The box office's limit on in-flight purchases.
    const PURCHASES_MAX: usize = 3584;
    /// The limit on the listen backlog in macOS.
    const BACKLOG_MAX: usize = 128;

    service_kit::limits::raise_nofile();
    let routes = Router::new().route("/v1/purchases", post(std::future::pending::<()>));
    let checkout = Stub::start(routes.route("/v1/purchases/p/cancel", post(async || "cancelled")));
    let office =
        BoxOffice::start(Config { checkout_urls: vec![checkout.url()], answer_within: DEADLINE, ..config() })
            .await;
    let post_to = |path| office.http.post(office.url(path));

    for sent in 1..=PURCHASES_MAX {
        tokio::spawn(post_to("/v1/purchases").send());
        // Send in batches that fit the listen backlog.
        if sent % BACKLOG_MAX == 0 {
            let have_arrived = async || (checkout.count("POST") == sent).then_some(());
            testkit::eventually(DEADLINE, "open purchases", have_arrived).await;
        }
    }

    // One more purchase is shed, but other requests still get through.
    testkit::send(post_to("/v1/purchases")).await.problem(503, "overloaded");
    testkit::send(post_to("/v1/purchases/p/cancel")).await.is(200);
    assert_eq!(office.get("/").await.status(), 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_box_office_repeats_the_response_of_a_full_queue() {
    let queue_full = Problem::busy("overloaded", Duration::from_secs(7)).with("queue_full", true);
    let checkout = rejecting_checkout(queue_full);
    let office = BoxOffice::start(Config { checkout_urls: vec![checkout.url()], ..config() }).await;
    let order =
        json!({ "buyer": "ana", "card": "card_ok", "items": [{ "event_id": "gala", "quantity": 1 }] });

    let mut rejections = 0;
    // The rejection is repeated for only a second, so try again if the test machine stalls.
    testkit::repeat_until("a refusal without a call to checkout", async || {
        let calls = checkout.count("POST");
        for key in ["first", "second"] {
            let purchase = office.http.post(office.url("/v1/purchases")).header("idempotency-key", key);
            let rejection = testkit::send(purchase.json(&order)).await.problem(503, "overloaded");
            assert_eq!(rejection.header("retry-after"), Some("7"));
            rejections += 1;
        }
        (checkout.count("POST") < calls + 2).then_some(())
    })
    .await;
    let metrics = office.get("/metrics").await.text().await.unwrap();
    let expected_sample = format!("route=\"/v1/purchases\",status=\"503\"}} {rejections}\n");
    assert!(metrics.contains(&expected_sample), "{metrics}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_for_a_sold_out_event_wait_at_the_box_office() {
    /// How many requests for sold-out events the box office forwards at once.
    const FORWARDED_MAX: usize = 16;
    const BUYERS: usize = 20;

    // Only the first request gets its response.
    let respond = async |headers: HeaderMap| {
        if headers["idempotency-key"] != "first" {
            std::future::pending::<()>().await;
        }
        ticketing_types::ProblemKind::SoldOut.problem().with("cached", true)
    };

    // Start over if the test machine stalls: the sold-out entry and the wait for a permit both time out.
    testkit::repeat_until("buyers that wait for a permit", async || {
        let checkout = Stub::start(Router::new().route("/v1/purchases", post(respond)));
        let config = Config { checkout_urls: vec![checkout.url()], answer_within: DEADLINE, ..config() };
        let office = BoxOffice::start(config).await;
        let purchase_request = |key: &str, event: &str| {
            let items = json!([{ "event_id": event, "quantity": 1 }]);
            let order = json!({ "buyer": "ana", "card": "card_ok", "items": items });
            office.http.post(office.url("/v1/purchases")).header("idempotency-key", key).json(&order)
        };

        // The first response tells the box office that the event is sold out.
        testkit::send(purchase_request("first", "gala")).await.problem(409, "sold-out");
        for buyer in 0..BUYERS {
            tokio::spawn(purchase_request(&format!("k-{buyer}"), "gala").send());
        }
        let have_arrived = async || {
            let metrics = office.get("/metrics").await.text().await.unwrap();
            let line = metrics.lines().find(|line| line.starts_with("http_requests_in_flight")).unwrap();
            let are_all_in_flight = line.ends_with(&format!(" {BUYERS}"));
            (are_all_in_flight && checkout.count("POST") > FORWARDED_MAX).then_some(())
        };
        testkit::eventually(DEADLINE, "all buyers at the box office", have_arrived).await;

        // Another event does not wait. The count includes both requests with the key "first".
        testkit::send(purchase_request("first", "opera")).await.problem(409, "sold-out");
        (checkout.count("POST") == FORWARDED_MAX + 2).then_some(())
    })
    .await;
}

/// Starts a checkout stub that rejects purchases because it is overloaded.
fn overloaded_checkout() -> Stub {
    rejecting_checkout(overloaded().with("stopping", false))
}

/// Starts a checkout stub that rejects purchases because it is shutting down.
fn stopping_checkout() -> Stub {
    rejecting_checkout(overloaded().with("stopping", true))
}

fn overloaded() -> Problem {
    Problem::busy("overloaded", Duration::from_secs(1))
}

fn rejecting_checkout(problem: Problem) -> Stub {
    Stub::start(Router::new().route("/v1/purchases", post(move || async move { problem })))
}

/// Sends a purchase through a box office that tries these instances in this order.
async fn buy_from(first: &Stub, second: &Stub) -> testkit::Reply {
    second.set_mode(Mode::Unready);
    let office =
        BoxOffice::start(Config { checkout_urls: vec![first.url(), second.url()], ..config() }).await;
    office.wait_for_health(&second.url(), "unready").await;
    office.wait_for_health(&first.url(), "up").await;
    let reply =
        testkit::send(office.http.post(office.url("/v1/purchases")).header("idempotency-key", "k")).await;
    assert_eq!(first.count("POST"), 1);
    reply
}

#[tokio::test]
async fn only_a_shutdown_rejection_fails_over_to_the_next_instance() {
    let other = Stub::echo("other");
    buy_from(&overloaded_checkout(), &other).await.problem(503, "overloaded");
    assert_eq!(other.count("POST"), 0);
    buy_from(&stopping_checkout(), &other).await.is(200);
}

#[tokio::test]
async fn the_buyer_gets_the_rejection_if_all_instances_are_stopping() {
    let last = stopping_checkout();
    buy_from(&stopping_checkout(), &last).await.problem(503, "overloaded");
    assert_eq!(last.count("POST"), 1);
}

#[tokio::test]
async fn a_shutdown_rejection_after_a_lost_response_leaves_the_outcome_unknown() {
    let first = Stub::echo("first");
    first.set_mode(Mode::DropsResponses);
    assert_eq!(buy_from(&first, &stopping_checkout()).await.slug(), "outcome-unknown");
}
