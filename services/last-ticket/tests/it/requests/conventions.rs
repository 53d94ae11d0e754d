//! What users of other HTTP APIs expect.

use serde_json::json;

use crate::support::SharedShop;

#[tokio::test]
async fn a_new_event_is_at_its_location() {
    let shop = SharedShop::join().await;
    let without_id =
        json!({ "name": "Gala", "capacity": 5, "price": { "amount_minor": 1, "currency": "EUR" } });
    let created = shop.door.post("/v1/events", &without_id).await.is(201);
    let shown = shop.door.get(created.header("location").expect("a location")).await.is(200);
    assert_eq!(shown.body, created.body);
}

#[tokio::test]
async fn a_request_for_all_purchases_learns_why_there_is_no_list() {
    let shop = SharedShop::join().await;
    let rejected = shop.door.get("/v1/purchases").await.problem(405, "method-not-allowed");
    assert!(rejected.text.contains("no public list, because anyone who knows"), "{}", rejected.text);
    assert_eq!(rejected.header("allow"), Some("POST"));
    assert!(rejected.body["example"].is_string(), "{}", rejected.text);
}
