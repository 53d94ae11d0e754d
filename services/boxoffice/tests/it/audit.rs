//! Tests the audit, which cross-checks the records of all four services. By default, their stubs agree that
//! the purchase `p-1` bought the only seat of `gala`. I1, I2 and so on are the invariants in ARCHITECTURE.md.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use axum::extract::Path;
use axum::routing::{get, post};
use axum::{Json, Router};
use boxoffice::Config;
use serde_json::{Value, json};

use crate::stub::{BoxOffice, Stub, config, unreachable_url};

const TIMESTAMP: &str = "2026-11-30T12:00:00Z";

pub(crate) fn price() -> Value {
    json!({"amount_minor": 5000, "currency": "EUR"})
}

fn purchase_details() -> Value {
    json!({
        "card": "card_ok",
        "currency": "EUR",
        "charge_strategy": "raft",
        "ticket_ids": ["t-1"],
        "key_owner": "p-1"
    })
}

/// The one purchase that the stubs agree about.
pub(crate) fn purchase(status: &str) -> Value {
    let now = timestamp::Timestamp::now();
    json!({
        "id": "p-1",
        "buyer": "alice",
        "idempotency_key": "k",
        "status": status,
        "reason": null,
        "amount_minor": 5000,
        "quantity": 1,
        "quantity_all": 1,
        "strategy": "raft",
        "payment_key": "stable",
        "created_at": now,
        "updated_at": now,
        "details": purchase_details()
    })
}

/// Starts an inventory stub that knows only the event `gala`.
fn inventory() -> Stub {
    let event = json!({
        "id": "gala",
        "name": "Gala",
        "capacity": 1,
        "price": price(),
        "available": 0,
        "held": 0,
        "sold": 1,
        "returned": 0,
        "resell_cancelled": false,
        "oversold": 0,
        "availability": "sold_out",
        "created_at": TIMESTAMP
    });
    let hold = json!({
        "id": "p-1",
        "status": "confirmed",
        "quantity": 1,
        "tickets": 1,
        "expires_at": TIMESTAMP,
        "strategy": "raft",
        "fencing_token": 7,
        "details": {"buyer": "alice", "amount": price(), "is_cancelled": false, "ticket_ids": ["t-1"]}
    });
    let records =
        json!({"event": event, "holds": [hold], "stale_tokens_rejected": 2, "accepted_tokens": [7]});
    let not_found = (
        axum::http::StatusCode::NOT_FOUND,
        [("content-type", "application/problem+json")],
        r#"{"type":"/problems/event-not-found","title":"Not found","status":404,"detail":"no such event"}"#,
    );
    Stub::start(
        Router::new()
            .route("/v1/audit-records/gala", get(move || async move { Json(records) }))
            .fallback(get(move || async move { not_found })),
    )
}

/// Starts a checkout stub that reports `p-1` for every event except `nothing`.
fn checkout() -> Stub {
    let records = json!({"purchases": [purchase("completed")]});
    let handler = async move |Path(event): Path<String>| {
        Json(if event == "nothing" { json!({"purchases": []}) } else { records })
    };
    Stub::start(Router::new().route("/v1/audit-records/{id}", get(handler)))
}

/// Starts a billing stub that has captured the payment for `p-1`.
fn billing() -> Stub {
    let request = json!({"buyer": "alice", "amount": price(), "card": "card_ok"});
    let payment = json!({
        "id": "p-1",
        "status": "captured",
        "captured_minor": 5000,
        "refunded_minor": 0,
        "details": {"request": request, "authorization_id": "e-1"}
    });
    let records = json!({"payments": [payment]});
    Stub::start(Router::new().route("/v1/audit-records", post(move || async move { Json(records) })))
}

/// Starts a payment gateway stub whose totals say that `p-1` was charged `captures` times.
fn gateway(captures: i64) -> Stub {
    let handler = async move |Json(lookup): Json<Value>| {
        if lookup["references"] == json!([]) {
            return Json(json!({"totals": []}));
        }
        assert_eq!(lookup["references"], json!(["p-1"]), "a purchase and its hold are asked for once");

        let entries = json!([
            {"id": "e-1", "kind": "authorize", "amount": price(), "card": "card_ok"},
            {"id": "e-2", "kind": "capture", "amount": price(), "card": "card_ok", "authorization_id": "e-1"}
        ]);
        let totals = json!({
            "reference": "p-1",
            "authorizations": captures,
            "voided_authorizations": 0,
            "captures": captures,
            "captured_minor": 5000 * captures,
            "refunded_minor": 0,
            "entries": entries
        });
        Json(json!({"totals": [totals]}))
    };
    Stub::start(Router::new().route("/v1/ledger/lookup", post(handler)))
}

