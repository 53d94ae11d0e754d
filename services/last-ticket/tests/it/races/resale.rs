//! An event with `resell_cancelled` sells the seats of cancelled purchases again, each exactly once.

use futures::future::join_all;
use serde::Deserialize;
use serde_json::{Value, json};
use testkit::{DEADLINE, TestDb, eventually};
use ticketing_types::Strategy;

use crate::races::mixed_strategies::LockServers;
use crate::support::AllInOne;
use crate::support::client::{ApiClient, assert_audit_passes, cart, send_retrying, try_send};

const SEATS: usize = 8;

#[derive(Debug, PartialEq, Deserialize)]
struct Stock {
    available: usize,
    sold: usize,
    /// The seats that cancellations have put back on sale.
    returned: usize,
}

async fn stock(api: &ApiClient, event: &str) -> Stock {
    let reply = api.get(&format!("/v1/events/{event}")).await;
    serde_json::from_value(reply.body).unwrap()
}

testkit::for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn cancelled_seats_return_only_with_resell_cancelled(db: TestDb) {
        let shop = AllInOne::in_database(db).await;
        let api = &shop.api;
        let again = api.event_with("again", json!({ "capacity": 1, "resell_cancelled": true })).await;
        let once = api.event_with("once", json!({ "capacity": 1 })).await;

        // Creating the event again is idempotent only with the same `resell_cancelled`.
        let mut definition = api.get("/v1/events/again").await.body;
        api.post("/v1/events", &definition).await.is(200);
        definition["resell_cancelled"] = false.into();
        api.post("/v1/events", &definition).await.problem(409, "event-exists");

        let buy = async |buyer: &str, card: &str, events: &[&str]| {
            send_retrying(api.purchase(events[0], &cart(buyer, card, events))).await
        };
        let sold = buy("ann", "card_ok", &["again", "once"]).await.is(201).body;
        assert_eq!(sold["tickets"][0]["invalid"], Value::Null);
        // Both checkout instances see that the event is sold out, and must not cache that.
        for buyer in ["early-1", "early-2", "early-3", "early-4"] {
            buy(buyer, "card_ok", &["again"]).await.problem(409, "sold-out");
        }

        // Cancelling twice returns the seat once, and only for the event that resells.
        for _ in 0..2 {
            let cancelled = api.cancel(&sold["id"]).await.is(200).body;
            assert_eq!(cancelled["tickets"][0]["invalid"], true);
            assert_eq!(cancelled["tickets"][1]["invalid"], true);
            assert_eq!(stock(api, "again").await, Stock { available: 1, sold: 0, returned: 1 });
            assert_eq!(stock(api, "once").await, Stock { available: 0, sold: 1, returned: 0 });
        }

        // A ticket that cannot be paid returns its seat, too.
        buy("ben", "card_expiring", &["again"]).await.is(201);
        assert_audit_passes(&api.settled_audit(&again).await);
        assert_eq!(api.purchase_of("ben").await.unwrap()["tickets"][0]["invalid"], true);
        buy("cem", "card_ok", &["again"]).await.is(201);
        buy("cem", "card_ok", &["once"]).await.problem(409, "sold-out");
        assert_eq!(stock(api, "again").await, Stock { available: 0, sold: 1, returned: 2 });
        for event in [again, once] {
            assert_audit_passes(&api.settled_audit(&event).await);
        }
        shop.stop().await;
    }

    async fn a_purchase_that_is_cancelled_before_its_response_gets_no_valid_ticket(db: TestDb) {
        let shop = AllInOne::in_database(db).await;
        let api = &shop.api;
        let event = api.event_with("again", json!({ "capacity": 1, "resell_cancelled": true })).await;
        let request = || api.purchase("k", &cart("ann", "card_ok", &["again"]));

        // Delay the purchase after its tickets are issued, and cancel it meanwhile.
        let first = tokio::spawn(try_send(request().header("fault", "checkout.after-confirm=delay=300s")));
        eventually(DEADLINE, "the tickets", async || {
            (api.fired("checkout.after-confirm").await > 0).then_some(())
        })
        .await;
        api.cancel(&api.purchase_of("ann").await.unwrap()["id"]).await.is(200);

        assert_eq!(send_retrying(request()).await.is(201).body["tickets"][0]["invalid"], true);
        let audit = api.settled_audit(&event).await;
        assert_audit_passes(&audit);
        assert_eq!(audit.sold, 0);
        assert_eq!(audit.returned, 1);
        first.abort();
        shop.stop().await;
    }
}

testkit::for_each_engine! {
    #[ignore = "slow"]
    async fn under_each_correct_strategy_cancellations_race_with_buyers(db: TestDb) {
        let Some(servers) = LockServers::start().await else { return };
        let (shop, strategies) = servers.shop(db).await;
        for strategy in strategies {
            cancellations_race_with_buyers(&shop.api, strategy).await;
        }
        shop.stop().await;
    }
}

/// Sells all seats. Then cancels each purchase at checkout and at both inventory instances at once, while
/// one new buyer per seat keeps trying to buy.
async fn cancellations_race_with_buyers(api: &ApiClient, strategy: Strategy) {
    let event = api.event_with(strategy.name(), json!({ "capacity": SEATS, "resell_cancelled": true })).await;
    let buy = async |buyer: String| {
        let order = cart(&buyer, "card_ok", &[event.as_str()]);
        let mut attempt = 0;
        eventually(DEADLINE, &format!("a seat for {buyer} under {strategy}"), async || {
            attempt += 1;
            let request = api
                .purchase(&format!("{strategy}-{attempt}"), &order)
                .header("lock-strategy", strategy.name());
            // The delay lets cancellations return seats between the read and the write.
            let reply = send_retrying(request.header("fault", "inventory.critical-section=delay=5ms")).await;
            assert!(reply.status == 201 || reply.slug() == "sold-out", "{strategy}: {}", reply.body);
            (reply.status == 201).then(|| reply.body["id"].clone())
        })
        .await
    };

    let purchase_ids = join_all((0..SEATS).map(|number| buy(format!("first-{number}")))).await;
    let cancel_all = async {
        for id in &purchase_ids {
            let path = format!("/v1/holds/{}/cancel", id.as_str().unwrap());
            let cancel_hold = |port| send_retrying(api.request_on(port, reqwest::Method::POST, &path));
            tokio::join!(api.cancel(id), join_all(api.ports().inventory.map(cancel_hold)));
        }
    };
    let buy_all_again = join_all((0..SEATS).map(|number| buy(format!("second-{number}"))));
    tokio::join!(cancel_all, buy_all_again);

    assert_audit_passes(&api.settled_audit(&event).await);
    let expected = Stock { available: 0, sold: SEATS, returned: SEATS };
    assert_eq!(stock(api, event.as_str()).await, expected, "{strategy}");
}
