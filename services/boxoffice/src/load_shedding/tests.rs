//! Tests which purchases the [`LoadShedder`] rejects or delays, and for how long.
//!
//! The tests play checkout's part by supplying its responses. Every buyer has one idempotency key, so a
//! second request by the same buyer is a retry. `now_or_never` returns `None` if a request has to wait.

use axum::response::IntoResponse;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use serde_json::json;

use super::sold_out::*;
use super::*;

/// Returns the hashes of an order for one seat. `header` names an extra header to send.
fn identify(shedder: &LoadShedder, buyer: &str, event: &str, header: Option<&'static str>) -> PurchaseHashes {
    let items = json!([{ "event_id": event, "quantity": 1 }]);
    let order = serde_json::from_value(json!({ "buyer": buyer, "card": "card_ok", "items": items }));
    let mut headers = HeaderMap::new();
    if let Some(name) = header {
        headers.insert(name, "other".parse().unwrap());
    }
    shedder.identify(&order.unwrap(), &IdempotencyKey::parse("k").unwrap(), &headers)
}

/// Submits a purchase. Returns it if it is forwarded to checkout, and `None` if it is shed.
fn submit(shedder: &LoadShedder, buyer: &str, event: &str) -> Option<PurchaseHashes> {
    submit_with_header(shedder, buyer, event, None)
}

fn submit_with_header(
    shedder: &LoadShedder,
    buyer: &str,
    event: &str,
    header: Option<&'static str>,
) -> Option<PurchaseHashes> {
    let purchase = identify(shedder, buyer, event, header);
    if shedder.shed(purchase).is_some() {
        return None;
    }
    shedder.admit(purchase).now_or_never().expect("the buyer does not wait").expect("the buyer is admitted");
    Some(purchase)
}

/// Reports the response to a purchase to the shedder.
async fn respond(shedder: &LoadShedder, purchase: PurchaseHashes, response: impl IntoResponse) {
    let (head, body) = response.into_response().into_parts();
    let body = service_kit::extract::read_body(body).await.unwrap();
    shedder.record_response(purchase, &head, &body);
}

fn overloaded() -> Problem {
    Problem::busy("overloaded", Duration::from_secs(7))
}

fn queue_full() -> Problem {
    overloaded().with("queue_full", true)
}

#[tokio::test(start_paused = true)]
async fn only_the_newcomers_of_a_full_queue_are_refused_and_only_for_a_moment() {
    let shedder = LoadShedder::new();
    submit(&shedder, "early", "gala").unwrap();
    let refused = submit(&shedder, "refused", "gala").unwrap();
    respond(&shedder, refused, queue_full()).await;

    assert!(submit(&shedder, "late", "gala").is_none());
    assert!(submit(&shedder, "refused", "gala").is_none());
    assert_eq!(shedder.rejected.get(), 2);

    // Retries, and the buyers of other queues, still reach checkout.
    submit(&shedder, "early", "gala").expect("a retry");
    submit(&shedder, "other", "opera").expect("another event");
    for header in [LOCK_STRATEGY, CHARGE_STRATEGY, BREAKPOINTS] {
        submit_with_header(&shedder, header, "gala", Some(header)).expect(header);
    }

    tokio::time::advance(SHED_DURATION_MAX).await;
    submit(&shedder, "late", "gala").expect("checkout decides again");
}