async fn start_box_office(
    inventory: &Stub,
    checkout: &Stub,
    billing: &Stub,
    gateway_url: String,
) -> BoxOffice {
    BoxOffice::start(Config {
        inventory_urls: vec![inventory.url()],
        checkout_urls: vec![checkout.url()],
        billing_urls: vec![billing.url()],
        gateway_url,
        ..config()
    })
    .await
}

#[tokio::test]
async fn records_that_agree_pass() {
    let inventory = inventory();
    let checkout = checkout();
    let billing = billing();
    let gateway = gateway(1);
    let office = start_box_office(&inventory, &checkout, &billing, gateway.url()).await;

    let report = office.get_json("/v1/audit/gala").await;
    assert_eq!(report["verdict"], "pass", "{report:#}");
    assert_eq!(report["sold"], 1);
    assert_eq!(report["charged"], 1);
    assert_eq!(report["stale_tokens_rejected"], 2);
    assert_eq!(report["invariants"]["I2"]["detail"], "1 of 1 seat sold, all to finished purchases");

    // The stubs cannot list their ids.
    assert_eq!(office.get_json("/v1/audit").await["verdict"], "unknown");
}

#[tokio::test]
async fn records_may_be_larger_than_other_responses() {
    let padding = " ".repeat(service_kit::response_body::LEN_MAX);
    let records = json!({"purchases": [purchase("completed")]}).to_string() + &padding;
    let checkout = Stub::start(Router::new().fallback(get(async move || records)));
    let inventory = inventory();
    let billing = billing();
    let gateway = gateway(1);
    let office = start_box_office(&inventory, &checkout, &billing, gateway.url()).await;

    assert_eq!(office.get_json("/v1/audit/gala").await["verdict"], "pass");

    let forwarded = testkit::send(testkit::http_client().get(office.url("/v1/purchases/p-1"))).await;
    let problem = forwarded.body.to_string();
    assert!(problem.contains("outcome-unknown") && problem.contains("limit of 4 MiB"), "{problem}");
}

#[tokio::test]
async fn a_second_capture_in_the_ledger_alone_is_found() {
    let inventory = inventory();
    let checkout = checkout();
    let billing = billing();
    let gateway = gateway(2);
    let office = start_box_office(&inventory, &checkout, &billing, gateway.url()).await;

    let report = office.get_json("/v1/audit/gala").await;
    assert_eq!(report["double_charged"], 1);
    assert_eq!(report["invariants"]["I3"]["verdict"], "fail");
    assert_eq!(report["verdict"], "fail");
}

#[tokio::test]
async fn an_unreachable_ledger_makes_the_payment_invariants_unknown() {
    let inventory = inventory();
    let checkout = checkout();
    let billing = billing();
    let office = start_box_office(&inventory, &checkout, &billing, unreachable_url()).await;

    let report = office.get_json("/v1/audit/gala").await;
    assert_eq!(report["verdict"], "unknown", "{report:#}");
    assert_eq!(report["invariants"]["I1"]["verdict"], "pass");
    assert_eq!(report["invariants"]["I3"]["verdict"], "unknown");
}

#[tokio::test]
async fn the_404_of_a_proxy_does_not_say_that_inventory_has_lost_the_event() {
    let proxy = Stub::start(Router::new().fallback(async || axum::http::StatusCode::NOT_FOUND));
    let checkout = checkout();
    let billing = billing();
    let gateway = gateway(1);
    let office = start_box_office(&proxy, &checkout, &billing, gateway.url()).await;

    assert_eq!(office.get_json("/v1/audit/gala").await["verdict"], "unknown");
}

#[tokio::test]
async fn an_unknown_event_is_404() {
    let inventory = inventory();
    let checkout = checkout();
    let billing = billing();
    let gateway = gateway(1);
    let office = start_box_office(&inventory, &checkout, &billing, gateway.url()).await;

    let response = office.get("/v1/audit/nothing").await;
    assert_eq!(response.status(), 404);
    let problem: Value = response.json().await.expect("a problem");
    assert_eq!(problem["type"], "/problems/event-not-found");
    assert_eq!(office.get("/v1/audit/NOT-AN-ID").await.status(), 400);
}

