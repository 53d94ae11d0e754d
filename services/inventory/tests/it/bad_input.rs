//! Invalid requests get a specific error, and hold no seats.

use reqwest::Method;
use serde_json::json;
use testkit::{TestDb, send};

use crate::shop::{Shop, cart};

const HOLD_PATH: &str = "/v1/holds/bad";

fn cart_with_quantity(quantity: &str) -> String {
    format!(r#"{{"buyer": "b", "items": [{{"event_id": "e", "quantity": {quantity}}}]}}"#)
}

fn cart_with_ttl(ttl: &str) -> String {
    format!(r#"{{"buyer": "b", "items": [{{"event_id": "e", "quantity": 1}}], "ttl_ms": {ttl}}}"#)
}

/// A cart with one seat of each event.
fn cart_with_events(first: &str, second: &str) -> String {
    cart("b", &[(first, 1), (second, 1)]).to_string()
}

/// A cart with this many identical lines.
fn cart_with_lines(lines: usize) -> String {
    let lines = vec![r#"{"event_id": "e", "quantity": 1}"#; lines].join(",");
    format!(r#"{{"buyer": "b", "items": [{lines}]}}"#)
}

/// An otherwise valid event whose `field` has this JSON text as its value.
fn event_with(field: &str, value: &str) -> String {
    let mut fields = vec![
        ("name", r#""A show""#),
        ("capacity", "1"),
        ("price", r#"{"amount_minor": 1, "currency": "EUR"}"#),
    ];
    fields.retain(|(name, _)| *name != field);
    fields.push((field, value));
    let fields: Vec<_> = fields.iter().map(|(name, value)| format!(r#""{name}": {value}"#)).collect();
    format!("{{{}}}", fields.join(","))
}

/// An invalid request, and the error that it must get.
struct Case {
    request: RawRequest,
    status: u16,
    slug: &'static str,
    /// The JSON pointer to the invalid field, if the test checks it.
    pointer: Option<&'static str>,
}

/// A request whose body is text, so that it can be malformed.
struct RawRequest {
    method: Method,
    path: &'static str,
    content_type: &'static str,
    body: String,
}

impl RawRequest {
    fn json(method: Method, path: &'static str, body: String) -> Self {
        Self { method, path, content_type: "application/json", body }
    }

    fn fails_with(self, status: u16, slug: &'static str) -> Case {
        Case { request: self, status, slug, pointer: None }
    }

    fn invalid_at(self, pointer: &'static str) -> Case {
        Case { request: self, status: 400, slug: "invalid-request", pointer: Some(pointer) }
    }
}

fn hold_cases() -> Vec<Case> {
    let hold = |body: String| RawRequest::json(Method::PUT, HOLD_PATH, body);
    let valid_cart_to = |method, path| RawRequest::json(method, path, cart_with_lines(1));
    let above_i32 = (1_u64 << 31).to_string();
    let above_i64 = (1_u64 << 63).to_string();
    let above_u64 = format!("1{}", "0".repeat(30));
    let megabyte = format!(r#"{{"buyer": "{}", "items": []}}"#, "b".repeat(1024 * 1024));
    let plain_text = RawRequest { content_type: "text/plain", ..hold(cart_with_lines(1)) };

    // A cart has at most 10 lines of 10 seats each, and a TTL of at most 600,000 ms.
    let mut cases = Vec::new();
    for quantity in ["0", "-1", "11", "1.5", "\"1\"", "null", &above_i32, &above_i64, &above_u64] {
        cases.push(hold(cart_with_quantity(quantity)).invalid_at("/items/0/quantity"));
    }
    for ttl in ["0", "-1", "600001", "\"1\"", &above_i64] {
        cases.push(hold(cart_with_ttl(ttl)).invalid_at("/ttl_ms"));
    }
    cases.extend([
        hold(cart_with_lines(0)).invalid_at("/items"),
        hold(cart_with_lines(11)).invalid_at("/items"),
        hold(r#"{"items": []}"#.into()).fails_with(400, "invalid-request"),
        hold(r#"{"buyer": "", "items": []}"#.into()).invalid_at("/buyer"),
        hold("{".into()).invalid_at(""),
        hold(String::new()).invalid_at(""),
        plain_text.fails_with(415, "unsupported-media-type"),
        hold(megabyte).fails_with(413, "body-too-large"),
        hold(cart_with_events("e", "nowhere")).fails_with(422, "unknown-event"),
        hold(cart_with_events("e", "usd")).fails_with(422, "mixed-currencies"),
        // A seat of the event `dear` costs `i64::MAX`, so these totals overflow.
        hold(cart_with_events("dear", "dear")).invalid_at("/items"),
        hold(cart_with_events("dear", "e")).invalid_at("/items"),
        valid_cart_to(Method::PUT, "/v1/holds/BAD").invalid_at("/id"),
        valid_cart_to(Method::PUT, "/v1/holds/a%20b").invalid_at("/id"),
        valid_cart_to(Method::POST, HOLD_PATH).fails_with(405, "method-not-allowed"),
        valid_cart_to(Method::POST, "/v1/nowhere").fails_with(404, "not-found"),
    ]);
    cases
}

fn event_cases() -> Vec<Case> {
    let event = |field, value| RawRequest::json(Method::POST, "/v1/events", event_with(field, value));
    vec![
        event("capacity", "0").invalid_at("/capacity"),
        event("capacity", "1000000000").invalid_at("/capacity"),
        event("max_per_buyer", "0").invalid_at("/max_per_buyer"),
        event("name", "\"\"").invalid_at("/name"),
        event("id", "\"No Good\"").invalid_at("/id"),
        event("name", "\" \"").invalid_at("/name"),
        event("id", "7").invalid_at("/id"),
        event("price", r#"{"amount_minor": -1, "currency": "EUR"}"#).invalid_at("/price"),
        event("price", r#"{"amount_minor": 1, "currency": "XYZ1"}"#).invalid_at("/price/currency"),
    ]
}

testkit::for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn bad_input_gets_a_specific_error_and_holds_nothing(db: TestDb) {
        let shop = Shop::open(&db, 1).await;
        shop.create_event("e", 10).await;
        shop.create_event_with(
            json!({ "id": "usd", "capacity": 10, "price": { "amount_minor": 1, "currency": "USD" } }),
        )
        .await;
        shop.create_event_with(
            json!({ "id": "dear", "capacity": 10, "price": { "amount_minor": i64::MAX, "currency": "EUR" } }),
        )
        .await;

        for Case { request, status, slug, pointer } in hold_cases().into_iter().chain(event_cases()) {
            let RawRequest { method, path, content_type, body } = request;
            let case = format!("{method} {path} {}", &body[..body.len().min(100)]);
            let request = shop.client.request(method, format!("{}{path}", shop.urls[0]));
            let reply = send(request.header("content-type", content_type).body(body)).await;

            assert_eq!(reply.status, status, "{case}: {}", reply.body);
            assert_eq!(reply.slug(), slug, "{case}: {}", reply.body);
            if let Some(pointer) = pointer {
                assert_eq!(reply.body["errors"][0]["pointer"], pointer, "{case}: {}", reply.body);
            }
        }

        for event in ["e", "usd", "dear"] {
            let stock = shop.stock(event).await;
            assert_eq!(stock.available, 10, "{event}");
            assert_eq!(stock.held, 0, "{event}");
            assert_eq!(stock.sold, 0, "{event}");
        }

        // None of these requests used up the id.
        let order = cart("b", &[("e", 1)]);
        shop.send_retrying(0, Method::PUT, HOLD_PATH, &[], Some(&order)).await.is(201);
        shop.close().await;
    }

    async fn an_unknown_or_unavailable_strategy_is_reported(db: TestDb) {
        let shop = Shop::open(&db, 1).await;
        shop.create_event("e", 10).await;

        let order = cart("b", &[("e", 1)]);

        let headers = [("lock-strategy", "mutex")];
        let unknown = shop.send_retrying(0, Method::PUT, "/v1/holds/h", &headers, Some(&order)).await;
        let unknown = unknown.problem(400, "unknown-strategy");
        assert!(unknown.body["known"].as_array().is_some_and(|known| known.contains(&json!("raft"))));

        // `raft` is known, but this shop has no lock cluster.
        let headers = [("lock-strategy", "raft")];
        let reply = shop.send_retrying(0, Method::PUT, "/v1/holds/h", &headers, Some(&order)).await;
        let reply = reply.problem(503, "strategy-unavailable");
        assert!(reply.headers.contains_key("retry-after"), "{reply:?}");
        assert_eq!(shop.stock("e").await.available, 10);
        shop.close().await;
    }
}
