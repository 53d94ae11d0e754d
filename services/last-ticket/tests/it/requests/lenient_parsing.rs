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
    assert_eq!(event["price"]["currency"], "EUR");
    assert_eq!(event["max_per_buyer"], 1);

    let buy = |key, buyer| api.purchase(key, &order(buyer, &event["id"])).header("lock-strategy", "Raft");
    let request = buy("k", "José").header("fault", "inventory.after-hold=delay=0.01s");
    let first = send_retrying(request).await.is(201).body;

    // Surrounding spaces, a no-break space and a combining accent all give the same name.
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
    let purchase_with = |field: &str, value: &str| {
        let mut order = order("ana", &json!(event));
        order[field] = json!(value);
        api.purchase("k", &order)
    };

    for (request, expected_detail) in [
        (purchase_with("strategy", "none"), "Lock-Strategy"),
        (purchase_with("paymentKey", "fresh"), "Payment-Key"),
        (purchase_with("buyer", "   "), "blank"),
        (
            purchase_with("buyer", "ana").header("fault", "inventory.critical-secton=delay=1s"),
            "inventory.critical-section",
        ),
    ] {
        let error = send_retrying(request).await.problem(400, "invalid-request").body;
        assert!(error["detail"].as_str().unwrap().contains(expected_detail), "{error}");
    }
    api.assert_untouched(&event).await;

    // `FAULT_POINTS` lists exactly the fault injection hooks that the running services have.
    let faults = api.get("/v1/faults").await.body;
    let points = faults["points"].as_array().unwrap().iter().map(|point| point["point"].as_str().unwrap());
    let shop_points = points.filter(|point| !point.starts_with("raft.") && !point.starts_with("lock."));
    assert_eq!(Vec::from_iter(shop_points), FAULT_POINTS);
}