#[tokio::test]
#[ignore = "slow"]
async fn payments_are_looked_up_a_thousand_at_a_time() {
    let purchase = |n: u32| {
        json!({
            "id": format!("p-{n}"),
            "buyer": "alice",
            "idempotency_key": n.to_string(),
            "status": "rejected",
            "reason": "payment-declined",
            "amount_minor": 5000,
            "quantity": 1,
            "quantity_all": 1,
            "strategy": "raft",
            "payment_key": "stable",
            "created_at": TIMESTAMP,
            "updated_at": TIMESTAMP,
            "details": purchase_details()
        })
    };
    let records = json!({"purchases": (0..2500).map(purchase).collect::<Vec<_>>()});
    let checkout =
        Stub::start(Router::new().route("/v1/audit-records/{id}", get(async move || Json(records))));

    let lookups = Arc::new(AtomicUsize::new(0));
    let lookup_counter = lookups.clone();
    let records = async move || {
        lookup_counter.fetch_add(1, Relaxed);
        Json(json!({"payments": []}))
    };
    let billing = Stub::start(Router::new().route("/v1/audit-records", post(records)));
    let inventory = inventory();
    let office = start_box_office(&inventory, &checkout, &billing, unreachable_url()).await;

    office.get_json("/v1/audit/gala").await;
    // 2,500 purchases need three batches.
    assert_eq!(lookups.load(Relaxed), 3);
}

#[tokio::test]
async fn findings_reveal_no_purchase_id_or_idempotency_key() {
    let id = "0b6b1f3e-5c1d-4a9e-8f5b-2d1c3b4a5968";
    let purchase = json!({
        "id": id,
        "buyer": "alice",
        "idempotency_key": "a-key",
        "status": "completed",
        "reason": null,
        "amount_minor": 5000,
        "quantity": 1,
        "quantity_all": 1,
        "strategy": "none",
        "payment_key": "fresh",
        "created_at": TIMESTAMP,
        "updated_at": TIMESTAMP,
        "details": purchase_details()
    });
    let records = json!({"purchases": [purchase]});
    let checkout = Router::new().route("/v1/audit-records/{id}", get(move || async move { Json(records) }));
    let totals = json!({
        "reference": id,
        "authorizations": 2,
        "captures": 2,
        "voided_authorizations": 0,
        "entries": [],
        "captured_minor": 10000,
        "refunded_minor": 0
    });
    // The ledger reports a double charge, so that the audit has a finding.
    let ledger = json!({"totals": [totals]});
    let gateway = Router::new().route("/v1/ledger/lookup", post(move || async move { Json(ledger) }));
    let checkout = Stub::start(checkout);
    let gateway = Stub::start(gateway);
    let inventory = inventory();
    let billing = billing();
    let office = start_box_office(&inventory, &checkout, &billing, gateway.url()).await;

    let report = office.get_json("/v1/audit/gala").await;
    assert_eq!(report["invariants"]["I3"]["verdict"], "fail", "{report:#}");

    // The finding shows only the end of the id.
    let text = report.to_string();
    assert!(text.contains("…4a5968"), "{text}");
    assert!(!text.contains(id), "{text}");
    assert!(!text.contains("a-key"), "{text}");
}

#[tokio::test]
async fn an_audit_waits_for_a_pending_purchase_as_long_as_it_is_asked_to() {
    // The purchase completes after this many more reads.
    let pending_reads = Arc::new(AtomicUsize::new(usize::MAX));
    let reads_left = pending_reads.clone();
    let records = async move || {
        let status = if reads_left.fetch_sub(1, Relaxed) > 0 { "pending" } else { "completed" };
        Json(json!({"purchases": [purchase(status)]}))
    };
    let checkout = Stub::start(Router::new().route("/v1/audit-records/{id}", get(records)));
    let inventory = inventory();
    let billing = billing();
    let gateway = gateway(1);
    let office = start_box_office(&inventory, &checkout, &billing, gateway.url()).await;

    assert_eq!(office.get_json("/v1/audit/gala").await["verdict"], "unknown");
    assert_eq!(checkout.count("GET /v1/audit-records"), 1);
    assert_eq!(office.get_json("/v1/audit/gala?wait=0.1s").await["verdict"], "unknown");

    pending_reads.store(2, Relaxed);
    assert_eq!(office.get_json("/v1/audit/gala?wait=1m30s").await["verdict"], "pass");

    // Invalid waits are rejected.
    for (wait, cause) in [("5", "with a unit"), ("121s", "the limit is 120s")] {
        let problem = office.get_json(&format!("/v1/audit/gala?wait={wait}")).await;
        assert_eq!(problem["errors"][0]["pointer"], "/wait", "{problem}");
        assert!(problem["detail"].to_string().contains(cause), "{problem}");
    }
}

