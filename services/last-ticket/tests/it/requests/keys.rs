//! The `Idempotency-Key` and the other headers of a purchase.

use reqwest::header::HeaderValue;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use crate::support::SharedShop;
use crate::support::client::{assert_audit_passes, send_retrying};

/// One ticket for the event `headers`.
fn valid_order() -> Value {
    json!({ "buyer": "bob", "items": [{ "event_id": "headers", "quantity": 1 }], "card": "card_ok" })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_bad_header_is_rejected() {
    let shop = SharedShop::join().await;
    let api = &shop.api;
    let event = api.event("headers", 10).await;
    let without_key = || api.request(Method::POST, "/v1/purchases").json(&valid_order());
    let with_key =
        |key: &str| without_key().header("idempotency-key", HeaderValue::from_bytes(key.as_bytes()).unwrap());
    let invalid = "idempotency-key-invalid";

    // Columns: description, request, and the expected error type (its slug).
    let cases: Vec<(&str, RequestBuilder, &str)> = vec![
        ("no key", without_key(), "idempotency-key-missing"),
        ("an empty key", with_key(""), invalid),
        ("a blank key", with_key("\"\""), invalid),
        ("a key of 256 characters", with_key(&"k".repeat(256)), invalid),
        ("two keys", with_key("a").header("idempotency-key", "b"), invalid),
        ("the same key twice", with_key("a").header("idempotency-key", "a"), invalid),
        ("keys joined by a comma", with_key("a,b"), invalid),
        ("quoted keys joined by a comma", with_key("\"a\", \"b\""), invalid),
        ("a key that is not ASCII", with_key("schlüssel"), invalid),
        ("a key with a space", with_key("a b"), invalid),
        ("a quote that is not closed", with_key("\"a"), invalid),
        ("an unknown strategy", with_key("a").header("lock-strategy", "mutex"), "unknown-strategy"),
        ("an unknown payment key", with_key("a").header("payment-key", "new"), "invalid-request"),
        ("an unknown fault", with_key("a").header("fault", "nonsense"), "invalid-request"),
    ];
    for (case, request, slug) in cases {
        let reply = send_retrying(request).await;
        assert_eq!(reply.status, 400, "{case}: {}", reply.body);
        assert_eq!(reply.slug(), slug, "{case}: {}", reply.body);
        if slug == "unknown-strategy" {
            let known = reply.body["known"].as_array().expect("a list");
            assert!(known.contains(&json!("raft")), "{}", reply.body);
            assert!(known.contains(&json!("none")), "{}", reply.body);
        }
        reply.problem(400, slug);
    }
    api.assert_untouched(&event).await;

    // The longest key is valid, and quotes are not part of it.
    let longest = "k".repeat(255);
    let first = send_retrying(with_key(&longest)).await.is(201);
    let replay = send_retrying(with_key(&format!("\"{longest}\""))).await.is(201);
    assert_eq!(replay.header("idempotent-replayed"), Some("true"));
    assert_eq!(replay.body, first.body);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_identifies_one_order_per_buyer() {
    let shop = SharedShop::join().await;
    let api = &shop.api;
    let event = api.event("keys", 20).await;
    let order = |buyer: &str, quantity: u32, card: &str| {
        json!({
            "buyer": buyer,
            "items": [{ "event_id": "keys", "quantity": quantity }],
            "card": card
        })
    };
    let buy = |key: &str, body: Value| send_retrying(api.purchase(key, &body));

    // While the first purchase is in progress, a different order is rejected and a retry must wait.
    let breakpoint = api.breakpoint("checkout.after-hold").await;
    let first = tokio::spawn(send_retrying(breakpoint.holds(api.purchase("k", &order("bob", 1, "card_ok")))));
    breakpoint.reached_by(1).await;
    buy("k", order("bob", 2, "card_ok")).await.problem(422, "idempotency-key-reused");
    let in_progress = buy("k", order("bob", 1, "card_ok")).await.problem(409, "purchase-in-progress");
    assert!(in_progress.header("retry-after").is_some());

    // After it has ended, a different order is still rejected, and a retry gets the stored response.
    breakpoint.release().await;
    let first = first.await.unwrap().is(201);
    assert_eq!(first.header("idempotent-replayed"), None);
    buy("k", order("bob", 2, "card_ok")).await.problem(422, "idempotency-key-reused");
    buy("k", order("bob", 1, "card_slow")).await.problem(422, "idempotency-key-reused");
    let replay = buy("k", order("bob", 1, "card_ok")).await.is(201);
    assert_eq!(replay.header("idempotent-replayed"), Some("true"));
    assert_eq!(replay.body, first.body);

    // Another buyer may use the same key.
    let other = buy("k", order("eve", 1, "card_ok")).await.is(201);
    assert_eq!(other.header("idempotent-replayed"), None);
    assert_ne!(other.body["id"], first.body["id"]);

    // A declined purchase is final; a new key starts a new one.
    buy("d", order("bob", 1, "card_declined")).await.problem(402, "payment-declined");
    let replay = buy("d", order("bob", 1, "card_declined")).await.problem(402, "payment-declined");
    assert_eq!(replay.header("idempotent-replayed"), Some("true"));
    buy("d2", order("bob", 1, "card_ok")).await.is(201);

    let audit = api.settled_audit(&event).await;
    assert_audit_passes(&audit);
    // Bob bought with the keys `k` and `d2`, and Eve with `k`.
    assert_eq!(audit.sold, 3);
    assert_eq!(audit.charged, 3);
    assert_eq!(audit.purchases.declined, 1);
}
