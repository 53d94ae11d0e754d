//! Whatever the card gateway or a service answers, a purchase ends with tickets that are paid, or with
//! nothing open.

use futures::future::join_all;
use reqwest::{Method, RequestBuilder};
use serde_json::json;
use testkit::{DEADLINE, eventually};
use ticketing_types::EventId;

use crate::support::client::{BEFORE_HOLDS_EXPIRE, assert_kept, send_retrying};
use crate::support::{AllInOne, Door};

fn buy(door: &Door, key: &str, event: &EventId, card: &str) -> RequestBuilder {
    door.purchase(
        key,
        &json!({ "buyer": "ana", "items": [{ "event_id": event, "quantity": 1 }], "card": card }),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tickets_whose_authorization_has_expired_are_counted_and_then_cancelled() {
    let shop = AllInOne::on_sqlite().await;
    let (door, event) = (&shop.door, shop.door.event("gala", 5).await);
    // Checkout does not learn of the refusal while this fault is armed.
    let fault = |method| door.request(method, "/v1/faults/billing.after-capture");
    send_retrying(fault(Method::PUT).json(&json!({ "effect": "delay=3s" }))).await.is(200);
    let bought = send_retrying(buy(door, "k", &event, "card_expiring")).await.is(201).body;
    let counted = async || (door.shop.audit(&event).await.ok()?.ticket_without_charge == 1).then_some(());
    eventually(DEADLINE, "the audit to count the ticket", counted).await;
    send_retrying(fault(Method::DELETE)).await.is(204);

    assert_kept(&door.at_rest_within(&event, BEFORE_HOLDS_EXPIRE).await);
    let ended = door.get(&format!("/v1/purchases/{}", bought["id"].as_str().unwrap())).await.body;
    assert_eq!((&ended["status"], &ended["reason"]), (&json!("cancelled"), &json!("payment-voided")));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_error_after_a_commit_and_a_slow_processor_still_sell_the_seat_once() {
    let shop = AllInOne::on_sqlite().await;
    let door = &shop.door;
    let points = [
        "inventory.after-hold",
        "inventory.after-confirm",
        "billing.after-authorize",
        "billing.after-capture",
    ];
    let errors = points.iter().flat_map(|point| [400, 503].map(|status| format!("{point}=error={status}")));
    // The second one is slower than a claim of billing and than a call of checkout.
    let times = if thorough::enabled!() { &["1s", "6s"][..] } else { &["1s"] };
    let slow = times.iter().map(|time| format!("gateway.before-charge=delay={time}"));
    join_all(errors.chain(slow).enumerate().map(async |(number, fault)| {
        let event = door.event(&format!("e{number}"), 1).await;
        let first = send_retrying(buy(door, event.as_str(), &event, "card_ok").header("fault", &fault)).await;
        assert_eq!(first.status, 201, "{fault}: {first:?}");
        assert_eq!(
            send_retrying(buy(door, event.as_str(), &event, "card_ok")).await.body,
            first.body,
            "{fault}"
        );
        let audit = door.at_rest_within(&event, BEFORE_HOLDS_EXPIRE).await;
        assert_kept(&audit);
        assert_eq!((audit.sold, audit.charged), (1, 1), "{fault}");
    }))
    .await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_buyer_at_her_limit_is_refused_a_sold_out_event_alike_by_inventory_and_from_memory() {
    let shop = AllInOne::on_sqlite().await;
    let door = &shop.door;
    let event = door.event_with("gala", json!({ "capacity": 1, "max_per_buyer": 1 })).await;
    send_retrying(buy(door, "first", &event, "card_ok")).await.is(201);
    for key in ["a", "b", "c", "c"] {
        send_retrying(buy(door, key, &event, "card_ok")).await.problem(409, "sold-out");
    }
    shop.stop().await;
}
