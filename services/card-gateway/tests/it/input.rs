//! Invalid requests get a specific error, and charge nothing.

use serde_json::{Value, json};

use crate::support::{Gateway, authorize_body, eur};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_input_is_refused_and_nothing_is_charged() {
    let db = testkit::sqlite();
    let gateway = Gateway::start(&db).await;

    // Each case is (path, body, JSON pointer of the invalid field).
    let authorize_with = |field: &str, value: Value, pointer: &'static str| {
        let mut body = authorize_body("k-1", "p-1", "card_ok");
        body[field] = value;
        ("/v1/authorizations", body, pointer)
    };
    let too_many_references: Vec<_> = (0..1001).map(|n| format!("p-{n}")).collect();
    let cases = [
        authorize_with("key", json!(""), "/key"),
        authorize_with("key", json!("k".repeat(256)), "/key"),
        authorize_with("key", json!("schlüssel"), "/key"),
        authorize_with("key", json!(7), "/key"),
        authorize_with("reference", json!("P 1"), "/reference"),
        authorize_with("card", json!("4111111111111111"), "/card"),
        authorize_with("amount", eur(-1), "/amount"),
        authorize_with("amount", json!({"amount_minor": 1.5, "currency": "EUR"}), "/amount/amount_minor"),
        authorize_with("amount", json!({"amount_minor": 1, "currency": "euro"}), "/amount/currency"),
        ("/v1/captures", json!({"key": "k"}), "/reference"),
        ("/v1/ledger/lookup", json!({"references": too_many_references}), "/references"),
    ];
    for (path, body, pointer) in cases {
        let reply = gateway.call(path, body.clone()).await;
        assert_eq!(reply.outcome(), (400, "invalid-request"), "{path} {body}");
        assert_eq!(reply.body["errors"][0]["pointer"], pointer, "{path} {body}");
    }
    assert_eq!(gateway.totals("p-1").await, None);

    // These requests are well-formed, but there is nothing to capture or refund.
    let reply = gateway.capture("k-2", "p-1", "no-such-authorization").await;
    assert_eq!(reply.outcome(), (404, "authorization-not-found"));
    let refund = json!({"key": "r-1", "reference": "p-1", "amount": eur(1)});
    assert_eq!(gateway.call("/v1/refunds", refund).await.outcome(), (422, "over-refund"));
    assert_eq!(gateway.totals("p-1").await, None);
    gateway.stop().await;
}