#[tokio::test]
async fn a_purchase_between_two_reads_counts_as_pending() {
    // Checkout's first response predates the sale that the other services report.
    let reads = Arc::new(AtomicUsize::new(0));
    let sold = purchase("completed");
    let records = async move || {
        let purchases = if reads.fetch_add(1, Relaxed) == 0 { vec![] } else { vec![sold] };
        Json(json!({"purchases": purchases}))
    };
    let checkout = Stub::start(Router::new().route("/v1/audit-records/{id}", get(records)));
    let inventory = inventory();
    let billing = billing();
    let gateway = gateway(1);
    let office = start_box_office(&inventory, &checkout, &billing, gateway.url()).await;

    let report = office.get_json("/v1/audit/gala").await;
    assert_eq!(report["verdict"], "unknown", "{report:#}");
    assert_eq!(report["purchases"]["pending"], 1, "{report:#}");
    assert_eq!(office.get_json("/v1/audit/gala").await["verdict"], "pass");
    assert_eq!(checkout.count("GET /v1/audit-records"), 3, "an audit that passes reads once");
}

#[tokio::test]
async fn an_event_that_inventory_has_lost_fails() {
    let inventory = inventory();
    let checkout = checkout();
    let billing = billing();
    let gateway = gateway(1);
    let office = start_box_office(&inventory, &checkout, &billing, gateway.url()).await;

    // Checkout reports a purchase for this event, but inventory knows only `gala`.
    let report = office.get_json("/v1/audit/lost").await;
    assert_eq!(report["verdict"], "fail", "{report:#}");
    assert_eq!(
        report["invariants"]["I11"]["detail"],
        "checkout has held seats for p-1, but inventory has no such event"
    );
}

#[tokio::test]
async fn the_audit_of_the_shop_searches_all_carts_only_for_an_event_whose_list_is_incomplete() {
    let ids = json!({
        "event_ids": ["ball", "fair", "gala"],
        "purchase_ids": [],
        "incomplete_event_ids": ["fair"],
        "conflicts": []
    });
    let checkout = Stub::start(
        Router::new()
            .route("/v1/audit-ids", get(async move || Json(ids)))
            .route("/v1/audit-records/{id}", get(async || Json(json!({"purchases": []})))),
    );
    let no_ids = json!({"event_ids": [], "purchase_ids": [], "conflicts": []});
    let others = Stub::start(Router::new().route("/v1/audit-ids", get(async move || Json(no_ids))));
    let office = start_box_office(&others, &checkout, &others, others.url()).await;

    assert_eq!(office.get_json("/v1/audit").await["events"], 3);
    let requests = checkout.requests();
    let reads: Vec<_> =
        requests.iter().filter_map(|request| request.line.strip_prefix("GET /v1/audit-records/")).collect();
    assert_eq!(reads, ["ball?listed_only=true", "fair", "gala?listed_only=true"]);
}

#[tokio::test]
#[ignore = "slow"]
async fn an_audit_waits_longer_for_an_events_records_than_other_calls_do() {
    let records = async || {
        tokio::time::sleep(std::time::Duration::from_secs(11)).await;
        Json(json!({"purchases": [purchase("completed")]}))
    };
    let checkout = Stub::start(Router::new().route("/v1/audit-records/{id}", get(records)));
    let inventory = inventory();
    let billing = billing();
    let gateway = gateway(1);
    let office = start_box_office(&inventory, &checkout, &billing, gateway.url()).await;

    assert_eq!(office.get_json("/v1/audit/gala").await["verdict"], "pass");
}
