//! Proxying: load balancing, failover, access control and load shedding.

use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::{any, get, post};
use boxoffice::Config;
use serde_json::{Value, json};
use service_kit::{PresenterArgs, Secret};
use testkit::DEADLINE;
use tokio::sync::Barrier;
use tokio_util::sync::CancellationToken;

use crate::stub::{FrontDoor, Mode, Stub, config, unreachable_url};

async fn two_inventories() -> (Stub, Stub, FrontDoor) {
    let (a, b) = (Stub::echo("a"), Stub::echo("b"));
    let door = FrontDoor::open(Config { inventory_urls: vec![a.url(), b.url()], ..config() }).await;
    (a, b, door)
}

#[tokio::test]
async fn requests_are_spread_over_the_instances() {
    let (a, b, door) = two_inventories().await;
    for _ in 0..60 {
        assert_eq!(door.get("/v1/events").await.status(), 200);
    }
    let (a, b) = (a.count("GET /v1/events"), b.count("GET /v1/events"));
    assert_eq!(a + b, 60);
    assert!(a > 5, "{a} and {b}");
    assert!(b > 5, "{a} and {b}");
}

#[tokio::test]
async fn proxying_keeps_the_url_and_body_and_filters_the_headers() {
    let (a, b, door) = two_inventories().await;
    b.stop().await;
    let response = door
        .http
        .post(door.url("/v1/events?x=a%20b"))
        .header("origin", format!("http://{}", door.addr))
        .header("authorization", "Bearer presenter")
        .header("lock-strategy", "none")
        .header("connection", "close, x-secret")
        .header("x-secret", "1")
        .body("{\"some\": \"body\"}")
        .send()
        .await
        .expect("an answer");
    assert_eq!(response.headers()["served-by"], "a");
    assert!(!response.headers().contains_key("x-hop"), "about the connection behind, not about this one");
    let answer: Value = response.json().await.expect("JSON");
    assert_eq!(answer["uri"], "/v1/events?x=a%20b");
    assert_eq!(answer["body"], "{\"some\": \"body\"}");
    let hit = a.hits().into_iter().find(|hit| hit.line.starts_with("POST")).expect("it arrived");
    assert_eq!(hit.headers["lock-strategy"], "none");
    assert_eq!(hit.headers["host"].to_str().ok(), Some(a.addr.to_string().as_str()));
    assert!(hit.headers.contains_key("traceparent"), "a trace begins at the front door");
    for kept in ["x-secret", "origin", "authorization"] {
        assert!(!hit.headers.contains_key(kept), "{kept} is for the front door");
    }
}

#[tokio::test]
async fn a_stopped_instance_is_skipped_until_it_recovers() {
    let (a, b, door) = two_inventories().await;
    let (addr, url) = (a.addr, a.url());
    door.wait_for_health(&url, "up").await;
    a.stop().await;
    for _ in 0..30 {
        let answer = door.http.post(door.url("/v1/events")).body("x").send().await.expect("an answer");
        assert_eq!(answer.status(), 200, "what was never sent may go elsewhere, a bare POST too");
    }
    door.wait_for_health(&url, "down").await;
    let a = Stub::at(addr, Router::new().fallback(any(|| async { "a" })));
    door.wait_for_health(&url, "up").await;
    testkit::eventually(DEADLINE, "it gets requests again", async || {
        door.get("/v1/events").await;
        (a.count("GET /v1/events") > 0).then_some(())
    })
    .await;
    assert_eq!(b.count("POST /v1/events"), 30);
}

