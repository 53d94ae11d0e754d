//! Invalid requests to the box office: each gets a clear error, and nothing is held, sold or charged.

use reqwest::Method;
use serde_json::json;

use crate::support::SharedShop;
use crate::support::client::{assert_audit_passes, send_retrying};

const JSON: &str = "application/json";
const PURCHASES_PATH: &str = "/v1/purchases";

/// Returns a one-item purchase body with this raw JSON as its quantity.
fn with_quantity(quantity: &str) -> String {
    format!(
        r#"{{"buyer": "bob", "items": [{{"event_id": "show", "quantity": {quantity}}}], "card": "card_ok"}}"#
    )
}

/// Returns a purchase body with one ticket for each event.
fn with_events(events: &[&str]) -> String {
    let lines: Vec<_> = events.iter().map(|event| json!({ "event_id": event, "quantity": 1 })).collect();
    json!({ "buyer": "bob", "items": lines, "card": "card_ok" }).to_string()
}

/// Returns a purchase body with this raw JSON as its card.
fn with_card(card: &str) -> String {
    format!(r#"{{"buyer": "bob", "items": [{{"event_id": "show", "quantity": 1}}], "card": {card}}}"#)
}

/// Returns an event body with one field set to this raw JSON.
fn event_with(field: &str, value: &str) -> String {
    let mut fields = vec![
        ("id", r#""refused""#),
        ("name", r#""A show""#),
        ("capacity", "1"),
        ("price", r#"{"amount_minor": 1, "currency": "EUR"}"#),
    ];
    fields.retain(|(name, _)| *name != field);
    fields.push((field, value));
    let fields: Vec<_> = fields.iter().map(|(name, value)| format!(r#""{name}": {value}"#)).collect();
    format!("{{{}}}", fields.join(","))
}

/// Returns JSON values that are not integers from 1 to 10.
fn invalid_quantities() -> Vec<String> {
    let huge = [(1_u64 << 31).to_string(), (1_u64 << 63).to_string(), format!("1{}", "0".repeat(30))];
    let plain = ["0", "-1", "11", "1.5", "\"1\"", "null"];
    plain.into_iter().map(str::to_owned).chain(huge).collect()
}

/// A request, and the expected error.
struct Case {
    method: Method,
    path: &'static str,
    content_type: &'static str,
    body: String,
    status: u16,
    /// The error's type, such as `invalid-request`.
    slug: &'static str,
    /// The JSON Pointer to the invalid field, if the error must have one.
    pointer: Option<&'static str>,
}

/// A purchase that must fail with this error.
fn rejected(body: impl Into<String>, status: u16, slug: &'static str) -> Case {
    Case {
        method: Method::POST,
        path: PURCHASES_PATH,
        content_type: JSON,
        body: body.into(),
        status,
        slug,
        pointer: None,
    }
}

/// A purchase with an invalid field.
fn invalid(body: impl Into<String>, pointer: &'static str) -> Case {
    Case { pointer: Some(pointer), ..rejected(body, 400, "invalid-request") }
}

impl Case {
    fn with_route(self, method: Method, path: &'static str) -> Self {
        Self { method, path, ..self }
    }

    fn with_content_type(self, content_type: &'static str) -> Self {
        Self { content_type, ..self }
    }
}

fn valid_body() -> String {
    with_events(&["show"])
}

/// Returns invalid purchases, and requests with a wrong path or method.
fn invalid_requests() -> Vec<Case> {
    let mut cases = Vec::new();
    for value in invalid_quantities() {
        cases.push(invalid(with_quantity(&value), "/items/0/quantity"));
    }

    let oversized_body = with_card(&format!("\"{}\"", "c".repeat(1024 * 1024)));
    cases.extend([
        invalid(with_events(&[]), "/items"),
        invalid(with_events(&["show"; 11]), "/items"),
        invalid(with_events(&["No Such Id"]), "/items/0/event_id"),
        invalid(with_events(&["dear", "dear"]), "/items"), // the total overflows an i64
        invalid(with_events(&["dear", "show"]), "/items"),
        invalid(with_card("\"card_gold\""), "/card"),
        invalid(with_card("null"), "/card"),
        invalid(valid_body().replace("bob", ""), "/buyer"),
        // Malformed JSON. The empty pointer refers to the whole body.
        invalid(valid_body().replace('}', ""), ""),
        invalid(format!("{} {{}}", valid_body()), ""),
        invalid("", ""),
        rejected("{}", 400, "invalid-request"),
        rejected(with_events(&["nowhere"]), 422, "unknown-event"),
        rejected(with_events(&["show", "nowhere"]), 422, "unknown-event"),
        rejected(with_events(&["show", "usd"]), 422, "mixed-currencies"),
        rejected(oversized_body, 413, "body-too-large"),
        rejected(valid_body(), 415, "unsupported-media-type").with_content_type("text/plain"),
        rejected("a=b", 415, "unsupported-media-type").with_content_type("application/x-www-form-urlencoded"),
        rejected(valid_body(), 404, "not-found").with_route(Method::POST, "/v1/purchase"),
        rejected(valid_body(), 404, "not-found").with_route(Method::POST, "/v1/purchases/"),
        rejected(valid_body(), 405, "method-not-allowed").with_route(Method::PUT, PURCHASES_PATH),
        rejected("", 405, "method-not-allowed").with_route(Method::DELETE, "/v1/events/show"),
        rejected("", 404, "purchase-not-found").with_route(Method::GET, "/v1/purchases/nobody-s"),
        rejected("", 404, "event-not-found").with_route(Method::GET, "/v1/events/nowhere"),
        // Each item is valid, but 20 tickets in total are too many.
        invalid(with_events(&["show"; 10]).replace(r#""quantity":1"#, r#""quantity":2"#), "/items"),
        rejected(valid_body(), 404, "not-found").with_route(Method::PUT, "/v1/holds/mine"),
    ]);
    cases
}

/// Returns requests to create an event, each with one invalid field.
fn invalid_events() -> Vec<Case> {
    let mut cases = Vec::new();
    for (field, value, pointer) in [
        ("capacity", "0", "/capacity"),
        ("capacity", "-1", "/capacity"),
        ("capacity", "1000000000", "/capacity"),
        ("capacity", "1.5", "/capacity"),
        ("max_per_buyer", "0", "/max_per_buyer"),
        ("name", "\"\"", "/name"),
        ("id", "\"Not An Id\"", "/id"),
        ("price", r#"{"amount_minor": -1, "currency": "EUR"}"#, "/price"),
        ("price", r#"{"amount_minor": 1, "currency": "EURO"}"#, "/price/currency"),
    ] {
        cases.push(invalid(event_with(field, value), pointer).with_route(Method::POST, "/v1/events"));
    }
    cases
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_invalid_body_is_rejected_with_the_right_error_and_field() {
    let shop = SharedShop::join().await;
    let api = &shop.api;
    let events = [
        api.event("show", 10).await,
        api.event_with("usd", json!({ "price": { "amount_minor": 5000, "currency": "USD" } })).await,
        api.event_with("dear", json!({ "price": { "amount_minor": i64::MAX, "currency": "EUR" } })).await,
    ];

    let cases = invalid_requests().into_iter().chain(invalid_events());
    for (index, case) in cases.enumerate() {
        let excerpt = &case.body[..case.body.len().min(120)];
        let label = format!("{} {} {} {excerpt}", case.method, case.path, case.content_type);
        let request = api.request(case.method, case.path).header("idempotency-key", format!("row-{index}"));
        let request = request.header("content-type", case.content_type).body(case.body);

        let reply = send_retrying(request).await;
        assert_eq!(reply.status, case.status, "{label}: {}", reply.body);
        assert_eq!(reply.slug(), case.slug, "{label}: {}", reply.body);
        if let Some(pointer) = case.pointer {
            assert_eq!(reply.body["errors"][0]["pointer"], pointer, "{label}: {}", reply.body);
        }
        reply.problem(case.status, case.slug);
    }

    for event in &events {
        api.assert_untouched(event).await;
    }
    api.get("/v1/events/refused").await.problem(404, "event-not-found");

    // The key of an invalid request can be used again.
    let request = api.request(Method::POST, PURCHASES_PATH).header("idempotency-key", "row-0");
    send_retrying(request.header("content-type", JSON).body(valid_body())).await.is(201);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_items_for_one_event_are_checked_as_their_sum() {
    let shop = SharedShop::join().await;
    let api = &shop.api;
    let event = api.event("small", 5).await;
    let lines = |a: u32, b: u32| {
        json!({ "buyer": "bob", "card": "card_ok", "items": [
            { "event_id": "small", "quantity": a }, { "event_id": "small", "quantity": b }
        ] })
    };

    // Each item fits the five seats, but their sum does not.
    let sold_out = send_retrying(api.purchase("six", &lines(3, 3))).await.problem(409, "sold-out");
    assert_eq!(
        sold_out.body["lines"],
        json!([
            { "event_id": "small", "requested": 6, "available": 5, "may_return": false }
        ])
    );
    api.assert_untouched(&event).await;

    let purchase = send_retrying(api.purchase("five", &lines(2, 3))).await.is(201);
    assert_eq!(purchase.body["tickets"].as_array().map(Vec::len), Some(5));
    let audit = api.settled_audit(&event).await;
    assert_audit_passes(&audit);
    assert_eq!(audit.sold, 5);
    assert_eq!(audit.charged, 1);

    // The limit per buyer also applies to the sum.
    let limited = api.event_with("limited", json!({ "max_per_buyer": 4 })).await;
    let over_limit = json!({ "buyer": "bob", "card": "card_ok", "items": [
        { "event_id": "limited", "quantity": 2 }, { "event_id": "limited", "quantity": 3 }
    ] });
    send_retrying(api.purchase("limit", &over_limit)).await.problem(422, "limit-reached");
    api.assert_untouched(&limited).await;
}
