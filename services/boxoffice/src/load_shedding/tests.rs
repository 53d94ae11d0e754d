//! Which requests the front door sheds, and for how long.

use axum::response::IntoResponse;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use serde_json::json;

use super::sold_out::*;
use super::*;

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
fn arrive(
    shedder: &LoadShedder,
    buyer: &str,
    event: &str,
    header: Option<&'static str>,
) -> Option<PurchaseHashes> {
    let purchase = identify(shedder, buyer, event, header);
    if shedder.shed(purchase).is_some() {
        return None;
    }
    shedder.admit(purchase).now_or_never().expect("she does not wait").expect("she is admitted");
    Some(purchase)
}

async fn respond(shedder: &LoadShedder, purchase: PurchaseHashes, response: impl IntoResponse) {
    let (head, body) = response.into_response().into_parts();
    shedder.record_response(purchase, &head, &service_kit::extract::read_body(body).await.unwrap());
}

fn overloaded(is_full: bool) -> Problem {
    Problem::busy("overloaded", Duration::from_secs(7)).with("queue_full", is_full)
}

#[tokio::test(start_paused = true)]
async fn only_the_newcomers_of_a_full_queue_are_refused_and_only_for_a_moment() {
    let shedder = LoadShedder::new();
    arrive(&shedder, "early", "gala", None).unwrap();
    respond(&shedder, arrive(&shedder, "refused", "gala", None).unwrap(), overloaded(true)).await;

    assert!(arrive(&shedder, "late", "gala", None).is_none());
    assert!(arrive(&shedder, "refused", "gala", None).is_none());
    assert_eq!(shedder.rejected.get(), 2);
    arrive(&shedder, "early", "gala", None).expect("a retry");
    arrive(&shedder, "other", "opera", None).expect("another event");
    for header in [LOCK_STRATEGY, CHARGE_STRATEGY, BREAKPOINTS] {
        arrive(&shedder, header, "gala", Some(header)).expect(header);
    }
    tokio::time::advance(REPEATED_FOR).await;
    arrive(&shedder, "late", "gala", None).expect("checkout decides again");
}

