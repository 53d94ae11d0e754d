//! The rules of the entrance. The tests poll each buyer themselves, and the clock is virtual.

use std::collections::VecDeque;

use futures::future::BoxFuture;
use serde_json::json;
use ticketing_types::{CallContext, IdempotencyKey};
use tokio::time::advance;

use super::place::TAKEN_AT_FIRST;
use super::*;
use crate::domain::purchase::{Order, Terms};

const WAIT: Duration = Duration::from_secs(45);

type Buyer = BoxFuture<'static, Result<Admission, NotAdmitted>>;

fn entrance() -> Entrance {
    Entrance::new(CancellationToken::new())
}

fn buyer_with(entrance: &Entrance, event: &str, strategy: Strategy) -> Buyer {
    let body = json!({ "buyer": "ann", "card": "card_ok", "items": [{ "event_id": event, "quantity": 1 }] });
    let order = Order::new(serde_json::from_value(body).unwrap(), &IdempotencyKey::parse("k").unwrap());
    let purchase = Purchase::new(order, Terms::of(&CallContext::default(), strategy));
    let entrance = entrance.clone();
    async move { entrance.enter(&purchase, WAIT).await }.boxed()
}

fn buyer(entrance: &Entrance, event: &str) -> Buyer {
    buyer_with(entrance, event, Strategy::Raft)
}

fn admitted(buyer: Buyer) -> Admission {
    buyer.now_or_never().expect("she does not wait").expect("she is admitted")
}

fn refused(buyer: Buyer) -> NotAdmitted {
    buyer.now_or_never().expect("she does not wait").expect_err("she is refused")
}

fn waiting(mut buyer: Buyer) -> Buyer {
    assert!((&mut buyer).now_or_never().is_none(), "she must wait");
    buyer
}

/// Admits a buyer, and lets the timers of her place run on time.
async fn begun(buyer: Buyer) -> Admission {
    let admission = admitted(buyer);
    sleep(Duration::from_millis(10)).await;
    admission
}

async fn take_all_turns(entrance: &Entrance, event: &str) -> Vec<Admission> {
    let mut inside = Vec::new();
    for _ in 0..TURNS {
        inside.push(begun(buyer(entrance, event)).await);
    }
    inside
}

/// Begins purchases of one event that wait for their cards, until a newcomer finds too few places.
async fn take_all_places(entrance: &Entrance) -> Vec<Admission> {
    let mut paying = Vec::new();
    for _ in 0..=PLACES - TAKEN_AT_FIRST as usize {
        let mut admission = begun(buyer(entrance, "gala")).await;
        admission.turn = None;
        paying.push(admission);
    }
    paying
}

fn queue_up(entrance: &Entrance, event: &str, buyers: usize) -> VecDeque<Buyer> {
    (0..buyers).map(|_| waiting(buyer(entrance, event))).collect()
}

#[tokio::test(start_paused = true)]
async fn the_buyers_of_an_event_begin_in_the_order_of_their_arrival() {
    let entrance = entrance();
    let mut inside = take_all_turns(&entrance, "gala").await;
    let first = waiting(buyer(&entrance, "gala"));
    let second = waiting(buyer(&entrance, "gala"));
    inside.pop();
    let newcomer = waiting(buyer(&entrance, "gala"));
    let second = waiting(second);
    drop(admitted(first));
    let _newcomer = waiting(newcomer);
    admitted(second);
}

