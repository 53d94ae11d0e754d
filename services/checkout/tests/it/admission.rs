//! Admission control over HTTP: buyers queue while earlier purchases are stuck in inventory or billing.

use std::time::Duration;

use serde_json::Value;
use testkit::{DEADLINE, Reply, TestDb, eventually, for_each_engine, send, send_retrying};
use tokio::task::{JoinHandle, JoinSet};

use crate::mock::{Call, Fault};
use crate::shop::{LONG_TIMEOUT, Shop, order};

/// The most purchases of one event that can wait for inventory at once. Further buyers queue.
const EVENT_PERMITS: usize = 32;
/// The most buyers who can wait for one event.
const QUEUE_MAX: usize = 1024;
/// The most buyers who can wait once clients have started to time out.
const SHORTENED_QUEUE_MAX: usize = 32;
/// The most buyers who connect at once. The listen backlog on macOS holds only 128 connections.
const CONNECTING_MAX: usize = 100;
/// A fault that keeps a purchase in its critical section, with its permits, for the rest of the test.
const PAUSE_FAULT: &str = "checkout.critical-section=delay=300s";

async fn shop_with_long_timeouts(db: TestDb, seats: i64) -> Shop {
    testkit::allow_many_files();
    Shop::open_with(db, seats, 1, |config| {
        config.lock_wait = LONG_TIMEOUT;
        config.call_timeout = LONG_TIMEOUT;
        config.budget = LONG_TIMEOUT;
    })
    .await
}

