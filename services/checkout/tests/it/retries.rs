//! Requests that reuse an idempotency key: during or after the first request, from another buyer, or with
//! another order.

use std::time::Duration;

use futures::future::join_all;
use serde_json::Value;
use testkit::{DEADLINE, TestDb, break_commits, for_each_engine, mend_commits, send};

use crate::mock::{Call, Fault};
use crate::shop::{Shop, order};

/// Limits the wait for a purchase that must have a driver. Given enough time, the recovery worker would also
/// complete one without a driver.
const COMPLETED_WITHIN: Duration = Duration::from_secs(60);

fn declined(buyer: &str) -> Value {
    let mut body = order(buyer, 1);
    body["card"] = "card_declined".into();
    body
}

for_each_engine! {
    async fn a_retry_gets_the_original_response_byte_for_byte(db: TestDb) {
        let shop = Shop::open_with(db, 3, 2, |_| {}).await;
        for (key, body, status) in [
            ("sold", order("ann", 2), 201),
            ("declined", declined("ann"), 402),
            ("short", order("ann", 2), 409),
        ] {
            let first = shop.buy_retrying(key, &body).await;
            assert_eq!(first.status, status, "{}", first.text);
            assert!(!first.replayed(), "{}", first.text);
            shop.wait_until_idle().await;
            let calls = shop.mock.seen().len();
            for spelling in [key.to_owned(), format!("\"{key}\"")] {
                let again = shop.buy_retrying(&spelling, &body).await;
                assert_eq!((again.status, &again.text), (first.status, &first.text));
                assert_eq!(again.header("content-type"), first.header("content-type"));
                assert_eq!(again.header("location"), first.header("location"));
                assert!(again.replayed());
            }
            assert_eq!(shop.mock.seen().len(), calls, "a retry calls no service");
        }
    }

    async fn a_decline_is_kept_and_a_new_key_on_the_same_cart_works(db: TestDb) {
        let shop = Shop::open(db, 5).await;
        let first = shop.buy_retrying("k-1", &declined("ann")).await;
        assert_eq!(first.outcome(), (402, "payment-declined"));
        let again = shop.buy_retrying("k-1", &declined("ann")).await;
        assert_eq!(again.status, 402);
        assert!(again.replayed());
        assert_eq!(again.text, first.text);
        assert_eq!(shop.buy_retrying("k-2", &order("ann", 1)).await.status, 201);
    }

    async fn a_key_with_another_order_is_refused_before_and_after_the_first_has_ended(db: TestDb) {
        let shop = Shop::open_with(db, 5, 2, |_| {}).await;
        shop.mock.inject(Call::PlaceHold, Fault::Stuck);
        let (body, other) = (order("ann", 1), order("ann", 2));
        let first = async {
            let reply = shop.buy_retrying("k-1", &body).await;
            assert_eq!(reply.status, 201, "{}", reply.text);
        };
        let meanwhile = async {
            testkit::eventually(DEADLINE, "a call that is stuck", async || {
                (shop.mock.calls(Call::PlaceHold) == 1).then_some(())
            })
            .await;
            let reused = shop.buy_retrying("k-1", &other).await;
            assert_eq!(reused.outcome(), (422, "idempotency-key-reused"));
            let running = shop.buy_retrying("k-1", &body).await;
            assert_eq!(running.outcome(), (409, "purchase-in-progress"));
            assert_eq!(running.header("retry-after"), Some("1"));
            shop.mock.unblock();
        };
        tokio::join!(first, meanwhile);
        let reused = shop.buy_retrying("k-1", &other).await;
        assert_eq!(reused.outcome(), (422, "idempotency-key-reused"));
        assert_eq!(shop.buy_retrying("k-1", &declined("ann")).await.slug(), "idempotency-key-reused");
        shop.wait_until_idle().await;
        assert_eq!(shop.mock.captures(), 1);
    }

    async fn a_disconnect_inside_the_critical_section_does_not_stop_the_purchase(db: TestDb) {
        let shop = Shop::open(db, 5).await;
        let body = order("ann", 1);
        let stop = shop.breakpoint().await;
        let hung_up = tokio::spawn(stop.holds(shop.buy_request("k-1", &body)).send());
        stop.reached_by(1).await;
        hung_up.abort();
        assert!(hung_up.await.is_err());
        // Give a faulty implementation time to drop the purchase. A correct one passes without this sleep.
        tokio::time::sleep(Duration::from_millis(200)).await;
        stop.release().await;
        let listed =
            testkit::eventually(COMPLETED_WITHIN, "the purchase to be completed by itself", async || {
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
        let stored = crate::store::purchase("ann ", "k-1", ticketing_types::Strategy::Atomic);
        assert!(crate::store::open(&db).await.insert(&stored).await.unwrap());
        let shop = Shop::open(db, 5).await;
        shop.wait_until_idle().await;
        let again = shop.buy_retrying("k-1", &order("ann ", 1)).await;
        assert_eq!(again.status, 201);
        assert!(again.replayed());
        assert_eq!(again.id(), stored.id.to_string());
    }

    async fn idempotency_keys_are_scoped_to_the_buyer(db: TestDb) {
        let shop = Shop::open(db, 5).await;
        let ann = shop.buy_retrying("k-1", &order("ann", 1)).await;
        let bob = shop.buy_retrying("k-1", &order("bob", 1)).await;
        assert_eq!((ann.status, bob.status), (201, 201));
        assert_ne!(ann.id(), bob.id());
        assert!(!bob.replayed());
    }

    async fn concurrent_requests_with_one_key_make_one_purchase(db: TestDb) {
        let shop = Shop::open_with(db, 100, 2, |_| {}).await;
        for strategy in ["atomic", "optimistic", "raft"] {
            let body = order(strategy, 1);
            let storm =
                (0..30).map(|_| send(shop.buy_request("k-1", &body).header("lock-strategy", strategy)));
            let replies = join_all(storm).await;
            let first = replies.iter().filter(|reply| reply.status == 201 && !reply.replayed()).count();
            assert_eq!(first, 1, "{strategy}");
            for reply in &replies {
                let in_progress = reply.slug() == "purchase-in-progress";
                assert!(in_progress || reply.status == 201, "{} {}", reply.status, reply.text);
            }
            let list = shop.get(&format!("/v1/purchases?buyer={strategy}")).await.body;
            assert_eq!(list["purchases"].as_array().unwrap().len(), 1);
            assert_eq!(list["purchases"][0]["charge_strategy"], "unique", "there is no lock cluster");
        }
        shop.wait_until_idle().await;
        assert_eq!(shop.mock.captures(), 3);
        assert_eq!(shop.mock.sold(), 3);
    }

    async fn one_mutex_per_process_is_enough_for_one_process(db: TestDb) {
        let shop = Shop::open(db, 100).await;
        let body = order("ann", 1);
        let storm = (0..30).map(|_| send(shop.buy_request("k-1", &body).header("lock-strategy", "process")));
        join_all(storm).await;
        shop.wait_until_idle().await;
        assert_eq!(shop.mock.captures(), 1);
    }

    async fn without_a_guard_one_key_can_buy_twice(db: TestDb) {
        let shop = Shop::open_with(db, 100, 2, |_| {}).await;
        let body = order("ann", 1);
        let stop = shop.breakpoint().await;
        let clicks = [(); 2]
            .map(|()| send(stop.holds(shop.buy_request("k-1", &body)).header("lock-strategy", "none")));
        let (replies, ()) = tokio::join!(join_all(clicks), async {
            stop.reached_by(2).await;
            stop.release().await;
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
