//! The box office has the audience's sale judged by the requests that it has proxied.

use std::time::Duration;

use serde_json::{Value, json};
use testkit::{DEADLINE, eventually};
use ticketing_types::EventId;

use super::scene::{DAMAGE, PASS, UNTESTED};
use crate::support::AllInOne;
use crate::support::client::{ApiClient, cart, send_retrying};

pub(crate) async fn all(api: &ApiClient) -> Vec<Value> {
    serde_json::from_value(api.get("/v1/experiments").await.is(200).body["experiments"].take()).unwrap()
}

pub(super) async fn verdict_of(api: &ApiClient, event_id: &Value) -> Option<Value> {
    all(api).await.iter().find(|it| it["event_id"] == *event_id).map(|it| it["verdict"].clone())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_sale_to_the_phones_passes_only_if_their_purchases_overlap() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    let open =
        async |strategy| api.event(&format!("room-{strategy}-{}", uuid::Uuid::new_v4().simple()), 1).await;
    let buy = async |buyer, event: &EventId| {
        let purchase = api.purchase(event.as_str(), &cart(buyer, "card_ok", &[event.as_str()]));
        send_retrying(purchase.header("fault", "inventory.critical-section=delay=300ms")).await
    };
    let verdict = async |event| {
        api.settled_audit(&event).await;
        verdict_of(api, &json!(event)).await
    };

    for (strategy, raced) in [("raft-unfenced", PASS), ("none", DAMAGE)] {
        let event = open(strategy).await;
        assert_eq!(verdict(event.clone()).await, None);
        // One phone buys alone, and another one after it.
        for (buyer, status) in [("Ana", 201), ("Ben", 409)] {
            buy(buyer, &event).await.is(status);
            assert_eq!(verdict(event.clone()).await.unwrap(), UNTESTED, "{strategy}, {buyer}");
        }

        let found = testkit::repeat_until("purchases that overlap", async || {
            let event = open(strategy).await;
            tokio::join!(buy("Ana", &event), buy("Ben", &event));
            verdict(event).await.filter(|verdict| verdict != UNTESTED)
        });
        assert_eq!(found.await, raced, "{strategy}");
    }

    // Neither a user's event nor a missing one is an experiment.
    let before = all(api).await;
    buy("Ana", &api.event("gala", 1).await).await.is(201);
    buy("Ana", &EventId::parse("room-none-missing").unwrap()).await;
    assert_eq!(all(api).await, before);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn what_buyers_do_beside_their_race_does_not_change_its_verdict() {
    const SECTION: &str = "inventory.critical-section=delay=1s";
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    let open = async || api.event(&format!("room-raft-{}", uuid::Uuid::new_v4().simple()), 1).await;
    let purchase = |buyer, event: &EventId, fault| {
        api.purchase(event.as_str(), &cart(buyer, "card_ok", &[event.as_str()])).header("fault", fault)
    };
    let verdict = async |event: &EventId| {
        api.settled_audit(event).await;
        verdict_of(api, &json!(event)).await
    };
    let wait_for_lock = async |event: &EventId| {
        let is_held =
            async || api.get(&format!("/v1/locks/event/{event}")).await.body["holder"].as_object().map(drop);
        eventually(DEADLINE, "Ana's lock", is_held).await
    };

    // The winner disconnects, and later cancels.
    let event = testkit::repeat_until("a race that Ana does not see to its end", async || {
        let event = open().await;
        tokio::select! {
            _ = purchase("Ana", &event, SECTION).send() => return None,
            () = wait_for_lock(&event) => {}
        }
        send_retrying(purchase("Ben", &event, "")).await;
        (verdict(&event).await? == PASS).then_some(event)
    })
    .await;
    api.cancel(&send_retrying(purchase("Ana", &event, "")).await.is(201).body["id"]).await;
    assert_eq!(verdict(&event).await.unwrap(), PASS);

    // Ben comes while Ana pays.
    testkit::repeat_until("no pass for a buyer who comes during the payment", async || {
        let (event, charges) = (open().await, api.fired("gateway.before-charge").await);
        let late = async {
            let is_paying = async || (api.fired("gateway.before-charge").await > charges).then_some(());
            eventually(DEADLINE, "Ana's payment", is_paying).await;
            // The time that her later steps take counts as part of the race.
            tokio::time::sleep(Duration::from_millis(300)).await;
            send_retrying(purchase("Ben", &event, "")).await.is(409)
        };
        tokio::join!(send_retrying(purchase("Ana", &event, "gateway.before-charge=delay=800ms")), late);
        verdict(&event).await.filter(|verdict| verdict == UNTESTED)
    })
    .await;

    // Another strategy than the room's gets no verdict.
    let event = open().await;
    send_retrying(purchase("Ana", &event, "").header("lock-strategy", "atomic")).await.is(201);
    assert_eq!(verdict(&event).await, None);
    shop.stop().await;
}
