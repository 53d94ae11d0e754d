//! Tests how the box office reports the shop's state: its readiness check, the topology (all instances and
//! their health), and the server-sent events of `/v1/stream`.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use boxoffice::Config;
use reqwest::Response;
use serde_json::{Value, json};
use service_kit::hosts::Hosts;
use testkit::DEADLINE;
use tokio_util::sync::CancellationToken;

use crate::stub::{BoxOffice, Mode, Stub, config, leader_routes, lock_args};

/// Shorter than the 4 seconds for which a graceful shutdown drains in-flight requests.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);
/// The box office's limit on concurrent streams.
const STREAMS_MAX: usize = 256;

#[tokio::test]
async fn the_box_office_is_ready_when_a_purchase_would_work() {
    let services = Stub::echo("all");
    let node = Stub::start(leader_routes(1));

    // The lock cluster alone is not enough.
    let office = BoxOffice::start(Config { cluster: lock_args(vec![node.url()]), ..config() }).await;
    let response = office.get("/readyz").await;
    assert_eq!(response.status(), 503);

    // One stub stands in for all four services.
    let urls = || vec![services.url()];
    let office = BoxOffice::start(Config {
        checkout_urls: urls(),
        inventory_urls: urls(),
        billing_urls: urls(),
        gateway_url: services.url(),
        cluster: lock_args(vec![node.url()]),
        ..config()
    })
    .await;
    testkit::eventually(DEADLINE, "ready", async || {
        (office.get("/readyz").await.status() == 200).then_some(())
    })
    .await;

    let topology = office.get_json("/v1/topology").await;
    assert_eq!(topology["cluster"]["leader"], 1);
    assert_eq!(topology["cluster"]["term"], 3);
    assert_eq!(topology["services"].as_array().map(Vec::len), Some(4));
}

#[tokio::test]
async fn the_status_of_a_lock_node_is_read_again_while_a_check_waits_for_a_majority() {
    // This member never responds to a readiness check, and its term counts the status requests.
    let readiness_checks = Arc::new(AtomicU64::new(0));
    let status_reads = Arc::new(AtomicU64::new(0));
    let check_counter = readiness_checks.clone();
    let ready = async move || {
        check_counter.fetch_add(1, SeqCst);
        std::future::pending::<()>().await;
    };
    let status = async move || {
        Json(json!({
            "id": 1,
            "role": "leader",
            "term": status_reads.fetch_add(1, SeqCst),
            "members": [],
            "replication": [],
            "changing_members": false,
            "sessions": 0,
            "locks": 0,
            "holders": 0,
            "waiters": 0,
            "cluster_time_ms": 0,
            "requests_waiting": 0,
            "commands_queued": 0
        }))
    };
    let routes = Router::new().route("/v1/cluster", get(status)).route("/readyz", get(ready));
    let listener = service_kit::server::bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let node = service_kit::server::serve(listener, routes, Hosts::default(), CancellationToken::new());
    let office =
        BoxOffice::start(Config { cluster: lock_args(vec![format!("http://{}", node.addr)]), ..config() })
            .await;

    // Each check also reads the status once. A lead of more than two must come from polling during a check.
    testkit::eventually(DEADLINE, "more status reads than checks", async || {
        let term = office.get_json("/v1/topology").await["cluster"]["term"].as_u64()?;
        (term > readiness_checks.load(SeqCst) + 2).then_some(())
    })
    .await;
}

