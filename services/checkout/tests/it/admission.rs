//! Admission control over HTTP: buyers queue while earlier purchases are stuck in inventory or billing.

use std::time::Duration;

use serde_json::Value;
use testkit::{DEADLINE, Reply, TestDb, eventually, for_each_engine, send, send_retrying};
use tokio::task::{JoinHandle, JoinSet};

use crate::mock::{Call, Fault};
use crate::shop::{LONG_LIMIT, Shop, order};

const EVENT_PERMITS: usize = 32;
/// The most buyers who can wait for one event.
const QUEUE_MAX: usize = 1024;
const SHORTENED_QUEUE_MAX: usize = 32;
/// The listen backlog on macOS holds only 128 connections.
const CONNECTING_MAX: usize = 100;

async fn shop_with_long_timeouts(db: TestDb, seats: i64) -> Shop {
    testkit::allow_many_files();
    Shop::open_with(db, seats, 1, |config| {
        config.lock_wait = LONG_LIMIT;
        config.call_timeout = LONG_LIMIT;
        config.budget = LONG_LIMIT;
    })
    .await
}

async fn metric(shop: &Shop, name: &str) -> usize {
    let text = shop.get("/metrics").await.text;
    let line = text.lines().find(|line| line.starts_with(name)).unwrap();
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

async fn until_waiting(shop: &Shop, buyers: usize) {
    let are_waiting = async || (metric(shop, "buyers_waiting").await == buyers).then_some(());
    eventually(DEADLINE, &format!("{buyers} queued buyers"), are_waiting).await;
}

/// Begins purchases that stop at this call.
async fn stuck_at(shop: &Shop, call: Call, buyers: usize) -> JoinSet<Reply> {
    let calls = shop.mock.calls(call) + buyers;
    let mut stuck = JoinSet::new();
    for at in 0..buyers {
        shop.mock.inject(call, Fault::Stuck);
        stuck.spawn(send_retrying(shop.buy_request(&format!("k-{at}"), &order("stuck", 1))));
    }
    eventually(DEADLINE, "stuck calls", async || (shop.mock.calls(call) >= calls).then_some(())).await;
    stuck
}

async fn queue_up(shop: &Shop, buyers: usize) -> JoinSet<Reply> {
    let mut queue = JoinSet::new();
    for at in 1..=buyers {
        queue.spawn(send(shop.buy_request(&format!("k-{at}"), &order("waiter", 1))));
        if at % CONNECTING_MAX == 0 || at == buyers {
            until_waiting(shop, at).await;
        }
    }
    queue
}

async fn one_waiter(shop: &Shop) -> JoinHandle<Reply> {
    let waiter = tokio::spawn(send(shop.buy_request("k", &order("waiter", 1))));
    until_waiting(shop, 1).await;
    waiter
}

async fn purchases_of(shop: &Shop, buyer: &str) -> usize {
    shop.get(&format!("/v1/purchases?buyer={buyer}")).await.body["purchases"].as_array().unwrap().len()
}

fn order_of(event: &str) -> Value {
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
        // The keys are read through JSON, which escapes this name.
        let early = order(r#"Zoë "O'Neil" \ 1"#, 1);
        let bought = shop.buy_retrying("007", &early).await.is(201);
        let _stuck = stuck_at(&shop, Call::PlaceHold, EVENT_PERMITS).await;
        assert_eq!(send(shop.buy_request("007", &early)).await.text, bought.text, "a retry does not wait");

        let queue = queue_up(&shop, QUEUE_MAX).await;
        assert_overloaded(send(shop.buy_request("007", &order("late", 1))).await);
        assert_overloaded(send(shop.buy_request("7", &early)).await);
        assert_eq!(send(shop.buy_request("007", &early)).await.text, bought.text, "a retry is not refused");
        assert_eq!(metric(&shop, "buyers_refused_total").await, 2);
        assert_eq!(purchases_of(&shop, "late").await, 0);
        assert_eq!(purchases_of(&shop, "waiter").await, 0);

        let watch = testkit::StallWatch::start();
        shop.mock.unblock();
        for reply in queue.join_all().await {
            let is_served = matches!(reply.outcome(), (201, _) | (409, "sold-out"));
            assert_ne!(reply.slug(), "overloaded");
            assert!(is_served || watch.excuses(&reply.text), "{}", reply.text);
        }
        shop.wait_until_idle().await;
        assert_eq!(shop.mock.sold(), 5);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_lock_does_not_block_other_events_strategies_or_the_presenter() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 100).await;
    let _stuck = stuck_at(&shop, Call::PlaceHold, EVENT_PERMITS).await;
    let waiter = one_waiter(&shop).await;
    shop.buy_retrying("event", &order_of("opera")).await.is(201);
    send_retrying(shop.buy_request("strategy", &order("ann", 1)).header("lock-strategy", "optimistic"))
        .await
        .is(201);
    let stop = shop.breakpoint().await;
    let step_by_step = tokio::spawn(send_retrying(stop.holds(shop.buy_request("steps", &order("ann", 1)))));
    stop.reached_by(1).await;
    stop.release().await;
    step_by_step.await.unwrap().is(201);
    assert!(!waiter.is_finished());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_cards_do_not_block_other_buyers_of_their_event() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 100).await;
    let mut paying = stuck_at(&shop, Call::Authorize, EVENT_PERMITS + 1).await;
    shop.buy_retrying("k", &order("ann", 1)).await.is(201);
    assert!(paying.try_join_next().is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_buyer_of_an_event_that_is_sold_out_does_not_wait() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 0).await;
    let _stuck = stuck_at(&shop, Call::PlaceHold, EVENT_PERMITS).await;
    // The sold-out cache entry lasts a second, so it may expire during a machine stall.
    let refused = testkit::repeat_until("a refusal without a wait", async || {
        let key = uuid::Uuid::now_v7().to_string();
        let in_other_queue = shop.buy_request(&key, &order("ann", 1)).header("lock-strategy", "optimistic");
        send_retrying(in_other_queue).await.problem(409, "sold-out");
        until_waiting(&shop, 0).await;
        tokio::select! {
            reply = send(shop.buy_request(&key, &order("bob", 1))) => Some(reply),
            () = until_waiting(&shop, 1) => None,
        }
    });
    assert_eq!(refused.await.problem(409, "sold-out").body["cached"], true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ticket_holders_get_their_stored_response_among_many_sold_out_requests() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 1).await;
    let bought = shop.buy_retrying("k", &order("ann", 1)).await.is(201);
    shop.buy_retrying("k", &order("bob", 1)).await.problem(409, "sold-out");
    let mut late = JoinSet::new();
    let mut retries = JoinSet::new();
    for at in 0..20 {
        late.spawn(send_retrying(shop.buy_request("k", &order(&format!("late-{at}"), 1))));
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
    let stuck = stuck_at(&shop, Call::PlaceHold, EVENT_PERMITS).await;
    one_waiter(&shop).await.abort();
    until_waiting(&shop, 0).await;
    shop.mock.unblock();
    stuck.join_all().await;
    assert_eq!(purchases_of(&shop, "waiter").await, 0);
    assert_eq!(metric(&shop, "buyers_refused_total").await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shutdown_tells_those_who_wait_to_retry() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 100).await;
    let _stuck = stuck_at(&shop, Call::PlaceHold, EVENT_PERMITS).await;
    let waiter = one_waiter(&shop).await;
    let mock = shop.mock.clone();
    tokio::join!(shop.close(), async {
        let reply = waiter.await.unwrap();
        assert_eq!(reply.body["stopping"], true);
        assert_overloaded(reply);
        mock.unblock();
    });
}

/// Sleeps past admission control's `LONG_WAIT`. Oversleeping does no harm.
async fn wait_long() {
    tokio::time::sleep(Duration::from_millis(1100)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn buyers_who_disconnect_after_their_admission_shorten_the_queue() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 1000).await;
    let first = stuck_at(&shop, Call::PlaceHold, EVENT_PERMITS).await;
    let mut leaving = JoinSet::new();
    for at in 0..EVENT_PERMITS {
        let slow = shop.buy_request(&format!("k-{at}"), &order("leaver", 1));
        leaving.spawn(slow.header("fault", "checkout.critical-section=delay=300s").send());
    }
    until_waiting(&shop, EVENT_PERMITS).await;
    wait_long().await;
    shop.mock.unblock();
    first.join_all().await;
    until_all_permits_are_delayed(&shop).await;
    leaving.shutdown().await;
    let have_left = async || (metric(&shop, "http_requests_in_flight").await == 0).then_some(());
    eventually(DEADLINE, "the disconnects", have_left).await;

    let _queue = queue_up(&shop, SHORTENED_QUEUE_MAX).await;
    let late = send(shop.buy_request("k", &order("late", 1))).await;
    assert_eq!(late.body["queue_full"], true, "{}", late.text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn buyers_who_get_their_response_after_a_long_wait_do_not_shorten_the_queue() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 0).await;
    let _first = stuck_at(&shop, Call::PlaceHold, EVENT_PERMITS).await;
    let queue = queue_up(&shop, 100).await;
    wait_long().await;
    shop.mock.unblock();
    queue.join_all().await;
    assert_eq!(metric(&shop, "buyers_refused_total").await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purchase_reports_its_time_in_the_admission_queue_apart_from_its_lock_wait() {
    const QUEUED_MS: u64 = 100;
    let shop = shop_with_long_timeouts(testkit::sqlite(), 100).await;
    let _stuck = stuck_at(&shop, Call::PlaceHold, EVENT_PERMITS).await;
    let waiter = tokio::spawn(send_retrying(shop.buy_request("k", &order("waiter", 1))));
    until_waiting(&shop, 1).await;
    tokio::time::sleep(Duration::from_millis(QUEUED_MS)).await;
    shop.mock.unblock();
    let timings = &waiter.await.unwrap().is(201).body["timings"];
    assert!(timings["admission_wait_ms"].as_f64() >= Some(QUEUED_MS as f64), "{timings}");
    assert_eq!(timings["lock_wait_ms"], 2.0, "as inventory says");
}

async fn until_all_permits_are_delayed(shop: &Shop) {
    eventually(DEADLINE, "purchases in their critical section", async || {
        let faults = shop.get("/v1/faults").await.body;
        faults["points"].as_array()?.iter().any(|point| point["fired"] == EVENT_PERMITS).then_some(())
    })
    .await;
}

/// Returns a shop whose event permits are all taken, so a buyer times out after `budget`.
async fn without_permits(budget: Duration) -> Shop {
    let shop = Shop::open_with(testkit::sqlite(), 100, 1, |config| {
        config.lock_wait = Duration::ZERO;
        config.budget = budget;
    })
    .await;
    // These purchases outlive their requests, and keep their permits.
    for at in 0..EVENT_PERMITS {
        let slow = shop.buy_request(&format!("k-{at}"), &order("stuck", 1));
        tokio::spawn(slow.header("fault", "checkout.critical-section=delay=300s").send());
    }
    until_all_permits_are_delayed(&shop).await;
    shop
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_buyer_who_times_out_in_the_queue_is_told_to_retry() {
    let shop = without_permits(Duration::from_millis(200)).await;
    let reply = send(shop.buy_request("k", &order("waiter", 1))).await;
    assert_eq!(reply.body["stopping"], false);
    assert_overloaded(reply);
    assert_eq!(purchases_of(&shop, "waiter").await, 0);
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_queued_request_gets_the_response_of_a_duplicate_that_overtook_it() {
    let shop = without_permits(Duration::from_secs(3)).await;
    let body = order("ann", 1);
    let in_other_queue = |key: &str| shop.buy_request(key, &body).header("lock-strategy", "optimistic");
    send_retrying(in_other_queue("earlier")).await.is(201);
    testkit::repeat_until("a purchase before the wait ends", async || {
        let key = uuid::Uuid::now_v7().to_string();
        let waiter = tokio::spawn(send(shop.buy_request(&key, &body)));
        until_waiting(&shop, 1).await;
        // Keys are looked up in order. Once this retry returns, the waiter's key has been found unused.
        send(shop.buy_request("earlier", &body)).await;
        let bought = send_retrying(in_other_queue(&key)).await.is(201);
        (waiter.await.unwrap().text == bought.text).then_some(())
    })
    .await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backlog_of_several_full_batches_is_captured_once() {
    let shop = shop_with_long_timeouts(testkit::sqlite(), 250).await;
    shop.mock.inject(Call::Capture, Fault::Stuck);
    for at in 0..250 {
        shop.buy_retrying(&format!("k-{at}"), &order("ann", 1)).await.is(201);
    }
    shop.mock.unblock();
    shop.wait_until_idle().await;
    assert_eq!(shop.mock.captures(), 250);
    shop.mock.assert_consistent();
}
