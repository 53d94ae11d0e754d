//! Hand-typed variations of a request are either normalized or rejected with the reason.

use serde_json::{Value, json};
use ticketing_types::context::FAULT_POINTS;

use crate::support::SharedShop;
use crate::support::client::send_retrying;

fn order(buyer: &str, event: &Value) -> Value {
    json!({
        "buyer": buyer,
        "items": [{ "event_id": event, "quantity": 1 }],
        "card": "card_ok",
        "note": "is ignored"
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_spellings_are_the_same_event_and_the_same_buyer() {
    let shop = SharedShop::join().await;
    let api = &shop.api;
    let event = json!({
        "name": "Gala",
        "capacity": 5,
        "maxPerBuyer": 1,
        "price": { "amount_minor": 1, "currency": "eur" }
    });
    let event = api.post("/v1/events", &event).await.is(201).body;
    assert_eq!((&event["price"]["currency"], &event["max_per_buyer"]), (&json!("EUR"), &json!(1)));

    let buy = |key, buyer| api.purchase(key, &order(buyer, &event["id"])).header("lock-strategy", "Raft");
    let first = send_retrying(buy("k", "José").header("fault", "inventory.after-hold=delay=0.01s"))
        .await
        .is(201)
        .body;
    for buyer in ["José ", " José\u{a0}", "Jose\u{301}"] {
        assert_eq!(send_retrying(buy("k", buyer)).await.body, first, "{buyer:?}");
        send_retrying(buy("another", buyer)).await.problem(422, "limit-reached");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn input_that_would_be_misread_is_rejected_with_the_reason() {
    let shop = SharedShop::join().await;
    let api = &shop.api;
    let event = shop.api.event("gala", 5).await;
    let with = |field: &str, value: &str| {
        let mut order = order("ana", &json!(event));
        order[field] = json!(value);
        api.purchase("k", &order)
    };
    for (request, cause) in [
        (with("strategy", "none"), "Lock-Strategy"),
        (with("paymentKey", "fresh"), "Payment-Key"),
        (with("buyer", "   "), "blank"),
        (
            with("buyer", "ana").header("fault", "inventory.critical-secton=delay=1s"),
            "inventory.critical-section",
        ),
    ] {
        let refusal = send_retrying(request).await.problem(400, "invalid-request").body;
        assert!(refusal["detail"].as_str().unwrap().contains(cause), "{refusal}");
    }
    api.assert_untouched(&event).await;

    let faults = api.get("/v1/faults").await.body;
    let points = faults["points"].as_array().unwrap().iter().map(|point| point["point"].as_str().unwrap());
    let of_the_shop = points.filter(|point| !point.starts_with("raft.") && !point.starts_with("lock."));
    assert_eq!(Vec::from_iter(of_the_shop), FAULT_POINTS);
}