#[tokio::test]
async fn the_stream_tells_what_changes_and_ends_with_the_box_office() {
    let event = json!({"id": "gala", "name": "Gala", "capacity": 2, "available": 2});
    let inventory = Stub::start(Router::new().route("/v1/events/gala", get(async move || Json(event))));
    let node = Stub::start(leader_routes(1));
    let config =
        Config { inventory_urls: vec![inventory.url()], cluster: lock_args(vec![node.url()]), ..config() };
    let office = BoxOffice::start(config).await;
    let mut stream = office.get("/v1/stream?event_id=gala").await;
    assert_eq!(stream.headers()["content-type"], "text/event-stream");

    let mut text = String::new();
    let fencing_token = |text: &str| last_event(text, "locks")?[0]["holder"]["fencing_token"].as_u64();
    let has_all_events = |text: &str| {
        last_event(text, "stock").is_some()
            && fencing_token(text).is_some()
            && last_event(text, "topology").is_some()
    };
    let read = async {
        while !has_all_events(&text) {
            text.push_str(&next_chunk(&mut stream).await);
        }
    };
    tokio::time::timeout(DEADLINE, read).await.expect("all events arrive in time");
    assert_eq!(fencing_token(&text), Some(7), "the stub leader's token");
    assert_eq!(last_event(&text, "stock").map(|stock| stock["available"].clone()), Some(json!(2)));
    assert_eq!(text.matches("event: stock").count(), 1, "unchanged stock is not sent again");

    let read_during_shutdown = async { tokio::join!(read_to_end(&mut stream), office.stop()) };
    tokio::time::timeout(SHUTDOWN_TIMEOUT, read_during_shutdown)
        .await
        .expect("an open stream does not delay the shutdown");
}

/// Starts an inventory stub whose stock is the number of the read, so that no two responses are equal.
fn counting_inventory() -> Stub {
    let reads = Arc::new(AtomicU64::new(0));
    let show = async move || Json(reads.fetch_add(1, SeqCst));
    Stub::start(Router::new().route("/v1/events/{id}", get(show)))
}

#[tokio::test]
async fn one_read_of_the_stock_serves_all_streams_of_an_event() {
    let inventory = counting_inventory();
    let office = BoxOffice::start(Config { inventory_urls: vec![inventory.url()], ..config() }).await;
    let mut streams = Vec::new();
    for _ in 0..20 {
        streams.push((office.get("/v1/stream?event_id=gala").await, String::new()));
    }

    // A stream may skip a read if the machine stalls, so there are several tries.
    for _ in 0..10 {
        let next_read = inventory.count("GET /v1/events/gala") as u64;
        let mut reads = Vec::new();
        for (stream, text) in &mut streams {
            reads.push(first_stock_from(stream, text, next_read).await);
        }
        if reads.iter().all(|read| *read == reads[0]) {
            return;
        }
    }
    panic!("each stream got its own read");
}

#[tokio::test]
async fn a_new_stream_gets_no_old_stock_and_the_reads_end_with_the_last_stream() {
    let inventory = counting_inventory();
    let office = BoxOffice::start(Config { inventory_urls: vec![inventory.url()], ..config() }).await;
    let reads = || inventory.count("GET /v1/events/gala");
    let mut first = office.get("/v1/stream?event_id=gala").await;
    first_stock_from(&mut first, &mut String::new(), 0).await;

    // Once another read has begun, the last successful one is over.
    inventory.set_mode(Mode::DropsResponses);
    let reads_before = reads();
    testkit::eventually(DEADLINE, "a failed read", async || (reads() > reads_before).then_some(())).await;
    let second = office.get("/v1/stream?event_id=gala&end_after=0.3s").await.text().await.expect("a body");
    assert_eq!(last_event(&second, "stock"), None);

    // Another event's reads serve as the clock.
    drop(first);
    inventory.set_mode(Mode::Healthy);
    let mut other = office.get("/v1/stream?event_id=ball").await;
    let mut text = String::new();
    for _ in 0..10 {
        let reads_before = reads();
        first_stock_from(&mut other, &mut text, inventory.count("GET /v1/events") as u64 + 2).await;
        if reads() == reads_before {
            return;
        }
    }
    panic!("an event without a stream is still read");
}