#[tokio::test]
async fn only_idempotent_requests_are_retried_after_a_lost_response() {
    let (a, b) = (Stub::echo("a"), Stub::echo("b"));
    let urls = || vec![a.url(), b.url()];
    let door = FrontDoor::open(Config { checkout_urls: urls(), inventory_urls: urls(), ..config() }).await;
    a.set(Mode::DropsResponses);
    b.set(Mode::Unready); // so that `a` is asked first
    door.wait_for_health(&b.url(), "unready").await;
    let send = |method: reqwest::Method, path: &str, key: Option<&'static str>| {
        let mut request = door.http.request(method, door.url(path));
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        async move { request.send().await.expect("an answer") }
    };
    let asked = |line: &str| (a.count(line), b.count(line));
    assert_eq!(send(reqwest::Method::GET, "/v1/events/gala", None).await.status(), 200, "it only reads");
    assert_eq!(asked("GET /v1/events/gala"), (1, 1));
    assert_eq!(
        send(reqwest::Method::POST, "/v1/purchases", Some("k")).await.status(),
        200,
        "a key makes it safe"
    );
    assert_eq!(asked("POST /v1/purchases"), (1, 1));
    assert_eq!(send(reqwest::Method::POST, "/v1/purchases/1/cancel", None).await.status(), 200);
    assert_eq!(asked("POST /v1/purchases/1/cancel"), (1, 1));

    // Only checkout reads the key.
    for (path, key) in [("/v1/purchases", None), ("/v1/events", Some("k"))] {
        let before = asked(&format!("POST {path}"));
        let unknown = send(reqwest::Method::POST, path, key).await;
        assert_eq!(unknown.status(), 503);
        assert!(unknown.headers().contains_key("retry-after"));
        let problem: Value = unknown.json().await.expect("a problem");
        assert_eq!(problem["type"], "/problems/outcome-unknown");
        assert_eq!(asked(&format!("POST {path}")), (before.0 + 1, before.1), "not sent a second time");
    }
}

#[tokio::test]
async fn a_lost_response_leaves_the_outcome_unknown_if_the_next_instance_is_down() {
    let a = Stub::echo("a");
    a.set(Mode::DropsResponses);
    let door = FrontDoor::open(Config { inventory_urls: vec![a.url(), unreachable_url()], ..config() }).await;
    door.wait_for_health(&unreachable_url(), "down").await;
    let answer = door.get("/v1/events").await;
    let problem: Value = answer.json().await.expect("a problem");
    assert_eq!(problem["type"], "/problems/outcome-unknown", "{problem}");
}

#[tokio::test]
async fn a_lost_response_leaves_the_outcome_unknown_if_the_next_instance_is_busy() {
    let busy = async || service_kit::Problem::busy("lock-unavailable", std::time::Duration::from_secs(1));
    let (a, b) = (Stub::echo("a"), Stub::with(axum::Router::new().fallback(busy)));
    a.set(Mode::DropsResponses);
    b.set(Mode::Unready); // so that `a` is asked first
    let door = FrontDoor::open(Config { checkout_urls: vec![a.url(), b.url()], ..config() }).await;
    door.wait_for_health(&b.url(), "unready").await;
    door.wait_for_health(&a.url(), "up").await;
    let answer = door.http.post(door.url("/v1/purchases")).header("idempotency-key", "k").send().await;
    let problem: Value = answer.expect("an answer").json().await.expect("a problem");
    assert_eq!((a.count("POST"), b.count("POST")), (1, 1));
    assert_eq!(problem["type"], "/problems/outcome-unknown", "{problem}");
}

#[tokio::test]
async fn an_unreachable_service_returns_503_with_retry_after() {
    let door = FrontDoor::open(config()).await;
    for (path, slug) in [("/v1/events", "inventory-unavailable"), ("/v1/purchases/p", "checkout-unavailable")]
    {
        let response = door.get(path).await;
        assert_eq!(response.status(), 503, "{path}");
        assert!(response.headers().contains_key("retry-after"), "{path}");
        let problem: Value = response.json().await.expect("a problem");
        assert_eq!(problem["type"], format!("/problems/{slug}"));
        assert_eq!(problem["instance"], path);
    }
}

