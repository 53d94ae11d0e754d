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

const WAIT: Duration = Duration::from_secs(45);

type Buyer = BoxFuture<'static, Result<Admitted, NotAdmitted>>;

fn control() -> AdmissionControl {
    AdmissionControl::start(CancellationToken::new())
}

fn purchase(event: &str, strategy: Strategy) -> Purchase {
    let body = json!({ "buyer": "ann", "card": "card_ok", "items": [{ "event_id": event, "quantity": 1 }] });
    let order = Order::new(serde_json::from_value(body).unwrap(), &IdempotencyKey::parse("k").unwrap());
    Purchase::new(order, Terms::of(&CallContext::default(), strategy))
}

fn buyer_with(control: &AdmissionControl, event: &str, strategy: Strategy) -> Buyer {
    let purchase = purchase(event, strategy);
    let control = control.clone();
    async move { control.admit(&purchase, WAIT).await }.boxed()
}

fn buyer(control: &AdmissionControl, event: &str) -> Buyer {
    buyer_with(control, event, Strategy::Raft)
}

fn admitted(buyer: Buyer) -> Admitted {
    buyer.now_or_never().expect("she does not wait").expect("she is admitted")
}

fn rejected(buyer: Buyer) -> NotAdmitted {
    buyer.now_or_never().expect("she does not wait").expect_err("she is rejected")
}

fn waiting(mut buyer: Buyer) -> Buyer {
    assert!((&mut buyer).now_or_never().is_none(), "she must wait");
    buyer
}

/// Admits a buyer, and lets the lag monitor run on time.
async fn begun(buyer: Buyer) -> Admitted {
    let admission = admitted(buyer);
    sleep(PROBE_EVERY * 2).await;
    admission
}

async fn take_event_permits(control: &AdmissionControl, event: &str) -> Vec<Admitted> {
    let mut inside = Vec::new();
    for _ in 0..EVENT_PERMITS {
        inside.push(begun(buyer(control, event)).await);
    }
    inside
}

/// Fills the instance's concurrency limit with purchases that are past their hold.
async fn take_instance_permits(control: &AdmissionControl) -> Vec<Admitted> {
    let mut paying = Vec::new();
    for _ in 0..RUNNING_MAX {
        let mut admission = begun(buyer(control, "gala")).await;
        admission.permits.event = None;
        paying.push(admission);
    }
    paying
}

fn queue_up(control: &AdmissionControl, event: &str, buyers: usize) -> VecDeque<Buyer> {
    (0..buyers).map(|_| waiting(buyer(control, event))).collect()
}

#[tokio::test(start_paused = true)]
async fn the_buyers_of_an_event_begin_in_the_order_of_their_arrival() {
    let control = control();
    let mut inside = take_event_permits(&control, "gala").await;
    let first = waiting(buyer(&control, "gala"));
    let second = waiting(buyer(&control, "gala"));
    inside.pop();
    let newcomer = waiting(buyer(&control, "gala"));
    let second = waiting(second);
    drop(admitted(first));
    let _newcomer = waiting(newcomer);
    admitted(second);
}

