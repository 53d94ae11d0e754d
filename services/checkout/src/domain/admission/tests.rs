//! The rules of admission control. The tests poll each buyer themselves, and the clock is virtual.

use std::collections::VecDeque;

use futures::future::BoxFuture;
use serde_json::json;
use ticketing_types::checkout::EVENT_PERMITS;
use ticketing_types::{CallContext, IdempotencyKey, Strategy};
use tokio::time::advance;

use super::abandonment::*;
use super::concurrency::*;
use super::queue::*;
use super::*;
use crate::domain::purchase::{Order, Terms};

const QUEUE_TIMEOUT: Duration = Duration::from_secs(45);

/// A request for admission. It arrives when it is first polled, and disconnects when it is dropped.
type Buyer = BoxFuture<'static, Result<Admitted, NotAdmitted>>;

fn start_control() -> AdmissionControl {
    AdmissionControl::start(CancellationToken::new())
}

fn purchase(event: &str, strategy: Strategy) -> Purchase {
    let body = json!({ "buyer": "ann", "card": "card_ok", "items": [{ "event_id": event, "quantity": 1 }] });
    let order = Order::new(serde_json::from_value(body).unwrap(), &IdempotencyKey::parse("k").unwrap());
    Purchase::new(order, Terms::of(&CallContext::default(), strategy))
}

fn buyer_with_strategy(control: &AdmissionControl, event: &str, strategy: Strategy) -> Buyer {
    let purchase = purchase(event, strategy);
    let control = control.clone();
    async move { control.admit(&purchase, QUEUE_TIMEOUT).await }.boxed()
}

fn buyer(control: &AdmissionControl, event: &str) -> Buyer {
    buyer_with_strategy(control, event, Strategy::Raft)
}

fn expect_admitted(buyer: Buyer) -> Admitted {
    buyer.now_or_never().expect("the buyer does not wait").expect("the buyer is admitted")
}

fn expect_rejected(buyer: Buyer) -> NotAdmitted {
    buyer.now_or_never().expect("the buyer does not wait").expect_err("the buyer is rejected")
}

fn expect_waiting(mut buyer: Buyer) -> Buyer {
    assert!((&mut buyer).now_or_never().is_none(), "the buyer must wait");
    buyer
}

/// Admits a buyer, and gives the lag monitor time to raise the concurrency limit.
async fn admit_and_probe(buyer: Buyer) -> Admitted {
    let admission = expect_admitted(buyer);
    sleep(PROBE_INTERVAL * 2).await;
    admission
}

/// Takes all of the event's permits, so that further buyers wait until the result is dropped.
async fn take_event_permits(control: &AdmissionControl, event: &str) -> Vec<Admitted> {
    let mut running = Vec::new();
    for _ in 0..EVENT_PERMITS {
        running.push(admit_and_probe(buyer(control, event)).await);
    }
    running
}

/// Fills the instance's concurrency limit with purchases that are past their hold.
async fn take_instance_permits(control: &AdmissionControl) -> Vec<Admitted> {
    let mut paying = Vec::new();
    for _ in 0..RUNNING_MAX {
        let mut admission = admit_and_probe(buyer(control, "gala")).await;
        admission.permits.event = None;
        paying.push(admission);
    }
    paying
}

fn queue_up(control: &AdmissionControl, event: &str, buyers: usize) -> VecDeque<Buyer> {
    (0..buyers).map(|_| expect_waiting(buyer(control, event))).collect()
}

#[tokio::test(start_paused = true)]
async fn the_buyers_of_an_event_begin_in_the_order_of_their_arrival() {
    let control = start_control();
    let mut running = take_event_permits(&control, "gala").await;
    let first = expect_waiting(buyer(&control, "gala"));
    let second = expect_waiting(buyer(&control, "gala"));

    // A free permit goes to the first waiter, even if others are polled earlier.
    running.pop();
    let newcomer = expect_waiting(buyer(&control, "gala"));
    let second = expect_waiting(second);
    drop(expect_admitted(first));

    // The first buyer has finished, so the second is next.
    let _newcomer = expect_waiting(newcomer);
    expect_admitted(second);
}

