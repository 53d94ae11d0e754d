//! Readiness, topology and the stream.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use boxoffice::Config;
use serde_json::{Value, json};
use service_kit::Hosts;
use testkit::DEADLINE;
use tokio_util::sync::CancellationToken;

use crate::stub::{FrontDoor, Stub, config, leading_node, locks};

/// Shorter than the 4 seconds for which a graceful shutdown drains in-flight requests.
const CLOSED_WITHIN: Duration = Duration::from_secs(3);

#[tokio::test]
async fn the_front_door_is_ready_when_a_purchase_would_work() {
    let (a, node) = (Stub::echo("all"), Stub::with(leading_node(1)));
    let door = FrontDoor::open(Config { cluster: locks(vec![node.url()]), ..config() }).await;
    let response = door.get("/readyz").await;
    assert_eq!(response.status(), 503);
    let one = || vec![a.url()];
    let door = FrontDoor::open(Config {
        checkout_urls: one(),
        inventory_urls: one(),
        billing_urls: one(),
        gateway_url: a.url(),
        cluster: locks(vec![node.url()]),
        ..config()
    })
    .await;
    testkit::eventually(DEADLINE, "ready", async || {
        (door.get("/readyz").await.status() == 200).then_some(())
    })
    .await;
    let topology = door.json("/v1/topology").await;
    assert_eq!((&topology["cluster"]["leader"], &topology["cluster"]["term"]), (&json!(1), &json!(3)));
    assert_eq!(topology["services"].as_array().map(Vec::len), Some(4));
}

#[tokio::test]
async fn the_status_of_a_lock_node_is_read_again_while_a_check_waits_for_a_majority() {
    // This member never responds to a readiness check, and its term counts the status requests.
    let (checks, readings) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let counted = checks.clone();
    let ready = async move || {
        counted.fetch_add(1, SeqCst);
        std::future::pending::<()>().await;
    };
    let status = async move || {
        Json(json!({"id": 1, "role": "leader", "term": readings.fetch_add(1, SeqCst),
                "members": [], "replication": [],
            "changing_members": false, "sessions": 0, "locks": 0, "holders": 0,
            "waiters": 0, "cluster_time_ms": 0,
            "requests_waiting": 0, "commands_queued": 0}))
    };
    let routes = Router::new().route("/v1/cluster", get(status)).route("/readyz", get(ready));
    let listener = service_kit::bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let node = service_kit::serve(listener, routes, Hosts::default(), CancellationToken::new());
    let door =
        FrontDoor::open(Config { cluster: locks(vec![format!("http://{}", node.addr)]), ..config() }).await;
    testkit::eventually(DEADLINE, "more readings than checks", async || {
        let term = door.json("/v1/topology").await["cluster"]["term"].as_u64()?;
        (term > checks.load(SeqCst) + 2).then_some(())
    })
    .await;
}

#[tokio::test]
async fn the_stream_tells_what_changes_and_ends_with_the_front_door() {
    let event = |available: i64| json!({"id": "gala", "name": "Gala", "capacity": 2, "available": available});
    let inventory = Stub::with(Router::new().route("/v1/events/gala", get(async move || Json(event(2)))));
    let node = Stub::with(leading_node(1));
    let config =
        Config { inventory_urls: vec![inventory.url()], cluster: locks(vec![node.url()]), ..config() };
    let door = FrontDoor::open(config).await;
    let mut stream = door.get("/v1/stream?event_id=gala").await;
    assert_eq!(stream.headers()["content-type"], "text/event-stream");

    let mut text = String::new();
    let told = |text: &str, name: &str| -> Option<Value> {
        let data = text.split(&format!("event: {name}\ndata: ")).last().filter(|_| text.contains(name))?;
        serde_json::from_str(data.split('\n').next()?).ok()
    };
    let holder = |text: &str| Some(told(text, "locks")?[0]["holder"]["fencing_token"].as_u64()? == 7);
    let read = async {
        while told(&text, "stock").is_none() || holder(&text).is_none() || told(&text, "topology").is_none() {
            let chunk = stream.chunk().await.expect("a chunk").expect("the stream continues");
            text.push_str(&String::from_utf8_lossy(&chunk));
        }
    };
    tokio::time::timeout(DEADLINE, read).await.expect("all events arrive in time");
    assert_eq!(told(&text, "stock").map(|stock| stock["available"].clone()), Some(json!(2)));
    assert_eq!(text.matches("event: stock").count(), 1, "what has not changed is not told again");

    let closing = door.close();
    let (rest, ()) = tokio::time::timeout(CLOSED_WITHIN, async {
        tokio::join!(async { while let Ok(Some(_)) = stream.chunk().await {} }, closing)
    })
    .await
    .expect("an open stream does not hold up the end");
    rest
}

