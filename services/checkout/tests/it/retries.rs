//! Requests that reuse an idempotency key: during or after the first request, from another buyer, or with
//! another order.

use std::time::Duration;

use futures::future::join_all;
use serde_json::Value;
use testkit::{TestDb, break_commits, for_each_engine, mend_commits, send};

use crate::mock::{Call, Fault};
use crate::shop::{Shop, order};

/// How long a purchase may take after its client disconnects. With a longer wait, the recovery worker could
/// complete a dropped purchase, and hide the bug.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(60);

fn declined_order(buyer: &str) -> Value {
    let mut body = order(buyer, 1);
    body["card"] = "card_declined".into();
    body
}

for_each_engine! {
    async fn a_retry_gets_the_original_response_byte_for_byte(db: TestDb) {
        let shop = Shop::open_two_instances(db, 3).await;
        for (key, body, status) in [
            ("sold", order("ann", 2), 201),
            ("declined", declined_order("ann"), 402),
            ("short", order("ann", 2), 409),
        ] {
            let first = shop.buy_retrying(key, &body).await;
            assert_eq!(first.status, status, "{}", first.text);
            assert!(!first.replayed(), "{}", first.text);
            shop.wait_until_idle().await;
            let calls_before = shop.mock.recorded_calls().len();

            // The header may have the key with or without quotes.
            for spelling in [key.to_owned(), format!("\"{key}\"")] {
                let replay = shop.buy_retrying(&spelling, &body).await;
                assert_eq!(replay.status, first.status);
                assert_eq!(replay.text, first.text);
                assert_eq!(replay.header("content-type"), first.header("content-type"));
                assert_eq!(replay.header("location"), first.header("location"));
                assert!(replay.replayed());
            }
            assert_eq!(shop.mock.recorded_calls().len(), calls_before, "a retry calls no service");
        }
    }

    async fn a_decline_is_kept_and_a_new_key_on_the_same_cart_works(db: TestDb) {
        let shop = Shop::open(db, 5).await;
        let first = shop.buy_retrying("k-1", &declined_order("ann")).await;
        assert_eq!(first.outcome(), (402, "payment-declined"));

        let replay = shop.buy_retrying("k-1", &declined_order("ann")).await;
        assert_eq!(replay.status, 402);
        assert!(replay.replayed());
        assert_eq!(replay.text, first.text);

        assert_eq!(shop.buy_retrying("k-2", &order("ann", 1)).await.status, 201);
    }

    async fn a_key_with_another_order_is_refused_before_and_after_the_first_has_ended(db: TestDb) {
        let shop = Shop::open_two_instances(db, 5).await;
        shop.mock.inject(Call::PlaceHold, Fault::Stuck);
        let body = order("ann", 1);
        let other_body = order("ann", 2);

        let first = async {
            let reply = shop.buy_retrying("k-1", &body).await;
            assert_eq!(reply.status, 201, "{}", reply.text);
        };
        let meanwhile = async {
            shop.mock.wait_for_first_call(Call::PlaceHold).await;
            let reused = shop.buy_retrying("k-1", &other_body).await;
            assert_eq!(reused.outcome(), (422, "idempotency-key-reused"));
            let running = shop.buy_retrying("k-1", &body).await;
            assert_eq!(running.outcome(), (409, "purchase-in-progress"));
            assert_eq!(running.header("retry-after"), Some("1"));
            shop.mock.unblock();
        };
        tokio::join!(first, meanwhile);

        // After the purchase has ended, another cart or card is still rejected.
        let reused = shop.buy_retrying("k-1", &other_body).await;
        assert_eq!(reused.outcome(), (422, "idempotency-key-reused"));
        assert_eq!(shop.buy_retrying("k-1", &declined_order("ann")).await.slug(), "idempotency-key-reused");
        shop.wait_until_idle().await;
        assert_eq!(shop.mock.captures(), 1);
    }

    async fn a_disconnect_inside_the_critical_section_does_not_stop_the_purchase(db: TestDb) {
        let shop = Shop::open(db, 5).await;
        let body = order("ann", 1);
        let breakpoint = shop.breakpoint().await;

        // The client disconnects while its request waits at the breakpoint.
        let client = tokio::spawn(breakpoint.holds(shop.buy_request("k-1", &body)).send());
        breakpoint.reached_by(1).await;
        client.abort();
        assert!(client.await.is_err());
        // Give a faulty implementation time to drop the purchase. A correct one passes without this sleep.
        tokio::time::sleep(Duration::from_millis(200)).await;
        breakpoint.release().await;

        let listed =
            testkit::eventually(COMPLETION_TIMEOUT, "the purchase to be completed by itself", async || {
                let list = shop.get("/v1/purchases?buyer=ann").await.body;
                (list["purchases"][0]["status"] == "completed").then_some(list)
            })
            .await;

        let replay = shop.buy_retrying("k-1", &body).await;
        assert_eq!(replay.status, 201, "{}", replay.text);
        assert!(replay.replayed(), "{}", replay.text);
        assert_eq!(listed["purchases"][0]["id"], replay.id());
        shop.wait_until_idle().await;
        assert_eq!(shop.mock.sold(), 1);
        assert_eq!(shop.mock.captures(), 1);
    }

    async fn a_purchase_that_was_stored_with_a_space_after_its_name_is_still_found(db: TestDb) {
        // Version 0.1 stored a buyer's name without trimming it.
        let stored = crate::store::purchase("ann ", "k-1", ticketing_types::Strategy::Atomic);
        assert!(crate::store::open(&db).await.insert(&stored).await.unwrap());
        let shop = Shop::open(db, 5).await;
        shop.wait_until_idle().await;

        let replay = shop.buy_retrying("k-1", &order("ann ", 1)).await;
        assert_eq!(replay.status, 201);
        assert!(replay.replayed());
        assert_eq!(replay.id(), stored.id.to_string());
    }

    async fn idempotency_keys_are_scoped_to_the_buyer(db: TestDb) {
        let shop = Shop::open(db, 5).await;
        let ann = shop.buy_retrying("k-1", &order("ann", 1)).await;
        let bob = shop.buy_retrying("k-1", &order("bob", 1)).await;
        assert_eq!(ann.status, 201);
        assert_eq!(bob.status, 201);
        assert_ne!(ann.id(), bob.id());
        assert!(!bob.replayed());
    }

    async fn concurrent_requests_with_one_key_make_one_purchase(db: TestDb) {
        let shop = Shop::open_two_instances(db, 100).await;
        for strategy in ["atomic", "optimistic", "raft"] {
            // Keys are scoped to the buyer, so name the buyer after the strategy.
            let body = order(strategy, 1);
            let requests =
                (0..30).map(|_| send(shop.buy_request("k-1", &body).header("lock-strategy", strategy)));
            let replies = join_all(requests).await;

            let originals = replies.iter().filter(|reply| reply.status == 201 && !reply.replayed()).count();
            assert_eq!(originals, 1, "{strategy}");
            for reply in &replies {
                let in_progress = reply.slug() == "purchase-in-progress";
                assert!(in_progress || reply.status == 201, "{} {}", reply.status, reply.text);
            }
            let list = shop.get(&format!("/v1/purchases?buyer={strategy}")).await.body;
            assert_eq!(list["purchases"].as_array().unwrap().len(), 1);
            assert_eq!(list["purchases"][0]["charge_strategy"], "unique", "there is no lock cluster");
        }

        // Each of the three strategies has made one purchase.
        shop.wait_until_idle().await;
        assert_eq!(shop.mock.captures(), 3);
        assert_eq!(shop.mock.sold(), 3);
    }

    async fn one_mutex_per_process_is_enough_for_one_process(db: TestDb) {
        let shop = Shop::open(db, 100).await;
        let body = order("ann", 1);

        let burst = (0..30).map(|_| send(shop.buy_request("k-1", &body).header("lock-strategy", "process")));
        join_all(burst).await;

        shop.wait_until_idle().await;
        assert_eq!(shop.mock.captures(), 1);
    }

    async fn without_a_guard_one_key_can_buy_twice(db: TestDb) {
        let shop = Shop::open_two_instances(db, 100).await;
        let body = order("ann", 1);
        let breakpoint = shop.breakpoint().await;
        let click = || {
            let request = breakpoint.holds(shop.buy_request("k-1", &body));
            send(request.header("lock-strategy", "none"))
        };

        // Both requests read that the key is unused before either writes.
        let (replies, ()) = tokio::join!(join_all([click(), click()]), async {
            breakpoint.reached_by(2).await;
            breakpoint.release().await;
        });

        assert!(replies.iter().all(|reply| reply.status == 201));
        assert_ne!(replies[0].id(), replies[1].id());
        shop.wait_until_idle().await;
        assert_eq!(shop.mock.captures(), 2);
        let replay = shop.buy_retrying("k-1", &body).await;
        assert!(replay.replayed(), "{}", replay.text);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unacknowledged_commit_is_an_unknown_outcome_that_a_retry_resolves() {
    let Some(db) = testkit::postgres().await else {
        return;
    };
    let url = db.url().to_owned();
    let shop = Shop::open(db, 10).await;

    break_commits(&url, "purchase").await;
    let unknown = shop.buy_retrying("k-1", &order("ann", 1)).await;
    assert_eq!(unknown.outcome(), (503, "outcome-unknown"), "{}", unknown.text);
    assert!(unknown.header("retry-after").is_some());

    mend_commits(&url, "purchase").await;
    assert_eq!(shop.buy_retrying("k-1", &order("ann", 1)).await.status, 201);
    shop.wait_until_idle().await;
    assert_eq!(shop.mock.sold(), 1);
    assert_eq!(shop.mock.captures(), 1);
    shop.close().await;
}