#[tokio::test(start_paused = true)]
async fn each_strategy_has_the_same_number_of_permits() {
    for &strategy in Strategy::ALL {
        let control = start_control();
        let buyer = || buyer_with_strategy(&control, "gala", strategy);
        let _running: Vec<_> = (0..EVENT_PERMITS).map(|_| expect_admitted(buyer())).collect();
        drop(expect_waiting(buyer()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_does_not_block_other_events_or_strategies() {
    let control = start_control();
    let _running = take_event_permits(&control, "gala").await;
    let _queue = queue_up(&control, "gala", QUEUE_MAX + BURST_ALLOWANCE);
    assert_eq!(expect_rejected(buyer(&control, "gala")), NotAdmitted::QueueFull);

    expect_admitted(buyer_with_strategy(&control, "gala", Strategy::Atomic));

    // With so many waiters in total, each other event gets only a short queue.
    let _opera_running = take_event_permits(&control, "opera").await;
    let _short_queue = queue_up(&control, "opera", LONG_QUEUE_MIN);
    assert_eq!(expect_rejected(buyer(&control, "opera")), NotAdmitted::QueueFull);
    let _ballet_running = take_event_permits(&control, "ballet").await;
    queue_up(&control, "ballet", LONG_QUEUE_MIN);
}

#[tokio::test(start_paused = true)]
async fn a_burst_is_accepted_however_slowly_it_arrives() {
    let control = start_control();
    let _running = take_event_permits(&control, "gala").await;
    let _early = queue_up(&control, "gala", 600);
    advance(Duration::from_secs(20)).await;
    let _late = queue_up(&control, "gala", 400);
    assert_eq!(control.waiting(), 1000);
}

#[tokio::test(start_paused = true)]
async fn a_sustained_overload_gets_the_short_queue_and_the_next_burst_the_long_one() {
    let control = start_control();
    let _running = take_event_permits(&control, "gala").await;
    let mut queue = queue_up(&control, "gala", QUEUE_MAX + BURST_ALLOWANCE);

    // The burst allowance is used up, so the queue now ends at `QUEUE_MAX`.
    queue.truncate(QUEUE_MAX - 1);
    queue.extend(queue_up(&control, "gala", 1));
    assert_eq!(expect_rejected(buyer(&control, "gala")), NotAdmitted::QueueFull);

    // A nearly empty queue has its allowance again.
    queue.truncate(1);
    queue_up(&control, "gala", 1000);
}

#[tokio::test(start_paused = true)]
async fn purchases_past_their_hold_still_count_against_the_instance_limit() {
    let control = start_control();
    let mut paying = take_instance_permits(&control).await;
    assert_eq!(buyer(&control, "opera").await.unwrap_err(), NotAdmitted::WaitedTooLong);

    let next = expect_waiting(buyer(&control, "opera"));
    paying.pop();
    expect_admitted(next);
}

#[tokio::test(start_paused = true)]
async fn all_queues_together_have_a_limit_and_leave_nothing_behind() {
    let control = start_control();
    let running = take_instance_permits(&control).await;
    let queues: Vec<_> =
        (0..WAITING_MAX).map(|index| expect_waiting(buyer(&control, &format!("b{index}")))).collect();
    assert_eq!(expect_rejected(buyer(&control, "gala")), NotAdmitted::QueueFull);

    drop(running);
    drop(queues);
    assert_eq!(control.waiting(), 0);
    assert_eq!(control.0.queues.by_name.lock().len(), 0);
    assert_eq!(control.0.concurrency.running(), 0);
}

#[tokio::test(start_paused = true)]
async fn retry_after_grows_with_the_duration_of_the_overload() {
    let control = start_control();

    // `Retry-After` is the age of the overload, from 1 to 60 seconds.
    for second in 0..70 {
        assert_eq!(control.reject(NotAdmitted::QueueFull).as_secs(), second.clamp(1, 60));
        advance(Duration::from_secs(1)).await;
    }
    assert_eq!(control.reject(NotAdmitted::Stopping).as_secs(), 1, "another instance may be free");

    // After a pause without rejections, it starts again at 1.
    advance(Duration::from_secs(5)).await;
    assert_eq!(control.reject(NotAdmitted::QueueFull).as_secs(), 1);
}

#[tokio::test(start_paused = true)]
async fn few_purchases_begin_while_the_scheduler_lags() {
    let control = start_control();
    let limit = RUNNING_MAX_UNDER_LAG;
    assert!(limit > EVENT_PERMITS, "one event must leave room for others");
    let _running: Vec<_> =
        (0..limit).map(|index| expect_admitted(buyer(&control, &format!("a{index}")))).collect();
    let mut next = buyer(&control, "gala");

    // The clock jumps, so each timer is late.
    for _ in 0..100 {
        advance(Duration::from_millis(100)).await;
        next = expect_waiting(next);
    }
    next.await.expect("with timers that are on time, there is room again");
}

#[tokio::test(start_paused = true)]
async fn lag_lowers_a_limit_that_had_risen() {
    let control = start_control();
    let mut paying = take_instance_permits(&control).await;
    paying.truncate(100);

    // The clock jumps, so each timer is late.
    for _ in 0..20 {
        advance(Duration::from_millis(100)).await;
    }

    // The next buyer waits until fewer purchases run than the lower limit allows.
    let next = expect_waiting(buyer(&control, "opera"));
    paying.truncate(RUNNING_MAX_UNDER_LAG);
    let next = expect_waiting(next);
    paying.pop();
    expect_admitted(next);
}

#[tokio::test(start_paused = true)]
async fn a_burst_on_many_events_is_admitted_in_steps() {
    let control = start_control();
    let _first = admit_and_probe(buyer(&control, "gala")).await;

    let burst = (0..RUNNING_MAX).map(|index| buyer(&control, &format!("a{index}")));
    let running: Vec<_> = burst.filter_map(|buyer| buyer.now_or_never()).collect();
    assert_eq!(running.len(), RUNNING_MAX_UNDER_LAG);
}

/// Queues buyers for the event "gala", lets `wait` pass, and then frees the permits that they wait for.
async fn queue_and_wait(control: &AdmissionControl, buyers: usize, wait: Duration) -> VecDeque<Buyer> {
    let _running = take_event_permits(control, "gala").await;
    let queue = queue_up(control, "gala", buyers);
    sleep(wait).await;
    queue
}

/// Queues [`ABANDONED_MIN`] buyers for `wait`, and disconnects each once admitted. Leaves the queue empty.
async fn abandon_after(control: &AdmissionControl, wait: Duration) {
    for buyer in queue_and_wait(control, ABANDONED_MIN as usize, wait).await {
        drop(expect_admitted(buyer));
    }
}

/// Returns how many buyers of a burst of 1,000 may wait.
fn room_for_burst(control: &AdmissionControl, event: &str) -> i64 {
    let _running: Vec<_> = (0..EVENT_PERMITS).map(|_| expect_admitted(buyer(control, event))).collect();
    let mut burst: Vec<_> = (0..1000).map(|_| buyer(control, event)).collect();
    burst.retain_mut(|buyer| buyer.now_or_never().is_none());
    control.waiting()
}

#[tokio::test(start_paused = true)]
async fn abandoned_purchases_shorten_only_their_own_queue_even_if_it_runs_empty() {
    let control = start_control();
    abandon_after(&control, LONG_WAIT * 2).await;

    assert_eq!(control.0.queues.by_name.lock().len(), 0);
    assert_eq!(room_for_burst(&control, "gala"), SHORTENED_QUEUE_MAX as i64);
    assert_eq!(room_for_burst(&control, "opera"), 1000);
}

#[tokio::test(start_paused = true)]
async fn only_further_abandoned_purchases_keep_a_queue_short() {
    let control = start_control();
    abandon_after(&control, LONG_WAIT * 2).await;
    sleep(SHORTENING_DURATION / 2).await;
    abandon_after(&control, LONG_WAIT * 2).await;

    // Served and rejected buyers neither end nor extend the shortening.
    for _ in 0..6 {
        expect_admitted(buyer(&control, "gala")).response.mark_sent();
        assert_eq!(room_for_burst(&control, "gala"), SHORTENED_QUEUE_MAX as i64);
        sleep(SHORTENING_DURATION / 6).await;
    }
    assert_eq!(room_for_burst(&control, "gala"), 1000);
}

#[tokio::test(start_paused = true)]
async fn a_shortened_queue_sheds_its_backlog() {
    let control = start_control();
    let mut front = queue_and_wait(&control, 100, LONG_WAIT * 2).await;
    let backlog = front.split_off(SHORTENED_QUEUE_MAX);

    // The buyers at the front disconnect after their admission, which shortens the queue.
    for buyer in front {
        drop(expect_admitted(buyer));
    }
    for buyer in backlog {
        assert_eq!(expect_rejected(buyer), NotAdmitted::QueueFull);
    }
}

#[tokio::test(start_paused = true)]
async fn disconnects_in_the_queue_or_after_a_short_wait_do_not_shorten_it() {
    let control = start_control();
    drop(queue_and_wait(&control, 500, LONG_WAIT * 2).await);
    abandon_after(&control, LONG_WAIT / 2).await;
    assert_eq!(room_for_burst(&control, "gala"), 1000);
}

#[tokio::test(start_paused = true)]
async fn a_thousand_looping_buyers_are_all_admitted_if_two_percent_leave_singly_or_together() {
    // The first `leavers` of each `group_size` buyers disconnect after their admission.
    for (leavers, group_size) in [(1, 50), (20, 1000)] {
        let control = start_control();
        // Each of the shop's two instances queues half of them.
        let mut queue = queue_and_wait(&control, 500, LONG_WAIT * 2).await;
        for index in 0..3000 {
            let next = expect_admitted(queue.pop_front().unwrap());
            queue.push_back(expect_waiting(buyer(&control, "gala")));
            let stays_connected = index % group_size >= leavers;
            if stays_connected {
                next.response.mark_sent();
            }
            sleep(Duration::from_millis(5)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_histories_of_abandoned_purchases_are_bounded_and_expire() {
    let abandonment = Arc::<Abandonment>::default();
    let abandon = |event: &str| {
        let queue = QueueName::for_purchase(&purchase(event, Strategy::Raft));
        drop(abandonment.watch(queue, LONG_WAIT * 2));
    };

    for index in 0..=HISTORIES_MAX {
        abandon(&format!("a{index}"));
    }
    assert_eq!(abandonment.histories.lock().len(), HISTORIES_MAX);

    sleep(SHORTENING_DURATION).await;
    abandon("gala");
    assert_eq!(abandonment.histories.lock().len(), 1);
}
