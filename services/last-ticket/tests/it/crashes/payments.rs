//! Purchases that meet an expired authorization, a slow payment gateway or an error after a commit end up
//! either paid or cancelled. Also tests which error wins if an event is sold out and its buyer at the limit.

use futures::future::join_all;
use reqwest::{Method, RequestBuilder};
use serde_json::json;
use testkit::{DEADLINE, eventually};
use ticketing_types::EventId;

use crate::support::client::{BEFORE_HOLDS_EXPIRE, assert_audit_passes, cart, send_retrying};
use crate::support::{AllInOne, ApiClient};

fn buy(api: &ApiClient, key: &str, event: &EventId, card: &str) -> RequestBuilder {
    api.purchase(key, &cart("ana", card, &[event.as_str()]))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tickets_whose_authorization_has_expired_are_counted_and_then_cancelled() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    let event = shop.api.event("gala", 5).await;

    // This fault delays the response that tells checkout about the rejected capture.
    let fault = |method| api.request(method, "/v1/faults/billing.after-capture");
    send_retrying(fault(Method::PUT).json(&json!({ "effect": "delay=3s" }))).await.is(200);
    let purchase = send_retrying(buy(api, "k", &event, "card_expiring")).await.is(201).body;
    let is_counted = async || (api.shop.audit(&event).await.ok()?.ticket_without_charge == 1).then_some(());
    eventually(DEADLINE, "the audit to count the ticket", is_counted).await;
    send_retrying(fault(Method::DELETE)).await.is(204);

    // Once checkout learns of the rejection, it cancels the purchase.
    assert_audit_passes(&api.settled_audit_within(&event, BEFORE_HOLDS_EXPIRE).await);
    let settled = api.get(&format!("/v1/purchases/{}", purchase["id"].as_str().unwrap())).await.body;
    assert_eq!(settled["status"], "cancelled");
    assert_eq!(settled["reason"], "payment-voided");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_seat_is_sold_once_despite_an_error_after_commit_or_a_slow_gateway() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    let points = [
        "inventory.after-hold",
        "inventory.after-confirm",
        "billing.after-authorize",
        "billing.after-capture",
    ];
    let error_faults =
        points.iter().flat_map(|point| [400, 503].map(|status| format!("{point}=error={status}")));
    // 6 s exceeds both billing's lease and checkout's call timeout.
    let delays = if testkit::is_thorough() { &["1s", "6s"][..] } else { &["1s"] };
    let delay_faults = delays.iter().map(|delay| format!("gateway.before-charge=delay={delay}"));

    join_all(error_faults.chain(delay_faults).enumerate().map(async |(number, fault)| {
        let event = api.event(&format!("e{number}"), 1).await;
        let first = send_retrying(buy(api, event.as_str(), &event, "card_ok").header("fault", &fault)).await;
        assert_eq!(first.status, 201, "{fault}: {first:?}");

        let retry = send_retrying(buy(api, event.as_str(), &event, "card_ok")).await;
        assert_eq!(retry.body, first.body, "{fault}");

        let audit = api.settled_audit_within(&event, BEFORE_HOLDS_EXPIRE).await;
        assert_audit_passes(&audit);
        assert_eq!(audit.sold, 1, "{fault}");
        assert_eq!(audit.charged, 1, "{fault}");
    }))
    .await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sold_out_takes_precedence_over_the_buyer_limit_even_when_cached() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    let event = api.event_with("gala", json!({ "capacity": 1, "max_per_buyer": 1 })).await;
    send_retrying(buy(api, "first", &event, "card_ok")).await.is(201);

    // Now the event is sold out, and Ana has also reached her limit. The last request is a retry.
    for key in ["a", "b", "c", "c"] {
        send_retrying(buy(api, key, &event, "card_ok")).await.problem(409, "sold-out");
    }
    shop.stop().await;
}