#[tokio::test(start_paused = true)]
async fn each_strategy_has_the_same_number_of_permits() {
    for &strategy in Strategy::ALL {
        let control = control();
        let buyer = || buyer_with(&control, "gala", strategy);
        let _inside: Vec<_> = (0..EVENT_PERMITS).map(|_| admitted(buyer())).collect();
        drop(waiting(buyer()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_does_not_block_other_events_or_strategies() {
    let control = control();
    let _inside = take_event_permits(&control, "gala").await;
    let _queue = queue_up(&control, "gala", QUEUE_MAX + BURST_ALLOWANCE);
    assert_eq!(rejected(buyer(&control, "gala")), NotAdmitted::QueueFull);
    admitted(buyer_with(&control, "gala", Strategy::Atomic));
    let _others = take_event_permits(&control, "opera").await;
    let _short_queue = queue_up(&control, "opera", LONG_QUEUE);
    assert_eq!(rejected(buyer(&control, "opera")), NotAdmitted::QueueFull);
    let _third = take_event_permits(&control, "ballet").await;
    queue_up(&control, "ballet", LONG_QUEUE);
}

#[tokio::test(start_paused = true)]
async fn a_burst_is_accepted_however_slowly_it_arrives() {
    let control = control();
    let _inside = take_event_permits(&control, "gala").await;
    let _early = queue_up(&control, "gala", 600);
    advance(Duration::from_secs(20)).await;
    let _late = queue_up(&control, "gala", 400);
    assert_eq!(control.waiting(), 1000);
}

#[tokio::test(start_paused = true)]
async fn a_sustained_overload_gets_the_short_queue_and_the_next_burst_the_long_one() {
    let control = control();
    let _inside = take_event_permits(&control, "gala").await;
    let mut queue = queue_up(&control, "gala", QUEUE_MAX + BURST_ALLOWANCE);
    queue.truncate(QUEUE_MAX - 1);
    queue.extend(queue_up(&control, "gala", 1));
    assert_eq!(rejected(buyer(&control, "gala")), NotAdmitted::QueueFull);
    queue.truncate(1);
    queue_up(&control, "gala", 1000);
}

#[tokio::test(start_paused = true)]
async fn purchases_past_their_hold_still_count_against_the_instance_limit() {
    let control = control();
    let mut paying = take_instance_permits(&control).await;
    assert_eq!(buyer(&control, "opera").await.unwrap_err(), NotAdmitted::WaitedTooLong);
    let next = waiting(buyer(&control, "opera"));
    paying.pop();
    admitted(next);
}

#[tokio::test(start_paused = true)]
async fn all_queues_together_have_a_limit_and_leave_nothing_behind() {
    let control = control();
    let inside = take_instance_permits(&control).await;
    let queues: Vec<_> = (0..WAITING_MAX).map(|at| waiting(buyer(&control, &format!("b{at}")))).collect();
    assert_eq!(rejected(buyer(&control, "gala")), NotAdmitted::QueueFull);
    drop(inside);
    drop(queues);
    assert_eq!(control.waiting(), 0);
    assert_eq!(control.0.queues.by_name.lock().len(), 0);
    assert_eq!(control.0.concurrency.running(), 0);
}

#[tokio::test(start_paused = true)]
async fn retry_after_grows_with_the_duration_of_the_overload() {
    let control = control();
    for second in 0..70 {
        assert_eq!(control.reject(NotAdmitted::QueueFull).as_secs(), second.clamp(1, 60));
        advance(Duration::from_secs(1)).await;
    }
    assert_eq!(control.reject(NotAdmitted::Stopping).as_secs(), 1, "another instance may be free");
    advance(Duration::from_secs(5)).await;
    assert_eq!(control.reject(NotAdmitted::QueueFull).as_secs(), 1);
}

#[tokio::test(start_paused = true)]
async fn few_purchases_begin_while_the_scheduler_lags() {
    let control = control();
    let few = RUNNING_MAX_UNDER_LAG;
    assert!(few > EVENT_PERMITS, "one event must leave room for others");
    let _inside: Vec<_> = (0..few).map(|at| admitted(buyer(&control, &format!("a{at}")))).collect();
    let mut next = buyer(&control, "gala");
    // The clock jumps, so each timer is late.
    for _ in 0..100 {
        advance(Duration::from_millis(100)).await;
        next = waiting(next);
    }
    next.await.expect("with timers that are on time, there is room again");
}

#[tokio::test(start_paused = true)]
async fn lag_lowers_a_limit_that_had_risen() {
    let control = control();
    let mut paying = take_instance_permits(&control).await;
    paying.truncate(100);
    for _ in 0..20 {
        advance(Duration::from_millis(100)).await;
    }
    let next = waiting(buyer(&control, "opera"));
    paying.truncate(RUNNING_MAX_UNDER_LAG);
    let next = waiting(next);
    paying.pop();
    admitted(next);
}

#[tokio::test(start_paused = true)]
async fn a_burst_on_many_events_is_admitted_in_steps() {
    let control = control();
    let _first = begun(buyer(&control, "gala")).await;
    let burst = (0..RUNNING_MAX).map(|at| buyer(&control, &format!("a{at}")));
    let running: Vec<_> = burst.filter_map(|buyer| buyer.now_or_never()).collect();
    assert_eq!(running.len(), RUNNING_MAX_UNDER_LAG);
}

/// Returns buyers of the gala who have waited for this time, and can now be admitted one by one.
async fn after_waiting(control: &AdmissionControl, buyers: usize, wait: Duration) -> VecDeque<Buyer> {
    let _running = take_event_permits(control, "gala").await;
    let queue = queue_up(control, "gala", buyers);
    sleep(wait).await;
    queue
}

/// Lets just enough buyers disconnect after their admission. Leaves the queue empty.
async fn abandon_after(control: &AdmissionControl, wait: Duration) {
    for buyer in after_waiting(control, ABANDONED_MIN as usize, wait).await {
        drop(admitted(buyer));
    }
}

/// Returns how many buyers of a burst of 1,000 may wait.
fn room_for_burst(control: &AdmissionControl, event: &str) -> i64 {
    let _running: Vec<_> = (0..EVENT_PERMITS).map(|_| admitted(buyer(control, event))).collect();
    let mut burst: Vec<_> = (0..1000).map(|_| buyer(control, event)).collect();
    burst.retain_mut(|buyer| buyer.now_or_never().is_none());
    control.waiting()
}

#[tokio::test(start_paused = true)]
async fn abandoned_purchases_shorten_only_their_own_queue_even_if_it_runs_empty() {
    let control = control();
    abandon_after(&control, LONG_WAIT * 2).await;
    assert_eq!(control.0.queues.by_name.lock().len(), 0);
    assert_eq!(room_for_burst(&control, "gala"), SHORTENED_QUEUE_MAX as i64);
    assert_eq!(room_for_burst(&control, "opera"), 1000);
}

#[tokio::test(start_paused = true)]
async fn only_further_abandoned_purchases_keep_a_queue_short() {
    let control = control();
    abandon_after(&control, LONG_WAIT * 2).await;
    sleep(SHORTENED_FOR / 2).await;
    abandon_after(&control, LONG_WAIT * 2).await;
    for _ in 0..6 {
        admitted(buyer(&control, "gala")).response.sent();
        assert_eq!(room_for_burst(&control, "gala"), SHORTENED_QUEUE_MAX as i64);
        sleep(SHORTENED_FOR / 6).await;
    }
    assert_eq!(room_for_burst(&control, "gala"), 1000);
}

#[tokio::test(start_paused = true)]
async fn a_shortened_queue_sheds_its_backlog() {
    let control = control();
    let mut front = after_waiting(&control, 100, LONG_WAIT * 2).await;
    let backlog = front.split_off(SHORTENED_QUEUE_MAX);
    for buyer in front {
        drop(admitted(buyer));
    }
    for buyer in backlog {
        assert_eq!(rejected(buyer), NotAdmitted::QueueFull);
    }
}

#[tokio::test(start_paused = true)]
async fn disconnects_in_the_queue_or_after_a_short_wait_do_not_shorten_it() {
    let control = control();
    drop(after_waiting(&control, 500, LONG_WAIT * 2).await);
    abandon_after(&control, LONG_WAIT / 2).await;
    assert_eq!(room_for_burst(&control, "gala"), 1000);
}

#[tokio::test(start_paused = true)]
async fn a_thousand_looping_buyers_are_all_admitted_if_two_percent_leave_singly_or_together() {
    for (leaving, of) in [(1, 50), (20, 1000)] {
        let control = control();
        // Each of the shop's two instances queues half of them.
        let mut queue = after_waiting(&control, 500, LONG_WAIT * 2).await;
        for at in 0..3000 {
            let next = admitted(queue.pop_front().unwrap());
            queue.push_back(waiting(buyer(&control, "gala")));
            if at % of >= leaving {
                next.response.sent();
            }
            sleep(Duration::from_millis(5)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_histories_of_abandoned_purchases_are_bounded_and_expire() {
    let abandonment = Arc::<Abandonment>::default();
    let abandon = |event: &str| {
        let queue = QueueName::of(&purchase(event, Strategy::Raft));
        drop(abandonment.watch(queue, LONG_WAIT * 2));
    };
    (0..=HISTORIES_MAX).for_each(|at| abandon(&format!("a{at}")));
    assert_eq!(abandonment.0.lock().len(), HISTORIES_MAX);
    sleep(SHORTENED_FOR).await;
    abandon("gala");
    assert_eq!(abandonment.0.lock().len(), 1);
}