#[tokio::test]
async fn beyond_loopback_the_presenters_routes_and_headers_require_the_token() {
    let all = Stub::echo("all");
    let urls = || vec![all.url()];
    let presenter = PresenterArgs { presenter_token: Secret::new("presenter") };
    let door =
        FrontDoor::open(Config { checkout_urls: urls(), inventory_urls: urls(), presenter, ..config() })
            .await;
    let send = async |method: &str, path: &str, header: Option<(&'static str, &'static str)>, token: &str| {
        let request = door.http.request(method.parse().expect("a method"), door.url(path)).bearer_auth(token);
        let request = header.into_iter().fold(request, |request, (name, value)| request.header(name, value));
        request.send().await.expect("an answer")
    };
    for (method, path, header) in [
        ("POST", "/v1/events", None),
        ("POST", "/v1/rounds", None),
        ("PUT", "/v1/faults/inventory.after-hold", None),
        ("DELETE", "/v1/faults/inventory.after-hold", None),
        ("POST", "/v1/purchases", Some(("lock-strategy", "none"))),
        ("POST", "/v1/purchases", Some(("payment-key", "fresh"))),
        ("POST", "/v1/purchases", Some(("fault", "inventory.after-hold=exit"))),
        ("GET", "/v1/events", Some(("fault", "inventory.after-hold=exit"))),
    ] {
        let refused = send(method, path, header, "a-guess").await;
        assert_eq!(refused.status(), 401, "{method} {path} {header:?}");
        assert_eq!(refused.headers()["www-authenticate"], "Bearer");
        let let_in = send(method, path, header, "presenter").await;
        assert_ne!(let_in.status(), 401, "{method} {path} {header:?}");
    }
    assert_eq!(send("POST", "/v1/purchases", Some(("lock-strategy", "raft")), "").await.status(), 200);
    assert_eq!(send("GET", "/v1/events", None, "").await.status(), 200);

    let open = Config { listen: ([0, 0, 0, 0], 0).into(), ..config() };
    let refused = boxoffice::start(open, CancellationToken::new()).await;
    assert!(refused.is_err(), "a front door that others can reach has a presenter's token");
}