#[tokio::test]
async fn a_sale_to_a_phone_is_on_the_stream_and_has_the_strategy_of_its_event() {
    let sell = async |Json(order): Json<Value>| {
        let ticket = json!({"id": "t", "event_id": order["items"][0]["event_id"]});
        let purchase = json!({
            "id": "p",
            "status": "completed",
            "buyer": order["buyer"],
            "items": order["items"],
            "tickets": [ticket]
        });
        (StatusCode::CREATED, Json(purchase))
    };
    let checkout = Stub::start(Router::new().route("/v1/purchases", post(sell)));
    let office = BoxOffice::start(Config { checkout_urls: vec![checkout.url()], ..config() }).await;

    // An event id of the form `room-<strategy>-<suffix>` selects the strategy.
    let order = json!({
        "buyer": "ana",
        "items": [{"event_id": "room-raft-early-1", "quantity": 1}],
        "card": "card_ok"
    });
    let response =
        office.http.post(office.url("/v1/purchases")).json(&order).send().await.expect("a response");
    assert_eq!(response.json::<Value>().await.expect("JSON")["buyer"], "ana");

    let requests = checkout.requests();
    let forwarded = requests.iter().find(|request| request.line.starts_with("POST")).expect("a purchase");
    assert_eq!(forwarded.headers["lock-strategy"], "raft-early");

    let mut stream = office.get("/v1/stream").await;
    let sale = "event: sales\ndata: [{\"event_id\":\"room-raft-early-1\",\"buyer\":\"ana\"";
    read_until(&mut stream, &mut String::new(), sale).await;
}

#[tokio::test]
async fn a_lab_is_on_the_stream_until_a_round_starts() {
    let office = BoxOffice::start(config()).await;
    let show_lab = async |lab: Value| {
        office.http.put(office.url("/v1/lab")).json(&lab).send().await.expect("a response").status().as_u16()
    };
    let mut lab = json!({"title": "Lab 1", "question": "How many?", "guesses": ["1. <b>one</b>"]});
    assert_eq!(show_lab(lab.clone()).await, 204);
    lab["guesses"] = json!("one");
    assert_eq!(show_lab(lab).await, 400);

    let mut stream = office.get("/v1/stream").await;
    let mut text = String::new();
    read_until(&mut stream, &mut text, "event: lab\ndata: {\"title\":\"Lab 1\"").await;

    let round = json!({"strategy": "none", "capacity": 1, "buyers": 1});
    let started = office.http.post(office.url("/v1/rounds")).json(&round).send().await.expect("a response");
    assert_eq!(started.status(), 202);
    read_until(&mut stream, &mut text, "event: lab\ndata: null").await;
}

#[tokio::test]
async fn the_oldest_stream_ends_when_too_many_pages_are_open() {
    let office = BoxOffice::start(config()).await;
    let mut oldest = office.get("/v1/stream").await;
    let mut others = Vec::new();
    for _ in 0..STREAMS_MAX {
        let stream = office.get("/v1/stream").await;
        assert_eq!(stream.status(), 200);
        others.push(stream);
    }

    tokio::time::timeout(DEADLINE, read_to_end(&mut oldest)).await.expect("the oldest stream has ended");
}

/// Returns the data of the last event called `name` in a stream's text, if it has arrived completely.
fn last_event(text: &str, name: &str) -> Option<Value> {
    let (_, rest) = text.rsplit_once(&format!("event: {name}\ndata: "))?;
    let data = rest.lines().next()?;
    serde_json::from_str(data).ok()
}

/// Returns the stream's first stock from [`counting_inventory`] that is at least `read`.
async fn first_stock_from(stream: &mut Response, text: &mut String, read: u64) -> u64 {
    let find = async {
        loop {
            let messages = text.split("event: stock\ndata: ").skip(1);
            let mut reads = messages.filter_map(|rest| rest.split_once('\n')?.0.parse().ok());
            if let Some(found) = reads.find(|found| *found >= read) {
                return found;
            }
            text.push_str(&next_chunk(stream).await);
        }
    };
    tokio::time::timeout(DEADLINE, find).await.expect("the stock arrives in time")
}

async fn next_chunk(stream: &mut Response) -> String {
    let chunk = stream.chunk().await.expect("a chunk").expect("the stream continues");
    String::from_utf8_lossy(&chunk).into_owned()
}

/// Appends the stream's chunks to `text` until that contains `expected`.
async fn read_until(stream: &mut Response, text: &mut String, expected: &str) {
    while !text.contains(expected) {
        let chunk = tokio::time::timeout(DEADLINE, next_chunk(stream)).await.expect(expected);
        text.push_str(&chunk);
    }
}

/// Discards chunks until the stream ends or breaks.
async fn read_to_end(stream: &mut Response) {
    while let Ok(Some(_)) = stream.chunk().await {}
}
