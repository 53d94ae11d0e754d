//! Errors that say what to do next.

use reqwest::Method;
use serde_json::json;

use crate::support::SharedShop;
use crate::support::client::{cart, send_retrying};

#[tokio::test]
async fn changing_or_deleting_an_event_suggests_creating_another() {
    let shop = SharedShop::join().await;
    shop.api.event("immutable", 1).await;
    for method in [Method::PUT, Method::PATCH, Method::DELETE] {
        let request = shop.api.request(method, "/v1/events/immutable");
        let rejected = send_retrying(request).await.problem(405, "method-not-allowed");
        assert!(rejected.text.contains("POST /v1/events"), "{}", rejected.text);
        assert_eq!(rejected.header("allow"), Some("GET,HEAD"));
    }
    let price = json!({"amount_minor": 1, "currency": "EUR"});
    let changed = json!({"id": "immutable", "name": "Larger", "capacity": 2, "price": price});
    let rejected = shop.api.post("/v1/events", &changed).await.problem(409, "event-exists");
    assert!(rejected.text.contains("Choose another id"), "{}", rejected.text);
}

#[tokio::test]
async fn a_fault_without_a_point_gets_a_complete_header_that_works() {
    let shop = SharedShop::join().await;
    shop.api.event("no-point", 10).await;
    let order = cart("no-point", "card_ok", &["no-point"]);
    for (effect, complete) in [
        ("delay=1ms", "inventory.critical-section=delay=1ms"),
        ("delay=1ms@50", "inventory.critical-section=delay=1ms@50"),
        ("duplicate", "checkout.payment-request=duplicate"),
    ] {
        let buy = |fault: &str| send_retrying(shop.api.purchase(effect, &order).header("fault", fault));
        let rejected = buy(effect).await.problem(400, "invalid-request");
        assert!(rejected.text.contains(complete), "{}", rejected.text);
        buy(complete).await.is(201);
    }
}

#[tokio::test]
async fn a_declined_payment_suggests_another_card_and_key() {
    let shop = SharedShop::join().await;
    shop.api.event("other-card", 1).await;
    let request = shop.api.purchase("k", &cart("other-card", "card_declined", &["other-card"]));
    let declined = send_retrying(request).await.problem(402, "payment-declined");
    assert!(declined.text.contains("Use another card and a new Idempotency-Key."), "{}", declined.text);
}
