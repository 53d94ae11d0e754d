//! Tests the HTTP API of rounds, the box office's short load tests. The crate `buyers` tests what a round
//! does.

use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use boxoffice::Config;
use serde_json::{Value, json};
use testkit::DEADLINE;

use crate::stub::{BoxOffice, Stub, config};

/// The response to `POST /v1/rounds`.
struct StartResponse {
    status: u16,
    location: Option<String>,
    body: Value,
}

async fn start_round(office: &BoxOffice, body: Value) -> StartResponse {
    let response = office.http.post(office.url("/v1/rounds")).json(&body).send().await.expect("a response");
    let location = response.headers().get("location").and_then(|v| v.to_str().ok()).map(str::to_owned);
    StartResponse { status: response.status().as_u16(), location, body: response.json().await.expect("JSON") }
}

fn round_request(strategy: &str) -> Value {
    json!({"strategy": strategy, "capacity": 1, "buyers": 2, "retry_storm": false})
}

#[tokio::test]
async fn a_second_round_is_rejected_while_the_first_runs() {
    // The event cannot be created, so the first round keeps retrying.
    let office = BoxOffice::start(config()).await;
    let first = start_round(&office, round_request("raft")).await;
    assert_eq!(first.status, 202);
    assert_eq!(first.body["status"], "running");
    let location = first.location.expect("a Location header");
    assert_eq!(office.get_json(&location).await["id"], first.body["id"]);

    let response = start_round(&office, round_request("none")).await;
    assert_eq!(response.status, 409);
    assert_eq!(response.body["type"], "/problems/round-running");
    assert_eq!(response.body["round"], first.body["id"]);
    assert_eq!(office.get_json("/v1/rounds").await["rounds"].as_array().map(Vec::len), Some(1));

    office.stop().await; // does not wait for the round's retries to end
}

#[tokio::test]
async fn a_strategy_that_is_not_available_is_skipped_with_its_reason() {
    let create_event = async |Json(event): Json<Value>| {
        let view = json!({
            "id": event["id"],
            "name": event["name"],
            "capacity": 1,
            "price": event["price"],
            "available": 1,
            "held": 0,
            "sold": 0,
            "returned": 0,
            "resell_cancelled": false,
            "oversold": 0,
            "availability": "available",
            "created_at": "2026-11-30T12:00:00Z"
        });
        (StatusCode::CREATED, Json(view))
    };
    let reject_purchase = async || {
        let problem = r#"{"type":"/problems/strategy-unavailable","status":503,"detail":"no lock cluster"}"#;
        (StatusCode::SERVICE_UNAVAILABLE, [("content-type", "application/problem+json")], problem)
    };
    let inventory = Stub::start(Router::new().route("/v1/events", post(create_event)));
    let checkout = Stub::start(Router::new().route("/v1/purchases", post(reject_purchase)));
    let config =
        Config { inventory_urls: vec![inventory.url()], checkout_urls: vec![checkout.url()], ..config() };
    let office = BoxOffice::start(config).await;

    let location = start_round(&office, round_request("raft")).await.location.expect("a Location header");
    testkit::eventually(DEADLINE, "the round is over", async || {
        (office.get_json(&location).await["status"] == "skipped").then_some(())
    })
    .await;
    assert_eq!(office.get_json(&location).await["detail"], "no lock cluster");

    // A skipped round still starts its second round.
    let mut two_rounds = round_request("raft");
    two_rounds["then"] = json!({"strategy": "atomic"});
    let location = start_round(&office, two_rounds).await.location.expect("a Location header");
    let first = testkit::eventually(DEADLINE, "the first round is over", async || {
        Some(office.get_json(&location).await).filter(|first| first["status"] != "running")
    })
    .await;

    // The second request differs only in its strategy, and has no `then`.
    let second = office.get_json(&format!("/v1/rounds/{}", first["next"].as_str().expect("an id"))).await;
    let mut expected = first["request"].clone();
    let then = expected.as_object_mut().expect("an object").remove("then").expect("the request keeps `then`");
    expected["strategy"] = then["strategy"].clone();
    assert_eq!(second["request"], expected);
}

#[tokio::test]
async fn clearing_the_stage_cancels_the_second_round() {
    let office = BoxOffice::start(config()).await;
    let mut two_rounds = round_request("none");

    // The second round is validated before the first one starts.
    two_rounds["then"] = json!({"strategy": "mutex"});
    assert_eq!(start_round(&office, two_rounds.clone()).await.body["type"], "/problems/unknown-strategy");

    two_rounds["then"] = json!({"strategy": "raft"});
    let location = start_round(&office, two_rounds).await.location.expect("a Location header");
    office.http.delete(office.url("/v1/stage")).send().await.expect("a response");

    let first = office.get_json(&location).await;
    assert_eq!(first["status"], "running");
    assert_eq!(first["request"].get("then"), None);
}

#[tokio::test]
async fn an_invalid_round_is_rejected() {
    let office = BoxOffice::start(config()).await;

    let response = start_round(&office, round_request("mutex")).await;
    assert_eq!(response.status, 400);
    assert_eq!(response.body["type"], "/problems/unknown-strategy");

    let response = start_round(&office, json!({"strategy": "raft", "capacity": 1001, "buyers": 0})).await;
    assert_eq!(response.status, 400);
    assert_eq!(response.body["type"], "/problems/invalid-request");
    assert_eq!(response.body["errors"][0]["pointer"], "/capacity");

    let response = start_round(&office, json!({"strategy": "raft", "capacity": "many", "buyers": 1})).await;
    assert_eq!(response.status, 400);
    assert_eq!(office.get("/v1/rounds/round-0").await.status(), 404);
}