#[tokio::test]
async fn a_sale_to_a_phone_is_on_the_stream_and_has_the_strategy_of_its_event() {
    let sell = async |Json(order): Json<Value>| {
        let ticket = json!({"id": "t", "event_id": order["items"][0]["event_id"]});
        let sold = json!({
            "id": "p",
            "status": "completed",
            "buyer": order["buyer"],
            "items": order["items"],
            "tickets": [ticket]
        });
        (StatusCode::CREATED, Json(sold))
    };
    let checkout = Stub::with(Router::new().route("/v1/purchases", post(sell)));
    let door = FrontDoor::open(Config { checkout_urls: vec![checkout.url()], ..config() }).await;
    let order = json!({
        "buyer": "ana",
        "items": [{"event_id": "room-raft-early-1", "quantity": 1}],
        "card": "card_ok"
    });
    let sold = door.http.post(door.url("/v1/purchases")).json(&order).send().await.expect("an answer");
    assert_eq!(sold.json::<Value>().await.expect("JSON")["buyer"], "ana");
    let hits = checkout.hits();
    let bought = hits.iter().find(|hit| hit.line.starts_with("POST")).expect("a purchase");
    assert_eq!(bought.headers["lock-strategy"], "raft-early");

    let (mut stream, mut text) = (door.get("/v1/stream").await, String::new());
    while !text.contains("event: sales\ndata: [{\"event_id\":\"room-raft-early-1\",\"buyer\":\"ana\"") {
        let chunk = tokio::time::timeout(DEADLINE, stream.chunk()).await.expect("the sale in time");
        text.push_str(&String::from_utf8_lossy(&chunk.expect("a chunk").expect("the stream continues")));
    }
}

#[tokio::test]
async fn a_lab_is_on_the_stream_until_a_round_starts() {
    let door = FrontDoor::open(config()).await;
    let show = async |lab: Value| {
        door.http.put(door.url("/v1/lab")).json(&lab).send().await.expect("an answer").status().as_u16()
    };
    let mut lab = json!({"title": "Lab 1", "question": "How many?", "guesses": ["1. <b>one</b>"]});
    assert_eq!(show(lab.clone()).await, 204);
    lab["guesses"] = json!("one");
    assert_eq!(show(lab).await, 400);

    let (mut stream, mut text) = (door.get("/v1/stream").await, String::new());
    let mut read = async |wanted: &str| {
        while !text.contains(wanted) {
            let chunk = tokio::time::timeout(DEADLINE, stream.chunk()).await.expect(wanted);
            text.push_str(&String::from_utf8_lossy(&chunk.expect("a chunk").expect("the stream continues")));
        }
    };
    read("event: lab\ndata: {\"title\":\"Lab 1\"").await;
    let round = json!({"strategy": "none", "capacity": 1, "buyers": 1});
    let started = door.http.post(door.url("/v1/rounds")).json(&round).send().await.expect("an answer");
    assert_eq!(started.status(), 202);
    read("event: lab\ndata: null").await;
}

#[tokio::test]
async fn the_oldest_stream_ends_when_too_many_pages_are_open() {
    let door = FrontDoor::open(config()).await;
    let mut oldest = door.get("/v1/stream").await;
    let mut others = Vec::new();
    for _ in 0..256 {
        others.push(door.get("/v1/stream").await);
        assert_eq!(others.last().map(|stream| stream.status().as_u16()), Some(200));
    }
    let end = async { while let Ok(Some(_)) = oldest.chunk().await {} };
    tokio::time::timeout(DEADLINE, end).await.expect("the oldest stream has ended");
}
