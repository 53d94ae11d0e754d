//! Whom the front door refuses, and for how long.

use axum::response::IntoResponse;
use serde_json::json;

use super::*;

/// Returns the purchase if it is passed on to checkout.
fn arrive(rush: &Rush, buyer: &str, event: &str, header: Option<&'static str>) -> Option<Purchase> {
    let items = json!([{ "event_id": event, "quantity": 1 }]);
    let order = serde_json::from_value(json!({ "buyer": buyer, "card": "card_ok", "items": items }));
    let mut headers = HeaderMap::new();
    if let Some(name) = header {
        headers.insert(name, "other".parse().unwrap());
    }
    let purchase = rush.identify(&order.unwrap(), &IdempotencyKey::parse("k").unwrap(), &headers);
    if rush.refuse(purchase).is_some() {
        return None;
    }
    rush.remember(purchase);
    Some(purchase)
}

async fn answer(rush: &Rush, purchase: Purchase, answer: impl IntoResponse) {
    let (head, body) = answer.into_response().into_parts();
    rush.learn(purchase, &head, &service_kit::extract::read_body(body).await.unwrap());
}

fn overloaded(is_full: bool) -> Problem {
    Problem::busy("overloaded", Duration::from_secs(7)).with("queue_full", is_full)
}

#[tokio::test(start_paused = true)]
async fn only_the_newcomers_of_a_full_queue_are_refused_and_only_for_a_moment() {
    let rush = Rush::new();
    arrive(&rush, "early", "gala", None).unwrap();
    answer(&rush, arrive(&rush, "refused", "gala", None).unwrap(), overloaded(true)).await;

    assert!(arrive(&rush, "late", "gala", None).is_none());
    assert!(arrive(&rush, "refused", "gala", None).is_none());
    assert_eq!(rush.refused.get(), 2);
    arrive(&rush, "early", "gala", None).expect("a retry");
    arrive(&rush, "other", "opera", None).expect("another event");
    for header in [LOCK_STRATEGY, CHARGE_STRATEGY, BREAKPOINTS] {
        arrive(&rush, header, "gala", Some(header)).expect(header);
    }
    tokio::time::advance(REPEATED_FOR).await;
    arrive(&rush, "late", "gala", None).expect("checkout decides again");
}

#[tokio::test(start_paused = true)]
async fn a_fast_shop_gets_new_buyers_before_its_queue_is_empty() {
    let rush = Rush::new();
    let early = arrive(&rush, "early", "gala", None).unwrap();
    answer(&rush, arrive(&rush, "refused", "gala", None).unwrap(), overloaded(true)).await;
    for _ in 0..REPEATED_FOR_ANSWERS {
        assert!(arrive(&rush, "late", "gala", None).is_none());
        answer(&rush, early, StatusCode::CREATED).await;
    }
    assert!(!rush.has_full_queue());
    arrive(&rush, "late", "gala", None).unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_refusal_of_an_instance_that_stops_is_not_repeated() {
    let rush = Rush::new();
    answer(&rush, arrive(&rush, "ana", "gala", None).unwrap(), overloaded(false)).await;
    arrive(&rush, "ben", "gala", None).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_key_is_remembered_if_only_one_of_two_clicks_is_refused() {
    let rush = Rush::new();
    let clicks = [(); 2].map(|()| arrive(&rush, "ana", "gala", None).unwrap());
    answer(&rush, clicks[0], overloaded(true)).await;
    arrive(&rush, "ana", "gala", None).expect("the second click may have bought");
}

#[test]
fn the_oldest_keys_are_forgotten() {
    let mut keys = Keys::default();
    let remembered = KEYS_REMEMBERED as u64;
    (0..=2 * remembered).for_each(|key| keys.insert(key));
    assert!(!keys.contains(remembered - 1));
    assert!(keys.contains(remembered));
}
