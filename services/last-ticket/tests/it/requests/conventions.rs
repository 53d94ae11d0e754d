//! The API follows HTTP conventions, such as the `Location` and `Allow` headers.

use serde_json::json;

use crate::support::SharedShop;

#[tokio::test]
async fn the_location_header_points_to_a_new_event() {
    let shop = SharedShop::join().await;
    let without_id =
        json!({ "name": "Gala", "capacity": 5, "price": { "amount_minor": 1, "currency": "EUR" } });
    let created = shop.api.post("/v1/events", &without_id).await.is(201);

    let location = created.header("location").expect("a location");
    let fetched = shop.api.get(location).await.is(200);
    assert_eq!(fetched.body, created.body);
}

#[tokio::test]
async fn listing_purchases_is_rejected_with_an_explanation() {
    let shop = SharedShop::join().await;
    let error = shop.api.get("/v1/purchases").await.problem(405, "method-not-allowed");
    assert!(error.text.contains("no public list, because anyone who knows"), "{}", error.text);
    assert_eq!(error.header("allow"), Some("POST"));
    assert!(error.body["example"].is_string(), "{}", error.text);
}
