//! One buyer's requests neither block other buyers nor leave state behind. See also `mixed_strategies.rs`.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use testkit::{DEADLINE, TestDb, eventually, repeat_until};
use ticketing_types::{Buyer, PaymentId, idempotency};

use crate::audit::tables::Connection;
use crate::stage::scene;
use crate::support::AllInOne;
use crate::support::client::{
    ApiClient, LOCK_WAIT, LONG_SESSION_TTL, assert_audit_passes, cart, local_url, send, send_retrying,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn other_buyers_cannot_buy_a_scenes_event() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    api.event("gala", 10).await;

    // A scene is a demo that steps through two purchases. Advance its first buyer past the lock and the read.
    let started = scene::start_retrying(api, "sell-twice", "raft", "stable").await.is(200).body;
    scene::click(api, "aa").await;
    let event = started["scene"]["event_id"].as_str().unwrap();

    for events in [&["gala", event][..], &[event, "gala"], &[event]] {
        let stranger = api.purchase("cart", &cart("stranger", "card_ok", events)).timeout(DEADLINE);
        send_retrying(stranger).await.problem(503, "event-on-stage");
    }
    send_retrying(api.purchase("k", &cart("ann", "card_ok", &["gala"]))).await.is(201);
    shop.stop().await;
}

testkit::for_each_engine! {
    #[ignore = "slow"]
    async fn a_cart_blocked_by_a_breakpoint_does_not_block_its_other_event(db: TestDb) {
        let has_row_locks = db.url().starts_with("postgres");
        let shop = AllInOne::in_database(db).await;
        shop.api.event("gala", 20).await;
        shop.api.event("opera", 20).await;

        let strategies: &[&str] = if has_row_locks { &["raft", "row", "advisory"] } else { &["raft"] };
        for &strategy in strategies {
            let scenario = async || gala_sells_while_opera_is_at_a_breakpoint(&shop.api, strategy).await;
            repeat_until("a lock that lasts at its breakpoint", scenario).await;
        }
        shop.stop().await;
    }
}

/// Returns `None` if no cart had to wait, which happens if a machine stall expires the lock on `opera`.
async fn gala_sells_while_opera_is_at_a_breakpoint(api: &ApiClient, strategy: &str) -> Option<()> {
    let key = uuid::Uuid::new_v4().to_string();
    let buy = |buyer: &str, events: &[&str]| {
        api.purchase(&key, &cart(buyer, "card_ok", events)).header("lock-strategy", strategy)
    };
    let name = format!("inventory.{key}");
    // Returns a JSON object if a purchase is waiting at the breakpoint.
    let set_breakpoint = async |settings: &Value| {
        let request = api.request(Method::PUT, &format!("/v1/breakpoints/{name}")).json(settings);
        send_retrying(request).await.body
    };
    let wait_at_lock = json!({ "wait_at": ["lock"] });
    let release = json!({});
    let both_events = ["gala", "opera"];
    send_retrying(buy("earlier", &both_events)).await.is(201);

    // Ana stops at the breakpoint while she holds the lock on `opera`.
    set_breakpoint(&wait_at_lock).await;
    let ana = tokio::spawn(send_retrying(buy("ana", &["opera"]).header("breakpoints", &name)));
    let has_arrived = async || set_breakpoint(&wait_at_lock).await.is_object().then_some(());
    eventually(DEADLINE, "the breakpoint", has_arrived).await;
    // The purchase continues to wait without its client.
    ana.abort();

    // A cart with both events times out, but `gala` still sells and an earlier purchase is still replayed.
    let stranger = send_retrying(buy("stranger", &both_events)).await;
    if stranger.status == 201 {
        set_breakpoint(&release).await;
        return None;
    }
    stranger.problem(503, "lock-wait-timeout");
    send_retrying(buy("ann", &["gala"])).await.is(201);
    send_retrying(buy("earlier", &both_events)).await.is(201);
    assert!(set_breakpoint(&wait_at_lock).await.is_object(), "the purchase has left its breakpoint");

    set_breakpoint(&release).await;
    send_retrying(buy("stranger", &both_events)).await.is(201);
    Some(())
}

/// The box office's unit tests cover the eviction rule. This test exceeds the vote limit, to check that the
/// box office really tells clients apart by their connection.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn flooding_a_vote_neither_closes_it_nor_evicts_other_clients_votes() {
    let shop = AllInOne::on_sqlite().await;
    scene::start_retrying(&shop.api, "sell-twice", "raft", "stable").await.is(200);
    let vote = async |api: &ApiClient, voter: String, guess: bool| {
        let reply = api.post("/v1/scene/votes", &json!({ "voter": voter, "guess": guess })).await.is(200);
        reply.body["scene"]["votes"].clone()
    };

    // Each client has its own connection.
    let [early, flood, late] = [(); 3].map(|()| ApiClient::at(shop.api.ports()));
    vote(&early, "early".to_owned(), true).await;
    for number in 0..2010 {
        vote(&flood, format!("flood-{number}"), false).await;
    }
    let votes = vote(&late, "late".to_owned(), true).await;

    // The shop keeps 2,000 votes, and has evicted only those of the flood.
    assert_eq!(votes, json!({ "yes": 2, "no": 1998, "is_closed": false }));
    shop.stop().await;
}

