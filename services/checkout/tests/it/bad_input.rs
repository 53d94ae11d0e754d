//! Invalid requests get a specific status and slug, and nothing is held, sold or charged.

use reqwest::Method;
use serde_json::{Value, json};
use testkit::{Reply, TestDb, for_each_engine, send};

use crate::shop::{Shop, order};

const VALID_BODY: &str = r#"{"buyer":"ann","card":"card_ok","items":[{"event_id":"gala","quantity":1}]}"#;

// The headers of a valid request.
const JSON: (&str, &[u8]) = ("content-type", b"application/json");
const KEY: (&str, &[u8]) = ("idempotency-key", b"k-1");

/// Invalid bodies, each with the JSON pointer that its error must have.
fn invalid_bodies() -> Vec<(String, &'static str)> {
    // A quantity must be an integer from 1 to 10. The long numbers overflow `i32` and `i64`.
    let quantities = ["0", "-1", "11", "1.5", "\"1\"", "null", "2147483648", "9223372036854775808", "1e30"];
    let thirty_one_digits = format!("1{}", "0".repeat(30));
    let mut cases = Vec::new();
    for quantity in quantities.into_iter().chain([thirty_one_digits.as_str()]) {
        let body = VALID_BODY.replace(r#""quantity":1"#, &format!(r#""quantity":{quantity}"#));
        cases.push((body, "/items/0/quantity"));
    }

    let with_field = |field: &str, value: Value| {
        let mut body: Value = serde_json::from_str(VALID_BODY).unwrap();
        body[field] = value;
        body.to_string()
    };
    let line = json!({ "event_id": "gala", "quantity": 1 });
    cases.extend([
        (with_field("items", json!([])), "/items"),
        (with_field("items", vec![line; 11].into()), "/items"),
        (with_field("items", json!({})), "/items"),
        (with_field("items", json!([{ "event_id": "Gala!", "quantity": 1 }])), "/items/0/event_id"),
        (with_field("items", json!([{ "quantity": 1 }])), "/items/0/event_id"),
        (with_field("card", json!("card_gold")), "/card"),
        (with_field("buyer", json!("")), "/buyer"),
        (with_field("buyer", "x".repeat(129).into()), "/buyer"),
        (with_field("buyer", json!(7)), "/buyer"),
        (VALID_BODY.replace("\"card\":\"card_ok\",", ""), "/card"),
        // An empty pointer refers to the whole body.
        ("{\"buyer\":".to_owned(), ""),
        ("[]".to_owned(), ""),
        (String::new(), ""),
        (format!("{VALID_BODY} trailing"), ""),
    ]);
    cases
}

/// Sends a purchase request with this raw body and these headers.
async fn post(shop: &Shop, body: impl Into<String>, headers: &[(&str, &[u8])]) -> Reply {
    let mut request = shop.request(Method::POST, "/v1/purchases").body(body.into());
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    send(request).await
}

for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn bad_input_gets_a_specific_error_and_has_no_effect(db: TestDb) {
        let shop = Shop::open(db, 100).await;

        // Invalid bodies.
        for (body, pointer) in invalid_bodies() {
            let reply = post(&shop, body.as_str(), &[JSON, KEY]).await;
            assert_eq!(reply.outcome(), (400, "invalid-request"), "{body}");
            assert_eq!(reply.body["errors"][0]["pointer"], pointer, "{body}");
        }

        // Missing and invalid idempotency keys.
        let too_long_key = "x".repeat(256);
        let missing = post(&shop, VALID_BODY, &[JSON]).await;
        assert_eq!(missing.outcome(), (400, "idempotency-key-missing"));
        let bad_keys: [&[u8]; 6] =
            [b"", b"\"\"", too_long_key.as_bytes(), b"a,b", "schl\u{fc}ssel".as_bytes(), b"two words"];
        for key in bad_keys {
            let reply = post(&shop, VALID_BODY, &[JSON, ("idempotency-key", key)]).await;
            assert_eq!(reply.outcome(), (400, "idempotency-key-invalid"), "{key:?}");
        }
        let two_keys = post(&shop, VALID_BODY, &[JSON, KEY, ("idempotency-key", b"k-2")]).await;
        assert_eq!(two_keys.outcome(), (400, "idempotency-key-invalid"));

        let unknown = post(&shop, VALID_BODY, &[JSON, KEY, ("lock-strategy", b"mutex")]).await;
        assert_eq!(unknown.outcome(), (400, "unknown-strategy"));
        assert!(unknown.body["known"].as_array().unwrap().contains(&"raft".into()));

        // The wrong media type, and a body of 1 MiB.
        let text = post(&shop, VALID_BODY, &[("content-type", b"text/plain"), KEY]).await;
        assert_eq!(text.outcome(), (415, "unsupported-media-type"));
        let too_large = post(&shop, "x".repeat(1 << 20), &[JSON, KEY]).await;
        assert_eq!(too_large.outcome(), (413, "body-too-large"));

        // Invalid routes, ids and query parameters.
        for (method, path, status, slug) in [
            (Method::GET, "/v1/nothing", 404, "not-found"),
            (Method::DELETE, "/v1/purchases", 405, "method-not-allowed"),
            (Method::GET, "/v1/purchases/Not%20An%20Id", 400, "invalid-request"),
            (Method::GET, "/v1/purchases?limit=0", 400, "invalid-request"),
            (Method::GET, "/v1/purchases?limit=101", 400, "invalid-request"),
            (Method::GET, "/v1/purchases?limit=x", 400, "invalid-request"),
            (Method::GET, "/v1/purchases?buyer=", 400, "invalid-request"),
            (Method::POST, "/v1/purchases/..%2F/cancel", 400, "invalid-request"),
            (Method::GET, "/v1/audit-records/UPPER", 400, "invalid-request"),
        ] {
            let reply = send(shop.request(method, path)).await;
            assert_eq!(reply.outcome(), (status, slug), "{path}: {}", reply.text);
            assert_eq!(reply.header("content-type"), Some("application/problem+json"));
        }

        assert_eq!(shop.mock.recorded_calls(), [], "no service was called");
        let list = shop.get("/v1/purchases").await.body;
        assert_eq!(list["purchases"], json!([]));
        // The rejected requests have left the key unused.
        assert_eq!(post(&shop, VALID_BODY, &[JSON, KEY]).await.status, 201);
    }

    async fn an_unknown_event_is_422(db: TestDb) {
        let shop = Shop::open(db, 100).await;
        let mut body = order("ann", 1);
        body["items"][0]["event_id"] = "nowhere".into();
        let reply = shop.buy_retrying("k-1", &body).await;
        assert_eq!(reply.outcome(), (422, "unknown-event"));
    }
}