#[tokio::test(start_paused = true)]
async fn a_fast_shop_gets_new_buyers_before_its_queue_is_empty() {
    // Shedding lasts for an eighth as many responses as there are purchases in flight, within 32 to 128.
    // The loads are those of two checkout instances with short queues, full queues, and several events.
    for (in_flight, responses) in [(128, 32), (1088, 128), (3000, 128)] {
        let shedder = LoadShedder::new();
        let _permits: Vec<_> = (0..in_flight).map(|_| shedder.start_purchase().unwrap()).collect();
        let early = submit(&shedder, "early", "gala").unwrap();
        let refused = submit(&shedder, "refused", "gala").unwrap();
        respond(&shedder, refused, queue_full()).await;

        for _ in 0..responses {
            assert!(submit(&shedder, "late", "gala").is_none());
            respond(&shedder, early, StatusCode::CREATED).await;
        }

        assert!(!shedder.has_full_queue());
        submit(&shedder, "late", "gala").unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_rejection_is_not_repeated() {
    let shedder = LoadShedder::new();
    let ana = submit(&shedder, "ana", "gala").unwrap();
    respond(&shedder, ana, overloaded().with("queue_full", false)).await;
    submit(&shedder, "ben", "gala").unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_key_is_remembered_if_only_one_of_two_clicks_is_refused() {
    let shedder = LoadShedder::new();
    let first_click = submit(&shedder, "ana", "gala").unwrap();
    let _second_click = submit(&shedder, "ana", "gala").unwrap();

    respond(&shedder, first_click, queue_full()).await;
    submit(&shedder, "ana", "gala").expect("the second click may have bought");
}

type Permit<'a> = Option<SemaphorePermit<'a>>;

/// Returns a load shedder that has seen Ana buy, and the event sell out.
async fn sold_out_shedder() -> LoadShedder {
    let shedder = LoadShedder::new();
    let ana = submit(&shedder, "ana", "gala").unwrap();
    respond(&shedder, ana, StatusCode::CREATED).await;
    let cached = ProblemKind::SoldOut.problem().with("cached", true);
    let ben = submit(&shedder, "ben", "gala").unwrap();
    respond(&shedder, ben, cached).await;
    shedder
}

/// Returns the admission of a numbered buyer for the gala, not yet polled.
fn admit_buyer(shedder: &LoadShedder, number: usize) -> BoxFuture<'_, Result<Permit<'_>, Problem>> {
    let purchase = identify(shedder, &format!("fan-{number}"), "gala", None);
    // Otherwise tokio's cooperative scheduling makes the task yield, although a permit is free.
    tokio::task::unconstrained(shedder.admit(purchase)).boxed()
}

fn take_all_permits(shedder: &LoadShedder) -> Vec<Permit<'_>> {
    (0..FORWARDED_MAX).map(|number| admit_buyer(shedder, number).now_or_never().unwrap().unwrap()).collect()
}

/// Puts a new buyer into the sold-out queue. Call [`take_all_permits`] first.
fn enqueue_buyer(shedder: &LoadShedder, number: usize) -> BoxFuture<'_, Result<Permit<'_>, Problem>> {
    let mut admission = admit_buyer(shedder, FORWARDED_MAX + number);
    assert!((&mut admission).now_or_never().is_none(), "the buyer must wait");
    admission
}

#[tokio::test(start_paused = true)]
async fn only_new_buyers_of_a_sold_out_event_wait_for_a_permit_and_get_it_in_order() {
    let shedder = sold_out_shedder().await;
    let mut permits = take_all_permits(&shedder);
    let first = enqueue_buyer(&shedder, 0);
    let second = enqueue_buyer(&shedder, 1);

    submit(&shedder, "ana", "gala").expect("a ticket holder's retry");
    submit(&shedder, "other", "opera").expect("another event");
    let refused_before = identify(&shedder, "ben", "gala", None);
    assert!(shedder.admit(refused_before).now_or_never().is_none(), "nothing is stored for his key");

    // A freed permit goes to the first in the queue, even if the second is polled earlier.
    permits.pop();
    assert!(second.now_or_never().is_none());
    let permit = first.now_or_never().expect("the wait is over").expect("the buyer is admitted");
    assert!(permit.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_full_sold_out_queue_sheds_new_buyers_but_no_retry() {
    const BURST: usize = 1000;
    let shedder = sold_out_shedder().await;
    let _permits = take_all_permits(&shedder);
    let _queue: Vec<_> = (0..WAITING_MAX.max(BURST)).map(|number| enqueue_buyer(&shedder, number)).collect();

    // One more buyer overflows the queue, which starts the shedding.
    let late = identify(&shedder, "late", "gala", None);
    respond(&shedder, late, shedder.admit(late).await.unwrap_err()).await;

    assert!(submit(&shedder, "later", "gala").is_none());
    assert_eq!(shedder.rejected.get(), 2);
    submit(&shedder, "ana", "gala").expect("a ticket holder's retry");

    tokio::time::advance(Duration::from_secs(3)).await;
    let rejection = shedder.admit(late).await.unwrap_err().into_response();
    assert_eq!(rejection.headers()[RETRY_AFTER], "3", "Retry-After is the overload's duration so far");
}

#[tokio::test(start_paused = true)]
async fn stuck_permit_holders_delay_a_buyer_but_do_not_reject_her() {
    let shedder = sold_out_shedder().await;
    let _stuck = take_all_permits(&shedder);
    let waiter = enqueue_buyer(&shedder, 0);

    tokio::time::advance(WAIT_MAX).await;
    let permit = waiter.now_or_never().expect("the wait is over").expect("the buyer is admitted");
    assert!(permit.is_none());
}

#[tokio::test(start_paused = true)]
async fn buyers_need_no_permit_if_seats_may_return_or_the_sold_out_entry_expired() {
    let needs_permit =
        |shedder, number| admit_buyer(shedder, number).now_or_never().unwrap().unwrap().is_some();

    // Checkout marks "sold out" as cached only if the event stays sold out.
    let may_return = LoadShedder::new();
    let uncached = ProblemKind::SoldOut.problem();
    let ben = submit(&may_return, "ben", "gala").unwrap();
    respond(&may_return, ben, uncached).await;
    assert!(!needs_permit(&may_return, 0));

    let shedder = sold_out_shedder().await;
    assert!(needs_permit(&shedder, 0));
    tokio::time::advance(SOLD_OUT_TTL).await;
    assert!(!needs_permit(&shedder, 1));
}

#[test]
fn the_oldest_keys_are_forgotten() {
    let mut keys = RecentKeys::default();
    let remembered = KEYS_REMEMBERED as u64;
    // Fill both maps. One more key then evicts the older map.
    for key in 0..=2 * remembered {
        keys.insert(key);
    }

    assert!(!keys.contains(remembered - 1));
    assert!(keys.contains(remembered));
}