#[tokio::test(start_paused = true)]
async fn a_fast_shop_gets_new_buyers_before_its_queue_is_empty() {
    // Two instances with shortened queues, with full ones, and with the queues of several events.
    for (open, responses) in [(128, 32), (1088, 128), (3000, 128)] {
        let shedder = LoadShedder::new();
        let _open: Vec<_> = (0..open).map(|_| shedder.open().unwrap()).collect();
        let early = arrive(&shedder, "early", "gala", None).unwrap();
        respond(&shedder, arrive(&shedder, "refused", "gala", None).unwrap(), overloaded(true)).await;
        for _ in 0..responses {
            assert!(arrive(&shedder, "late", "gala", None).is_none());
            respond(&shedder, early, StatusCode::CREATED).await;
        }
        assert!(!shedder.has_full_queue());
        arrive(&shedder, "late", "gala", None).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_rejection_is_not_repeated() {
    let shedder = LoadShedder::new();
    respond(&shedder, arrive(&shedder, "ana", "gala", None).unwrap(), overloaded(false)).await;
    arrive(&shedder, "ben", "gala", None).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_key_is_remembered_if_only_one_of_two_clicks_is_refused() {
    let shedder = LoadShedder::new();
    let clicks = [(); 2].map(|()| arrive(&shedder, "ana", "gala", None).unwrap());
    respond(&shedder, clicks[0], overloaded(true)).await;
    arrive(&shedder, "ana", "gala", None).expect("the second click may have bought");
}

type Permit<'a> = Option<SemaphorePermit<'a>>;

/// Returns a front door that has seen Ana buy, and the event sell out.
async fn sold_out() -> LoadShedder {
    let shedder = LoadShedder::new();
    respond(&shedder, arrive(&shedder, "ana", "gala", None).unwrap(), StatusCode::CREATED).await;
    let cached = ProblemKind::SoldOut.problem().with("cached", true);
    respond(&shedder, arrive(&shedder, "ben", "gala", None).unwrap(), cached).await;
    shedder
}

fn fan(shedder: &LoadShedder, number: usize) -> BoxFuture<'_, Result<Permit<'_>, Problem>> {
    // Otherwise tokio's cooperative scheduling makes the task yield, although a permit is free.
    tokio::task::unconstrained(shedder.admit(identify(shedder, &format!("fan-{number}"), "gala", None)))
        .boxed()
}

fn take_permits(shedder: &LoadShedder) -> Vec<Permit<'_>> {
    (0..FORWARDED_MAX).map(|number| fan(shedder, number).now_or_never().unwrap().unwrap()).collect()
}

fn queued_fan(shedder: &LoadShedder, number: usize) -> BoxFuture<'_, Result<Permit<'_>, Problem>> {
    let mut fan = fan(shedder, FORWARDED_MAX + number);
    assert!((&mut fan).now_or_never().is_none(), "she must wait");
    fan
}

#[tokio::test(start_paused = true)]
async fn only_new_buyers_of_a_sold_out_event_wait_for_a_permit_and_get_it_in_order() {
    let shedder = sold_out().await;
    let mut permits = take_permits(&shedder);
    let [first, second] = [0, 1].map(|number| queued_fan(&shedder, number));
    arrive(&shedder, "ana", "gala", None).expect("a ticket holder's retry");
    arrive(&shedder, "other", "opera", None).expect("another event");
    let refused_before = identify(&shedder, "ben", "gala", None);
    assert!(shedder.admit(refused_before).now_or_never().is_none(), "nothing is stored for his key");

    permits.pop();
    assert!(second.now_or_never().is_none());
    assert!(first.now_or_never().unwrap().unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_full_sold_out_queue_sheds_new_buyers_but_no_retry() {
    const BURST: usize = 1000;
    let shedder = sold_out().await;
    let _permits = take_permits(&shedder);
    let _queue: Vec<_> = (0..WAITING_MAX.max(BURST)).map(|number| queued_fan(&shedder, number)).collect();
    let late = identify(&shedder, "late", "gala", None);
    respond(&shedder, late, shedder.admit(late).await.unwrap_err()).await;

    assert!(arrive(&shedder, "later", "gala", None).is_none());
    assert_eq!(shedder.rejected.get(), 2);
    arrive(&shedder, "ana", "gala", None).expect("a ticket holder's retry");

    tokio::time::advance(Duration::from_secs(3)).await;
    let rejection = shedder.admit(late).await.unwrap_err().into_response();
    assert_eq!(rejection.headers()[RETRY_AFTER], "3", "as long as the overload has lasted");
}

#[tokio::test(start_paused = true)]
async fn stuck_permit_holders_delay_a_buyer_but_do_not_reject_her() {
    let shedder = sold_out().await;
    let _stuck = take_permits(&shedder);
    let waiter = queued_fan(&shedder, 0);
    tokio::time::advance(WAIT_MAX).await;
    assert!(waiter.now_or_never().unwrap().unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn buyers_need_no_permit_if_seats_may_return_or_the_sold_out_entry_expired() {
    let needs_permit = |shedder, number| fan(shedder, number).now_or_never().unwrap().unwrap().is_some();
    let may_return = LoadShedder::new();
    let uncached = ProblemKind::SoldOut.problem();
    respond(&may_return, arrive(&may_return, "ben", "gala", None).unwrap(), uncached).await;
    assert!(!needs_permit(&may_return, 0));

    let shedder = sold_out().await;
    assert!(needs_permit(&shedder, 0));
    tokio::time::advance(SOLD_OUT_FOR).await;
    assert!(!needs_permit(&shedder, 1));
}

#[test]
fn the_oldest_keys_are_forgotten() {
    let mut keys = Keys::default();
    let remembered = KEYS_REMEMBERED as u64;
    (0..=2 * remembered).for_each(|key| keys.insert(key));
    assert!(!keys.contains(remembered - 1));
    assert!(keys.contains(remembered));
}
