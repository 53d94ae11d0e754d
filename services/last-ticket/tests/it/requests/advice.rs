//! The API's error responses tell the client what to do next.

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
        let error = send_retrying(request).await.problem(405, "method-not-allowed");
        assert!(error.text.contains("POST /v1/events"), "{}", error.text);
        assert_eq!(error.header("allow"), Some("GET,HEAD"));
    }

    // Posting different settings under the same id does not change the event either.
    let price = json!({"amount_minor": 1, "currency": "EUR"});
    let changed_event = json!({"id": "immutable", "name": "Larger", "capacity": 2, "price": price});
    let error = shop.api.post("/v1/events", &changed_event).await.problem(409, "event-exists");
    assert!(error.text.contains("Choose another id"), "{}", error.text);
}

#[tokio::test]
async fn a_fault_without_a_point_gets_a_complete_header_that_works() {
    let shop = SharedShop::join().await;
    shop.api.event("no-point", 10).await;
    let order = cart("no-point", "card_ok", &["no-point"]);

    // A `Fault` header has the form `point=effect`. Given only an effect, the error suggests a point.
    for (effect, full_header) in [
        ("delay=1ms", "inventory.critical-section=delay=1ms"),
        ("delay=1ms@50", "inventory.critical-section=delay=1ms@50"),
        ("duplicate", "checkout.payment-request=duplicate"),
    ] {
        let buy = |fault: &str| send_retrying(shop.api.purchase(effect, &order).header("fault", fault));
        let error = buy(effect).await.problem(400, "invalid-request");
        assert!(error.text.contains(full_header), "{}", error.text);
        buy(full_header).await.is(201);
    }
}

#[tokio::test]
async fn a_declined_payment_suggests_another_card_and_key() {
    let shop = SharedShop::join().await;
    shop.api.event("other-card", 1).await;

    let request = shop.api.purchase("k", &cart("other-card", "card_declined", &["other-card"]));
    let error = send_retrying(request).await.problem(402, "payment-declined");
    assert!(error.text.contains("Use another card and a new Idempotency-Key."), "{}", error.text);
}