#[tokio::test]
async fn a_rejection_is_proxied_with_its_body_and_headers() {
    let busy = || async {
        let headers = [("retry-after", "3"), ("content-type", "application/problem+json")];
        (StatusCode::CONFLICT, headers, r#"{"type":"/problems/purchase-in-progress"}"#).into_response()
    };
    let checkout = Stub::with(Router::new().route("/v1/purchases", post(busy)));
    let door = FrontDoor::open(Config { checkout_urls: vec![checkout.url()], ..config() }).await;
    let response = door.http.post(door.url("/v1/purchases")).send().await.expect("an answer");
    assert_eq!(
        (response.status().as_u16(), &response.headers()["retry-after"]),
        (409, &"3".parse().expect("3"))
    );
    assert_eq!(response.text().await.expect("a body"), r#"{"type":"/problems/purchase-in-progress"}"#);
}

#[tokio::test]
async fn a_body_over_64_kib_is_not_forwarded() {
    let (a, b, door) = two_inventories().await;
    let large =
        door.http.post(door.url("/v1/events")).body(vec![b' '; 1_000_000]).send().await.expect("an answer");
    assert_eq!(large.status(), 413);
    assert_eq!(a.count("POST") + b.count("POST"), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_requests_are_proxied_concurrently() {
    service_kit::limits::raise_nofile();
    let (a, b) = send_concurrently(1000).await;
    assert_eq!(a + b, 1000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_instance_with_fewer_open_requests_gets_the_next() {
    let (a, b) = send_concurrently(100).await;
    assert_eq!(a + b, 100, "{a} and {b}");
    assert!(a.abs_diff(b) < 20, "{a} and {b}");
}

/// Sends requests to two instances, and returns how many each received. The instances answer when all
/// requests have arrived, so a queue in the front door would block them forever.
async fn send_concurrently(requests: usize) -> (usize, usize) {
    let all_here = Arc::new(Barrier::new(requests));
    let routes = || {
        let all_here = Arc::clone(&all_here);
        Router::new().route(
            "/v1/purchases",
            post(move || async move {
                all_here.wait().await;
                StatusCode::CREATED
            }),
        )
    };
    let (a, b) = (Stub::with(routes()), Stub::with(routes()));
    let door = FrontDoor::open(Config { checkout_urls: vec![a.url(), b.url()], ..config() }).await;
    let requests = (0..requests).map(|_| {
        let request = door.http.post(door.url("/v1/purchases")).header("idempotency-key", "k");
        tokio::spawn(async move { request.send().await.expect("an answer").status().as_u16() })
    });
    let requests: Vec<_> = requests.collect();
    for request in requests {
        assert_eq!(request.await.expect("no panic"), 201);
    }
    (a.count("POST"), b.count("POST"))
}

#[tokio::test]
async fn a_fault_is_armed_on_every_instance_of_its_service() {
    let board = || {
        let point = json!({"point": "inventory.critical-section", "hits": 2, "fired": 1,
            "rule": {"effect": "delay=5ms", "percent": 100, "seed": 0}});
        let board = json!({"enabled": true, "points": [point]});
        Router::new().route("/v1/faults", get(move || async move { axum::Json(board) })).route(
            "/v1/faults/{*point}",
            any(|| async { axum::Json(json!({"enabled": true, "points": []})) }),
        )
    };
    let (a, b) = (Stub::with(board()), Stub::with(board()));
    let door = FrontDoor::open(Config { inventory_urls: vec![a.url(), b.url()], ..config() }).await;
    let arm = |point: &str| {
        let request = door.http.put(door.url(&format!("/v1/faults/{point}")));
        let request = request.header("content-type", "application/json").body(r#"{"effect":"delay=5ms"}"#);
        async move { request.send().await.expect("an answer") }
    };
    assert_eq!(arm("inventory.critical-section").await.status(), 200);
    assert_eq!((a.count("PUT /v1/faults/inventory.critical-section"), b.count("PUT")), (1, 1));

    let shown = door.json("/v1/faults").await;
    assert_eq!(shown["points"][0]["hits"], 4, "{shown}");
    assert_eq!(shown["points"][0]["armed"], 2);
    assert_eq!(shown["unreachable"].as_array().map(Vec::len), Some(4), "checkout, billing, gateway, lock");

    let unknown = arm("kitchen.sink").await;
    assert_eq!(unknown.status(), 404);
    let problem: Value = unknown.json().await.expect("a problem");
    assert_eq!(problem["type"], "/problems/unknown-fault-point");
}

#[thorough::only]
#[tokio::test]
async fn a_fault_is_disarmed_if_its_page_has_closed_before_the_answer() {
    let never_answers = axum::routing::put(std::future::pending::<()>).delete(async || ());
    let instance = Stub::with(Router::new().route("/v1/faults/{*point}", never_answers));
    let door = FrontDoor::open(Config { inventory_urls: vec![instance.url()], ..config() }).await;
    let receives = async |method| {
        let has_come = async || (instance.count(method) > 0).then_some(());
        testkit::eventually(DEADLINE, method, has_come).await;
    };
    let url = door.url("/v1/faults/inventory.after-hold?page=closed");
    let arm = async {
        loop {
            _ = door.http.put(&url).json(&json!({ "effect": "error=503" })).send().await;
        }
    };
    tokio::select! {
        () = arm => {}
        () = receives("PUT") => {}
    }
    receives("DELETE").await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_purchases_leave_room_for_other_requests() {
    service_kit::limits::raise_nofile();
    let routes = Router::new().route("/v1/purchases", post(std::future::pending::<()>));
    let checkout = Stub::with(routes.route("/v1/purchases/p/cancel", post(async || "cancelled")));
    let door =
        FrontDoor::open(Config { checkout_urls: vec![checkout.url()], answer_within: DEADLINE, ..config() })
            .await;
    let posting = |path| door.http.post(door.url(path));
    for sent in 1..=3584 {
        tokio::spawn(posting("/v1/purchases").send());
        // macOS limits the listen backlog to 128 connections.
        if sent % 128 == 0 {
            let have_arrived = async || (checkout.count("POST") == sent).then_some(());
            testkit::eventually(DEADLINE, "open purchases", have_arrived).await;
        }
    }
    testkit::send(posting("/v1/purchases")).await.problem(503, "overloaded");
    testkit::send(posting("/v1/purchases/p/cancel")).await.is(200);
    assert_eq!(door.get("/").await.status(), 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_front_door_repeats_the_answer_of_a_full_queue() {
    let full =
        service_kit::Problem::busy("overloaded", std::time::Duration::from_secs(7)).with("queue_full", true);
    let checkout = Stub::with(Router::new().route("/v1/purchases", post(move || async move { full })));
    let door = FrontDoor::open(Config { checkout_urls: vec![checkout.url()], ..config() }).await;
    let order =
        json!({ "buyer": "ana", "card": "card_ok", "items": [{ "event_id": "gala", "quantity": 1 }] });
    let mut rejections = 0;
    // The rejection is repeated for only a second, which a stall can exceed.
    testkit::repeat_until("a refusal without a call to checkout", async || {
        let calls = checkout.count("POST");
        for key in ["first", "second"] {
            let purchase = door.http.post(door.url("/v1/purchases")).header("idempotency-key", key);
            let refused = testkit::send(purchase.json(&order)).await.problem(503, "overloaded");
            assert_eq!(refused.header("retry-after"), Some("7"));
            rejections += 1;
        }
        (checkout.count("POST") < calls + 2).then_some(())
    })
    .await;
    let metrics = door.get("/metrics").await.text().await.unwrap();
    let counted = format!("route=\"/v1/purchases\",status=\"503\"}} {rejections}\n");
    assert!(metrics.contains(&counted), "{metrics}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_for_a_sold_out_event_wait_at_the_front_door() {
    const FORWARDED_MAX: usize = 16;
    const BUYERS: usize = 20;
    // Only the first request gets its response.
    let respond = async |headers: axum::http::HeaderMap| {
        if headers["idempotency-key"] != "first" {
            std::future::pending::<()>().await;
        }
        ticketing_types::ProblemKind::SoldOut.problem().with("cached", true)
    };
    // After a stall, the front door may have forgotten the event, or may forward without a permit.
    testkit::repeat_until("buyers that wait for a permit", async || {
        let checkout = Stub::with(Router::new().route("/v1/purchases", post(respond)));
        let config = Config { checkout_urls: vec![checkout.url()], answer_within: DEADLINE, ..config() };
        let door = FrontDoor::open(config).await;
        let buying = |key: &str, event: &str| {
            let items = json!([{ "event_id": event, "quantity": 1 }]);
            let order = json!({ "buyer": "ana", "card": "card_ok", "items": items });
            door.http.post(door.url("/v1/purchases")).header("idempotency-key", key).json(&order)
        };
        testkit::send(buying("first", "gala")).await.problem(409, "sold-out");
        for buyer in 0..BUYERS {
            tokio::spawn(buying(&format!("k-{buyer}"), "gala").send());
        }
        let have_arrived = async || {
            let metrics = door.get("/metrics").await.text().await.unwrap();
            let line = metrics.lines().find(|line| line.starts_with("http_requests_in_flight")).unwrap();
            (line.ends_with(&format!(" {BUYERS}")) && checkout.count("POST") > FORWARDED_MAX).then_some(())
        };
        testkit::eventually(DEADLINE, "all buyers at the front door", have_arrived).await;

        testkit::send(buying("first", "opera")).await.problem(409, "sold-out");
        (checkout.count("POST") == FORWARDED_MAX + 2).then_some(())
    })
    .await;
}

fn overloaded_checkout(is_stopping: bool) -> Stub {
    let problem = service_kit::Problem::busy("overloaded", std::time::Duration::from_secs(1));
    let problem = problem.with("stopping", is_stopping);
    Stub::with(Router::new().route("/v1/purchases", post(move || async move { problem })))
}

/// Sends a purchase through a front door that tries these instances in this order.
async fn buy_from(first: &Stub, second: &Stub) -> testkit::Reply {
    second.set(Mode::Unready);
    let door = FrontDoor::open(Config { checkout_urls: vec![first.url(), second.url()], ..config() }).await;
    door.wait_for_health(&second.url(), "unready").await;
    door.wait_for_health(&first.url(), "up").await;
    let reply = testkit::send(door.http.post(door.url("/v1/purchases")).header("idempotency-key", "k")).await;
    assert_eq!(first.count("POST"), 1);
    reply
}

#[tokio::test]
async fn only_a_shutdown_rejection_fails_over_to_the_next_instance() {
    let other = Stub::echo("other");
    buy_from(&overloaded_checkout(false), &other).await.problem(503, "overloaded");
    assert_eq!(other.count("POST"), 0);
    buy_from(&overloaded_checkout(true), &other).await.is(200);
}

#[tokio::test]
async fn the_buyer_gets_the_rejection_if_all_instances_are_stopping() {
    let last = overloaded_checkout(true);
    buy_from(&overloaded_checkout(true), &last).await.problem(503, "overloaded");
    assert_eq!(last.count("POST"), 1);
}

#[tokio::test]
async fn a_shutdown_rejection_after_a_lost_response_leaves_the_outcome_unknown() {
    let first = Stub::echo("first");
    first.set(Mode::DropsResponses);
    assert_eq!(buy_from(&first, &overloaded_checkout(true)).await.slug(), "outcome-unknown");
}