/// Counts the waiters on all locks. Returns `None` while the lock cluster has no leader.
async fn count_waiters(api: &ApiClient) -> Option<usize> {
    let list = api.get("/v1/locks").await.body;
    let locks = list["locks"].as_array()?;
    let queues = locks.iter().filter_map(|lock| lock["waiters"].as_array());
    Some(queues.map(Vec::len).sum())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_each_service_a_waiter_that_disconnects_leaves_the_queue_and_does_nothing() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    let ports = shop.api.ports();
    let gala = api.event("gala", 10).await;
    let order = cart("ann", "card_ok", &["gala"]);
    let payment =
        json!({ "buyer": "ann", "amount": { "amount_minor": 100, "currency": "EUR" }, "card": "card_ok" });

    let mut config = lock_client::ClientConfig::new(ports.lock_clients.map(local_url));
    config.ttl = LONG_SESSION_TTL;
    let client = lock_client::LockClient::connect(config).await.unwrap();
    let key = idempotency::lock_name(&Buyer::parse("ann").unwrap(), "k");

    // For each service, hold a lock and send a request that needs it.
    for (lock, request) in [
        ("payment/left", api.request_on(ports.billing[0], Method::PUT, "/v1/payments/left").json(&payment)),
        ("event/gala", api.request_on(ports.inventory[0], Method::PUT, "/v1/holds/left").json(&order)),
        (key.as_str(), api.purchase("k", &order)),
    ] {
        let grant = client.acquire(&[lock.to_owned()], LOCK_WAIT).await.unwrap();
        let request = tokio::spawn(send_retrying(request));
        eventually(DEADLINE, &format!("a waiter for {lock}"), async || {
            (count_waiters(api).await? == 1).then_some(())
        })
        .await;

        request.abort();
        // Stay below the 30-second lock wait timeout, which would remove the waiter anyway.
        eventually(Duration::from_secs(20), &format!("no waiter for {lock}"), async || {
            (count_waiters(api).await? == 0).then_some(())
        })
        .await;
        grant.release().await.unwrap();
    }

    api.assert_untouched(&gala).await;
    assert_eq!(api.ledger(vec![PaymentId::parse("left").unwrap()]).await, []);
    client.close().await;
    shop.stop().await;
}

/// Lists the names in the fence, the table with the highest fencing token per purchase key or payment id.
async fn fence_rows(url: &str) -> Vec<String> {
    let rows = Connection::open(url).await.query_text("select name from fence").await;
    rows.into_iter().flatten().flatten().collect()
}

testkit::for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn a_request_that_has_done_nothing_leaves_no_row_in_a_fence(db: TestDb) {
        let urls = ["checkout", "billing"].map(|service| db.url_for(service));
        let shop = AllInOne::in_database(db).await;
        let api = &shop.api;
        let gala = api.event("gala", 10).await;
        let buy = |key: &str| api.purchase(key, &cart("ann", "card_ok", &["gala"]));
        let payment = json!({
            "buyer": "ann",
            "amount": { "amount_minor": 100, "currency": "EUR" },
            "card": "card_ok"
        });

        // Each request fails: the shop has no etcd, or a fault is injected.
        for strategy in ["raft", "none", "unique"] {
            let pay =
                api.request_on(api.ports().billing[0], Method::PUT, &format!("/v1/payments/{strategy}"));
            for request in [
                buy(&format!("no-server-{strategy}")).header("lock-strategy", "etcd"),
                buy(&format!("error-{strategy}")).header("fault", "checkout.critical-section=error=503"),
                pay.json(&payment).header("fault", "billing.critical-section=error=503"),
            ] {
                send(request.header("charge-strategy", strategy)).await.is(503);
            }
        }

        for url in &urls {
            eventually(DEADLINE, "an empty fence", async || fence_rows(url).await.is_empty().then_some(()))
                .await;
        }

        // The key of a failed request can be used again.
        send_retrying(buy("no-server-raft")).await.is(201);
        assert_audit_passes(&api.settled_audit(&gala).await);
        shop.stop().await;
    }

    async fn a_start_deletes_the_fence_rows_that_a_crash_has_left(db: TestDb) {
        for (service, migrations) in [("checkout", checkout::MIGRATIONS), ("billing", billing::MIGRATIONS)] {
            service_db::Db::connect(&db.url_for(service), migrations).await.unwrap().close().await;
            let rows = "insert into fence values ('unused', 7, null), ('used', 8, 'owner') returning name";
            Connection::open(&db.url_for(service)).await.query_text(rows).await;
        }

        let urls = ["checkout", "billing"].map(|service| db.url_for(service));
        let shop = AllInOne::in_database(db).await;
        for url in &urls {
            eventually(DEADLINE, "only the row with an owner", async || {
                (fence_rows(url).await == ["used"]).then_some(())
            })
            .await;
        }
        shop.stop().await;
    }
}