#[tokio::test(start_paused = true)]
async fn each_strategy_has_the_same_number_of_turns() {
    for &strategy in Strategy::ALL {
        let entrance = entrance();
        let buyer = || buyer_with(&entrance, "gala", strategy);
        let _inside: Vec<_> = (0..TURNS).map(|_| admitted(buyer())).collect();
        drop(waiting(buyer()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_keeps_out_no_buyer_of_another_event_or_strategy() {
    let entrance = entrance();
    let _inside = take_all_turns(&entrance, "gala").await;
    let _queue = queue_up(&entrance, "gala", QUEUE_MAX + BURST_EXTRA);
    assert_eq!(refused(buyer(&entrance, "gala")), NotAdmitted::QueueFull);
    admitted(buyer_with(&entrance, "gala", Strategy::Atomic));
    let _others = take_all_turns(&entrance, "opera").await;
    let _short_queue = queue_up(&entrance, "opera", SHORT_QUEUE);
    assert_eq!(refused(buyer(&entrance, "opera")), NotAdmitted::QueueFull);
    let _third = take_all_turns(&entrance, "ballet").await;
    queue_up(&entrance, "ballet", SHORT_QUEUE);
}

#[tokio::test(start_paused = true)]
async fn a_burst_is_accepted_however_slowly_it_arrives() {
    let entrance = entrance();
    let _inside = take_all_turns(&entrance, "gala").await;
    let _early = queue_up(&entrance, "gala", 600);
    advance(Duration::from_secs(20)).await;
    let _late = queue_up(&entrance, "gala", 400);
    assert_eq!(entrance.waiting(), 1000);
}

#[tokio::test(start_paused = true)]
async fn a_lasting_rush_gets_the_short_queue_and_the_next_burst_the_long_one() {
    let entrance = entrance();
    let _inside = take_all_turns(&entrance, "gala").await;
    let mut queue = queue_up(&entrance, "gala", QUEUE_MAX + BURST_EXTRA);
    queue.truncate(QUEUE_MAX - 1);
    queue.extend(queue_up(&entrance, "gala", 1));
    assert_eq!(refused(buyer(&entrance, "gala")), NotAdmitted::QueueFull);
    queue.truncate(1);
    queue_up(&entrance, "gala", 1000);
}

#[tokio::test(start_paused = true)]
async fn purchases_after_their_hold_fill_the_places_and_no_wait_lifts_that_limit() {
    let entrance = entrance();
    let mut paying = take_all_places(&entrance).await;
    assert_eq!(buyer(&entrance, "opera").await.unwrap_err(), NotAdmitted::WaitedTooLong);
    let next = waiting(buyer(&entrance, "opera"));
    paying.pop();
    admitted(next);
}

#[tokio::test(start_paused = true)]
async fn all_queues_together_have_a_limit_and_leave_nothing_behind() {
    let entrance = entrance();
    let inside = take_all_places(&entrance).await;
    let queues: Vec<_> = (0..WAITING_MAX).map(|at| waiting(buyer(&entrance, &format!("b{at}")))).collect();
    assert_eq!(refused(buyer(&entrance, "gala")), NotAdmitted::QueueFull);
    drop(inside);
    drop(queues);
    assert_eq!(entrance.waiting(), 0);
    assert_eq!(entrance.0.queues.lock().len(), 0);
    assert_eq!(entrance.places().available_permits(), PLACES);
}

#[tokio::test(start_paused = true)]
async fn a_buyer_is_told_to_wait_as_long_as_the_overload_has_lasted() {
    let entrance = entrance();
    for second in 0..70 {
        assert_eq!(entrance.refuse(NotAdmitted::QueueFull).as_secs(), second.clamp(1, 60));
        advance(Duration::from_secs(1)).await;
    }
    assert_eq!(entrance.refuse(NotAdmitted::Stopping), RETRY_AFTER_MIN, "another instance may be free");
    advance(CALM_AFTER).await;
    assert_eq!(entrance.refuse(NotAdmitted::QueueFull), RETRY_AFTER_MIN);
}

#[tokio::test(start_paused = true)]
async fn few_purchases_begin_while_the_processor_does_not_keep_up() {
    let entrance = entrance();
    let few = PLACES / TAKEN_AT_FIRST as usize;
    assert!(few > TURNS, "one event must leave room for others");
    let _inside: Vec<_> = (0..few).map(|at| admitted(buyer(&entrance, &format!("a{at}")))).collect();
    let mut next = buyer(&entrance, "gala");
    // The clock jumps, so each timer is late.
    for _ in 0..100 {
        advance(Duration::from_millis(100)).await;
        next = waiting(next);
    }
    next.await.expect("with timers that are on time, there is room again");
}
