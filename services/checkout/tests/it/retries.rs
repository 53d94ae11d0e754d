//! Requests with the same key: while the first is in progress, after it, from another buyer, for another
//! order.

use std::time::Duration;

use futures::future::join_all;
use serde_json::Value;
use testkit::{DEADLINE, TestDb, break_commits, for_each_engine, mend_commits, send};

use crate::mock::{Call, Trouble};
use crate::shop::{Shop, order};

/// Limits the wait for a purchase that must have a driver. Given enough time, the recovery worker would also
/// complete one without a driver.
const COMPLETED_WITHIN: Duration = Duration::from_secs(60);

fn declined(buyer: &str) -> Value {
    let mut wish = order(buyer, 1);
    wish["card"] = "card_declined".into();
    wish
}

for_each_engine! {
    async fn a_repeat_is_answered_as_the_first_was_byte_for_byte(db: TestDb) {
        let shop = Shop::open_with(db, 3, 2, |_| {}).await;
        for (key, wish, status) in [
            ("sold", order("ann", 2), 201),
            ("declined", declined("ann"), 402),
            ("short", order("ann", 2), 409),
        ] {
            let first = shop.buy_retrying(key, &wish).await;
            assert_eq!((first.status, first.replayed()), (status, false), "{}", first.text);
            shop.rest().await;
            let calls = shop.world.seen().len();
            for spelling in [key.to_owned(), format!("\"{key}\"")] {
                let again = shop.buy_retrying(&spelling, &wish).await;
                assert_eq!((again.status, &again.text), (first.status, &first.text));
                assert_eq!(again.header("content-type"), first.header("content-type"));
                assert_eq!(again.header("location"), first.header("location"));
                assert!(again.replayed());
            }
            assert_eq!(shop.world.seen().len(), calls, "a retry calls no service");
        }
    }

    async fn a_decline_is_kept_and_a_new_key_on_the_same_cart_works(db: TestDb) {
        let shop = Shop::open(db, 5).await;
        let first = shop.buy_retrying("k-1", &declined("ann")).await;
        assert_eq!(first.outcome(), (402, "payment-declined"));
        let again = shop.buy_retrying("k-1", &declined("ann")).await;
        assert_eq!((again.status, again.replayed(), again.text), (402, true, first.text));
        assert_eq!(shop.buy_retrying("k-2", &order("ann", 1)).await.status, 201);
    }

    async fn a_key_with_another_order_is_refused_before_and_after_the_first_has_ended(db: TestDb) {
        let shop = Shop::open_with(db, 5, 2, |_| {}).await;
        shop.world.next(Call::PlaceHold, Trouble::Stuck);
        let (wish, other) = (order("ann", 1), order("ann", 2));
        let first = async {
            let answer = shop.buy_retrying("k-1", &wish).await;
            assert_eq!(answer.status, 201, "{}", answer.text);
        };
        let meanwhile = async {
            testkit::eventually(DEADLINE, "a call that is stuck", async || {
                (shop.world.calls(Call::PlaceHold) == 1).then_some(())
            })
            .await;
            let reused = shop.buy_retrying("k-1", &other).await;
            assert_eq!(reused.outcome(), (422, "idempotency-key-reused"));
            let running = shop.buy_retrying("k-1", &wish).await;
            assert_eq!(running.outcome(), (409, "purchase-in-progress"));
            assert_eq!(running.header("retry-after"), Some("1"));
            shop.world.go_on();
        };
        tokio::join!(first, meanwhile);
        let reused = shop.buy_retrying("k-1", &other).await;
        assert_eq!(reused.outcome(), (422, "idempotency-key-reused"));
        assert_eq!(shop.buy_retrying("k-1", &declined("ann")).await.slug(), "idempotency-key-reused");
        shop.rest().await;
        assert_eq!(shop.world.captures(), 1);
    }

    async fn who_hangs_up_inside_the_section_has_bought_all_the_same(db: TestDb) {
        let shop = Shop::open(db, 5).await;
        let wish = order("ann", 1);
        let stop = shop.breakpoint().await;
        let hung_up = tokio::spawn(stop.holds(shop.buying("k-1", &wish)).send());
        stop.reached_by(1).await;
        hung_up.abort();
        assert!(hung_up.await.is_err());
        // The pause only gives a wrong instance time to drop the purchase.
        tokio::time::sleep(Duration::from_millis(200)).await;
        stop.release().await;
        let listed =
            testkit::eventually(COMPLETED_WITHIN, "the purchase to be completed by itself", async || {
                let list = shop.get("/v1/purchases?buyer=ann").await.body;
                (list["purchases"][0]["status"] == "completed").then_some(list)
            })
            .await;
        let replay = shop.buy_retrying("k-1", &wish).await;
        assert_eq!((replay.status, replay.replayed()), (201, true), "{}", replay.text);
        assert_eq!(listed["purchases"][0]["id"], replay.id());
        shop.rest().await;
        assert_eq!((shop.world.sold(), shop.world.captures()), (1, 1));
    }

    async fn a_purchase_that_was_stored_with_a_space_after_its_name_is_still_found(db: TestDb) {
        let stored = crate::store::purchase("ann ", "k-1", ticketing_types::Strategy::Atomic);
        assert!(crate::store::open(&db).await.insert(&stored).await.unwrap());
        let shop = Shop::open(db, 5).await;
        shop.rest().await;
        let again = shop.buy_retrying("k-1", &order("ann ", 1)).await;
        assert_eq!((again.status, again.replayed(), again.id()), (201, true, stored.id.to_string()));
    }

    async fn the_same_key_of_another_buyer_is_another_key(db: TestDb) {
        let shop = Shop::open(db, 5).await;
        let ann = shop.buy_retrying("k-1", &order("ann", 1)).await;
        let bob = shop.buy_retrying("k-1", &order("bob", 1)).await;
        assert_eq!((ann.status, bob.status), (201, 201));
        assert_ne!(ann.id(), bob.id());
        assert!(!bob.replayed());
    }

    async fn thirty_at_once_with_one_key_make_one_purchase(db: TestDb) {
        let shop = Shop::open_with(db, 100, 2, |_| {}).await;
        for strategy in ["atomic", "optimistic", "raft"] {
            let wish = order(strategy, 1);
            let storm = (0..30).map(|_| send(shop.buying("k-1", &wish).header("lock-strategy", strategy)));
            let answers = join_all(storm).await;
            let first = answers.iter().filter(|answer| answer.status == 201 && !answer.replayed()).count();
            assert_eq!(first, 1, "{strategy}");
            for answer in &answers {
                let in_progress = answer.slug() == "purchase-in-progress";
                assert!(in_progress || answer.status == 201, "{} {}", answer.status, answer.text);
            }
            let list = shop.get(&format!("/v1/purchases?buyer={strategy}")).await.body;
            assert_eq!(list["purchases"].as_array().unwrap().len(), 1);
            assert_eq!(list["purchases"][0]["charge_strategy"], "unique", "there is no lock cluster");
        }
        shop.rest().await;
        assert_eq!((shop.world.captures(), shop.world.sold()), (3, 3));
    }

    async fn one_mutex_per_process_is_enough_for_one_process(db: TestDb) {
        let shop = Shop::open(db, 100).await;
        let wish = order("ann", 1);
        let storm = (0..30).map(|_| send(shop.buying("k-1", &wish).header("lock-strategy", "process")));
        join_all(storm).await;
        shop.rest().await;
        assert_eq!(shop.world.captures(), 1);
    }

    async fn without_a_guard_one_key_can_buy_twice(db: TestDb) {
        let shop = Shop::open_with(db, 100, 2, |_| {}).await;
        let wish = order("ann", 1);
        let stop = shop.breakpoint().await;
        let clicks =
            [(); 2].map(|()| send(stop.holds(shop.buying("k-1", &wish)).header("lock-strategy", "none")));
        let (answers, ()) = tokio::join!(join_all(clicks), async {
            stop.reached_by(2).await;
            stop.release().await;
        });
        assert!(answers.iter().all(|answer| answer.status == 201));
        assert_ne!(answers[0].id(), answers[1].id());
        shop.rest().await;
        assert_eq!(shop.world.captures(), 2);
        let replay = shop.buy_retrying("k-1", &wish).await;
        assert!(replay.replayed(), "{}", replay.text);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_without_an_answer_is_an_unknown_outcome_and_the_same_key_tells() {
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
    shop.rest().await;
    assert_eq!((shop.world.sold(), shop.world.captures()), (1, 1));
    shop.close().await;
}
