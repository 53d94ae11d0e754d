//! Shops whose sales and refusals have the same status, and look alike.

use std::sync::{Arc, Mutex};

use axum::http::{HeaderMap, StatusCode};

use crate::{for_each_at_once, loadtest};

/// The status, a sale, the sale of the last seat, and a refusal. `#` becomes the number of the purchase.
type Answers = (u16, &'static str, Option<&'static str>, &'static str);

/// Tests a shop that should sell three tickets.
async fn race((status, sale, last_sale, refusal): Answers, tickets: usize) -> (Option<i32>, String) {
    let keys = Arc::new(Mutex::new(Vec::new()));
    let buy = async move |headers: HeaderMap, _body: String| {
        let (mut keys, key) = (keys.lock().unwrap(), &headers["idempotency-key"]);
        if !keys.contains(key) {
            keys.push(key.clone());
        }
        let number = 1 + keys.iter().position(|other| other == key).unwrap();
        let body = if number > tickets { refusal } else { last_sale.filter(|_| number >= 3).unwrap_or(sale) };
        (StatusCode::from_u16(status).unwrap(), body.replace('#', &(100 + number).to_string()))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let words = format!("race {}/buy --seats 3 --buyers 6", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(buy)).into_future());
    loadtest(&words, "/".as_ref()).await
}

#[tokio::test]
async fn a_sale_is_told_from_a_similar_refusal() {
    let shops: [Answers; 6] = [
        (201, r#"{"id": #, "status": "confirmed"}"#, None, r#"{"id": #, "status": "rejected"}"#),
        (200, r#"{"data": {"ticket": {"id": #}}}"#, None, r#"{"data": {"ticket": null}}"#),
        (200, r#"{"code": 0, "data": #}"#, None, r#"{"code": 500, "data": null}"#),
        (200, "Ticket # booked.", Some("Ticket # booked. No seats left."), "No seats left."),
        (200, "Thanks! Order <b>#</b>", None, "Sorry"),
        (200, "It is yours", None, "It is already booked"),
    ];
    for_each_at_once(shops, async |answers| {
        for (tickets, status) in [(3, 0), (4, 1)] {
            let (exit, text) = race(answers, tickets).await;
            let count = format!("{tickets} tickets for 3 seats");
            assert!(exit == Some(status) && text.contains(&count), "{answers:?}\n{text}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_shop_that_never_seems_to_refuse_is_oversold_only_if_its_words_stay_the_same() {
    let answers = (201, r#"{"id": #, "lage": "gebucht"}"#, None, r#"{"id": #, "lage": "abgelehnt"}"#);
    let (exit, text) = race(answers, 3).await;
    assert!(exit == Some(2) && text.contains("abgelehnt") && text.contains("--refused-text"), "{text}");
    let (exit, text) = race(answers, usize::MAX).await;
    assert!(exit == Some(1) && text.contains("It never sold out"), "{text}");
}
