//! Invalid requests get a specific error, and charge nothing.

use reqwest::Method;
use serde_json::{Value, json};
use ticketing_types::Strategy;

use crate::support::{Fixture, RequestExt, Totals, eur, payment_body};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_input_is_refused_and_nothing_is_charged() {
    let db = testkit::sqlite();
    let fixture = Fixture::start(&db).await;

    assert_bad_payments_are_refused(&fixture).await;
    assert_malformed_requests_are_refused(&fixture).await;
    assert_bad_refunds_are_refused(&fixture).await;

    // A batch can have at most 1,000 ids.
    let ids: Vec<_> = (0..1001).map(|n| format!("p-{n}")).collect();
    let request = fixture.request(Method::POST, "/v1/audit-records").json(&json!({"payment_ids": ids}));
    assert_eq!(request.reply().await.outcome(), (400, "invalid-request"));

    assert_eq!(fixture.get("p-1").await.outcome(), (404, "payment-not-found"));
    assert_eq!(fixture.ledger("p-1").await, Totals::default());
    fixture.stop().await;
}

/// Returns a valid authorization body with one field replaced.
fn with_field(field: &str, value: Value) -> Value {
    let mut body = payment_body("card_ok");
    body[field] = value;
    body
}

async fn assert_bad_payments_are_refused(fixture: &Fixture) {
    let with_amount = |value: Value| with_field("amount", json!({"amount_minor": value, "currency": "EUR"}));

    // A body, and the JSON pointer to its invalid field.
    let bad_payments = [
        (with_field("card", json!("card_unknown")), "/card"),
        (with_field("card", Value::Null), "/card"),
        (with_field("buyer", json!("")), "/buyer"),
        (with_field("buyer", json!("b".repeat(129))), "/buyer"),
        (with_amount(json!(-1)), "/amount"),
        (with_amount(json!(1.5)), "/amount/amount_minor"),
        (with_amount(json!("1")), "/amount/amount_minor"),
        (with_amount(Value::Null), "/amount/amount_minor"),
        (with_amount(json!(1_u64 << 63)), "/amount/amount_minor"),
        (with_field("amount", json!({"amount_minor": 1, "currency": "XYZ1"})), "/amount/currency"),
        (json!({}), "/buyer"),
        (json!([]), ""),
    ];
    for (body, pointer) in bad_payments {
        let reply = fixture.request(Method::PUT, "/v1/payments/p-1").json(&body).reply().await;
        assert_eq!(reply.outcome(), (400, "invalid-request"), "{body}");
        assert_eq!(reply.body["errors"][0]["pointer"], pointer, "{body}");
    }
}

/// Sends bad headers, ids, bodies, paths and methods.
async fn assert_malformed_requests_are_refused(fixture: &Fixture) {
    let put = |path: &str| fixture.request(Method::PUT, path);

    let unknown_strategy = fixture.authorize("p-1", "card_ok").strategy("mutex").reply().await;
    assert_eq!(unknown_strategy.outcome(), (400, "unknown-strategy"));
    assert_eq!(unknown_strategy.body["known"].as_array().map(Vec::len), Some(Strategy::ALL.len()));

    let bad_key = fixture.authorize("p-1", "card_ok").header("payment-key", "rusty").reply().await;
    assert_eq!(bad_key.outcome(), (400, "invalid-request"));

    let bad_id = put("/v1/payments/P%201").json(&payment_body("card_ok")).reply().await;
    assert_eq!(bad_id.outcome(), (400, "invalid-request"));

    let malformed_json =
        put("/v1/payments/p-1").header("content-type", "application/json").body("{").reply().await;
    assert_eq!(malformed_json.outcome(), (400, "invalid-request"));

    let no_content_type = put("/v1/payments/p-1").body("{}").reply().await;
    assert_eq!(no_content_type.outcome(), (415, "unsupported-media-type"));

    let long_name = "x".repeat(1_000_000);
    let too_long = put("/v1/payments/p-1").json(&with_field("buyer", json!(long_name))).reply().await;
    assert_eq!(too_long.status, 413);

    assert_eq!(fixture.request(Method::GET, "/v1/nothing").reply().await.status, 404);
    assert_eq!(fixture.request(Method::DELETE, "/v1/payments/p-1").reply().await.status, 405);
}

async fn assert_bad_refunds_are_refused(fixture: &Fixture) {
    // A body, and the JSON pointer to its invalid field.
    let bad_refunds = [
        (json!({"id": "r-1", "amount": eur(0)}), "/amount/amount_minor"),
        (json!({"id": "r-1", "amount": eur(-1)}), "/amount"),
        (json!({"id": "R 1", "amount": eur(1)}), "/id"),
        (json!({"amount": eur(1)}), "/id"),
    ];
    for (body, pointer) in bad_refunds {
        let request = fixture.request(Method::POST, "/v1/payments/p-1/refunds");
        let reply = request.json(&body).reply().await;
        assert_eq!(reply.outcome(), (400, "invalid-request"), "{body}");
        assert_eq!(reply.body["errors"][0]["pointer"], pointer, "{body}");
    }
}