/// Returns the value of the first metric whose name starts with `name`.
async fn metric(shop: &Shop, name: &str) -> usize {
    let text = shop.get("/metrics").await.text;
    let line = text.lines().find(|line| line.starts_with(name)).unwrap();
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

async fn wait_for_queue_length(shop: &Shop, buyers: usize) {
    let are_waiting = async || (metric(shop, "buyers_waiting").await == buyers).then_some(());
    eventually(DEADLINE, &format!("{buyers} queued buyers"), are_waiting).await;
}

/// Begins purchases that stop at this call.
async fn start_stuck_purchases(shop: &Shop, call: Call, buyers: usize) -> JoinSet<Reply> {
    let expected_calls = shop.mock.calls(call) + buyers;
    let mut stuck = JoinSet::new();
    for index in 0..buyers {
        shop.mock.inject(call, Fault::Stuck);
        stuck.spawn(send_retrying(shop.buy_request(&format!("k-{index}"), &order("stuck", 1))));
    }
    eventually(DEADLINE, "stuck calls", async || (shop.mock.calls(call) >= expected_calls).then_some(()))
        .await;
    stuck
}

/// Sends this many purchase requests, and waits until all are queued.
async fn queue_up(shop: &Shop, buyers: usize) -> JoinSet<Reply> {
    let mut queue = JoinSet::new();
    for index in 1..=buyers {
        queue.spawn(send(shop.buy_request(&format!("k-{index}"), &order("waiter", 1))));
        if index % CONNECTING_MAX == 0 || index == buyers {
            wait_for_queue_length(shop, index).await;
        }
    }
    queue
}

async fn queue_one_buyer(shop: &Shop) -> JoinHandle<Reply> {
    let waiter = tokio::spawn(send(shop.buy_request("k", &order("waiter", 1))));
    wait_for_queue_length(shop, 1).await;
    waiter
}

async fn count_purchases(shop: &Shop, buyer: &str) -> usize {
    shop.get(&format!("/v1/purchases?buyer={buyer}")).await.body["purchases"].as_array().unwrap().len()
}

fn order_for_event(event: &str) -> Value {
    let mut body = order("ann", 1);
    body["items"][0]["event_id"] = event.into();
    body
}

fn assert_overloaded(reply: Reply) {
    let reply = reply.problem(503, "overloaded");
    assert_eq!(reply.header("retry-after"), Some("1"));
    assert!(reply.text.contains("with the same key"), "{}", reply.text);
}

for_each_engine! {
    async fn a_full_queue_rejects_new_buyers_but_serves_retries_and_waiters(db: TestDb) {
        let shop = shop_with_long_timeouts(db, 5).await;
        // The batched key lookup passes names and keys as JSON. This name needs escaping, and the key "007"
        // must not be confused with "7".
        let early_order = order(r#"Zoë "O'Neil" \ 1"#, 1);
        let bought = shop.buy_retrying("007", &early_order).await.is(201);
        let _stuck = start_stuck_purchases(&shop, Call::PlaceHold, EVENT_PERMITS).await;
        let retry = send(shop.buy_request("007", &early_order)).await;
        assert_eq!(retry.text, bought.text, "a retry does not wait");

        // A full queue rejects a new buyer and a new key, but not a retry.
        let queue = queue_up(&shop, QUEUE_MAX).await;
        assert_overloaded(send(shop.buy_request("007", &order("late", 1))).await);
        assert_overloaded(send(shop.buy_request("7", &early_order)).await);
        let retry = send(shop.buy_request("007", &early_order)).await;
        assert_eq!(retry.text, bought.text, "a retry is not refused");
        assert_eq!(metric(&shop, "buyers_refused_total").await, 2);
        assert_eq!(count_purchases(&shop, "late").await, 0);
        assert_eq!(count_purchases(&shop, "waiter").await, 0);

        // Once inventory responds again, every waiter is served.
        let stall_watch = testkit::StallWatch::start();
        shop.mock.unblock();
        for reply in queue.join_all().await {
            let is_served = matches!(reply.outcome(), (201, _) | (409, "sold-out"));
            assert_ne!(reply.slug(), "overloaded");
            assert!(is_served || stall_watch.excuses(&reply.text), "{}", reply.text);
        }
        shop.wait_until_idle().await;
        assert_eq!(shop.mock.sold(), 5);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_lock_does_not_block_other_events_strategies_or_the_presenter() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 100).await;
    let _stuck = start_stuck_purchases(&shop, Call::PlaceHold, EVENT_PERMITS).await;
    let waiter = queue_one_buyer(&shop).await;

    // Another event and another strategy have their own queues.
    shop.buy_retrying("event", &order_for_event("opera")).await.is(201);
    send_retrying(shop.buy_request("strategy", &order("ann", 1)).header("lock-strategy", "optimistic"))
        .await
        .is(201);

    // The presenter's step-by-step purchase skips the queue.
    let breakpoint = shop.breakpoint().await;
    let step_by_step =
        tokio::spawn(send_retrying(breakpoint.holds(shop.buy_request("steps", &order("ann", 1)))));
    breakpoint.reached_by(1).await;
    breakpoint.release().await;
    step_by_step.await.unwrap().is(201);

    assert!(!waiter.is_finished());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_cards_do_not_block_other_buyers_of_their_event() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 100).await;
    let mut paying = start_stuck_purchases(&shop, Call::Authorize, EVENT_PERMITS + 1).await;
    shop.buy_retrying("k", &order("ann", 1)).await.is(201);
    assert!(paying.try_join_next().is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_buyer_of_an_event_that_is_sold_out_does_not_wait() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 0).await;
    let _stuck = start_stuck_purchases(&shop, Call::PlaceHold, EVENT_PERMITS).await;

    // The sold-out cache entry lasts a second, so it may expire during a machine stall.
    let rejection = testkit::repeat_until("a refusal without a wait", async || {
        // Ann's request fills the sold-out cache, which must then reject Bob's.
        let key = uuid::Uuid::now_v7().to_string();
        let in_other_queue = shop.buy_request(&key, &order("ann", 1)).header("lock-strategy", "optimistic");
        send_retrying(in_other_queue).await.problem(409, "sold-out");
        wait_for_queue_length(&shop, 0).await;
        tokio::select! {
            reply = send(shop.buy_request(&key, &order("bob", 1))) => Some(reply),
            () = wait_for_queue_length(&shop, 1) => None,
        }
    });
    assert_eq!(rejection.await.problem(409, "sold-out").body["cached"], true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ticket_holders_get_their_stored_response_among_many_sold_out_requests() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 1).await;
    let bought = shop.buy_retrying("k", &order("ann", 1)).await.is(201);
    shop.buy_retrying("k", &order("bob", 1)).await.problem(409, "sold-out");

    let mut late = JoinSet::new();
    let mut retries = JoinSet::new();
    for index in 0..20 {
        late.spawn(send_retrying(shop.buy_request("k", &order(&format!("late-{index}"), 1))));
        retries.spawn(send_retrying(shop.buy_request("k", &order("ann", 1))));
    }

    for reply in late.join_all().await {
        reply.problem(409, "sold-out");
    }
    for reply in retries.join_all().await {
        assert_eq!(reply.text, bought.text);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_buyer_who_disconnects_leaves_the_queue_and_buys_nothing() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 100).await;
    let stuck = start_stuck_purchases(&shop, Call::PlaceHold, EVENT_PERMITS).await;

    queue_one_buyer(&shop).await.abort();
    wait_for_queue_length(&shop, 0).await;
    shop.mock.unblock();
    stuck.join_all().await;

    assert_eq!(count_purchases(&shop, "waiter").await, 0);
    assert_eq!(metric(&shop, "buyers_refused_total").await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shutdown_tells_those_who_wait_to_retry() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 100).await;
    let _stuck = start_stuck_purchases(&shop, Call::PlaceHold, EVENT_PERMITS).await;
    let waiter = queue_one_buyer(&shop).await;

    let mock = shop.mock.clone();
    tokio::join!(shop.close(), async {
        let reply = waiter.await.unwrap();
        assert_eq!(reply.body["stopping"], true);
        assert_overloaded(reply);
        mock.unblock();
    });
}

/// Sleeps past admission control's `LONG_WAIT` of one second, after which disconnects can shorten a queue.
async fn sleep_past_long_wait() {
    tokio::time::sleep(Duration::from_millis(1100)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn buyers_who_disconnect_after_their_admission_shorten_the_queue() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 1000).await;
    let first = start_stuck_purchases(&shop, Call::PlaceHold, EVENT_PERMITS).await;

    // A second group of buyers waits in the queue for a long time.
    let mut leaving = JoinSet::new();
    for index in 0..EVENT_PERMITS {
        let request = shop.buy_request(&format!("k-{index}"), &order("leaver", 1));
        leaving.spawn(request.header("fault", PAUSE_FAULT).send());
    }
    wait_for_queue_length(&shop, EVENT_PERMITS).await;
    sleep_past_long_wait().await;

    // They are admitted, and disconnect before they get a response.
    shop.mock.unblock();
    first.join_all().await;
    wait_for_delayed_purchases(&shop).await;
    leaving.shutdown().await;
    let have_left = async || (metric(&shop, "http_requests_in_flight").await == 0).then_some(());
    eventually(DEADLINE, "the disconnected buyers' requests to end", have_left).await;

    let _queue = queue_up(&shop, SHORTENED_QUEUE_MAX).await;
    let late = send(shop.buy_request("k", &order("late", 1))).await;
    assert_eq!(late.body["queue_full"], true, "{}", late.text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn buyers_who_get_their_response_after_a_long_wait_do_not_shorten_the_queue() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 0).await;
    let _first = start_stuck_purchases(&shop, Call::PlaceHold, EVENT_PERMITS).await;
    let queue = queue_up(&shop, 100).await;

    sleep_past_long_wait().await;
    shop.mock.unblock();
    queue.join_all().await;

    assert_eq!(metric(&shop, "buyers_refused_total").await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purchase_reports_its_time_in_the_admission_queue_apart_from_its_lock_wait() {
    const QUEUED_MS: u64 = 100;
    let shop = shop_with_long_timeouts(testkit::sqlite(), 100).await;
    let _stuck = start_stuck_purchases(&shop, Call::PlaceHold, EVENT_PERMITS).await;

    let waiter = tokio::spawn(send_retrying(shop.buy_request("k", &order("waiter", 1))));
    wait_for_queue_length(&shop, 1).await;
    tokio::time::sleep(Duration::from_millis(QUEUED_MS)).await;
    shop.mock.unblock();

    let timings = &waiter.await.unwrap().is(201).body["timings"];
    assert!(timings["admission_wait_ms"].as_f64() >= Some(QUEUED_MS as f64), "{timings}");
    assert_eq!(timings["lock_wait_ms"], 2.0, "the mock inventory reports 2 ms");
}

/// Waits until every event permit is held by a purchase that [`PAUSE_FAULT`] has stopped.
async fn wait_for_delayed_purchases(shop: &Shop) {
    eventually(DEADLINE, "purchases in their critical section", async || {
        let faults = shop.get("/v1/faults").await.body;
        faults["points"].as_array()?.iter().any(|point| point["fired"] == EVENT_PERMITS).then_some(())
    })
    .await;
}

/// Returns a shop whose event permits are all taken, so a buyer times out after `budget`.
async fn shop_without_permits(budget: Duration) -> Shop {
    let shop = Shop::open_with(testkit::sqlite(), 100, 1, |config| {
        config.lock_wait = Duration::ZERO;
        config.budget = budget;
    })
    .await;
    // These purchases outlive their requests, and keep their permits.
    for index in 0..EVENT_PERMITS {
        let request = shop.buy_request(&format!("k-{index}"), &order("stuck", 1));
        tokio::spawn(request.header("fault", PAUSE_FAULT).send());
    }
    wait_for_delayed_purchases(&shop).await;
    shop
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_buyer_who_times_out_in_the_queue_is_told_to_retry() {
    let shop = shop_without_permits(Duration::from_millis(200)).await;
    let reply = send(shop.buy_request("k", &order("waiter", 1))).await;
    assert_eq!(reply.body["stopping"], false);
    assert_overloaded(reply);
    assert_eq!(count_purchases(&shop, "waiter").await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_queued_request_gets_the_response_of_a_duplicate_that_overtook_it() {
    let shop = shop_without_permits(Duration::from_secs(3)).await;
    let body = order("ann", 1);
    let in_other_queue = |key: &str| shop.buy_request(key, &body).header("lock-strategy", "optimistic");
    send_retrying(in_other_queue("earlier")).await.is(201);

    testkit::repeat_until("a purchase before the wait ends", async || {
        let key = uuid::Uuid::now_v7().to_string();
        let waiter = tokio::spawn(send(shop.buy_request(&key, &body)));
        wait_for_queue_length(&shop, 1).await;
        // Keys are looked up in order. Once this retry returns, the waiter's key has been found unused.
        send(shop.buy_request("earlier", &body)).await;
        let bought = send_retrying(in_other_queue(&key)).await.is(201);
        (waiter.await.unwrap().text == bought.text).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_backlog_of_several_full_batches_is_captured_once() {
    // The capture worker sends at most 100 payments per call.
    const PURCHASES: i64 = 250;
    let shop = shop_with_long_timeouts(testkit::sqlite(), PURCHASES).await;
    shop.mock.inject(Call::Capture, Fault::Stuck);
    for index in 0..PURCHASES {
        shop.buy_retrying(&format!("k-{index}"), &order("ann", 1)).await.is(201);
    }

    shop.mock.unblock();
    shop.wait_until_idle().await;
    assert_eq!(shop.mock.captures(), PURCHASES);
    shop.mock.assert_consistent();
}
