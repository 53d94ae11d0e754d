//! Classifies responses from shops whose sales and rejections look alike and have the same status.

use std::sync::{Arc, Mutex};

use axum::http::{HeaderMap, StatusCode};

use crate::{for_each_at_once, loadtest};

/// The status, and the bodies of a sale, the last seat's sale and a rejection. `#` becomes a purchase id.
type Responses = (u16, &'static str, Option<&'static str>, &'static str);

/// Tests a shop that should sell three tickets.
async fn race(
    (status, sale, last_sale, refusal): Responses,
    tickets: usize,
    flags: &str,
) -> (Option<i32>, String) {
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
    let words = format!("race {}/buy --seats 3 --buyers 6 {flags}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(buy)).into_future());
    loadtest(words.trim(), "/".as_ref()).await
}

#[thorough::only]
#[tokio::test]
async fn a_sale_is_distinguished_from_a_similar_rejection() {
    let shops: [Responses; 10] = [
        (200, "#", None, "-1"),
        (201, r#"{"id": #, "status": "confirmed"}"#, None, r#"{"id": #, "status": "rejected"}"#),
        (200, r#"{"data": {"ticket": {"id": #}}}"#, None, r#"{"data": {"ticket": null}}"#),
        (200, r#"{"code": 0, "data": #}"#, None, r#"{"code": 500, "data": null}"#),
        (200, r#"{"code": 0, "order": #}"#, None, r#"{"code": 7, "order": #}"#),
        (200, r#"{"ok": true, "trace": "t#"}"#, None, r#"{"ok": false, "trace": "t#"}"#),
        (200, "订单#成功", None, "订单#失败"),
        (200, "Thanks! Order <b>#</b>", None, "Sorry"),
        (200, r#"{"data": {"buy": "ja"}}"#, None, r#"{"data": null, "errors": [{"message": "voll"}]}"#),
        (200, "It is yours", None, "It is already booked"),
    ];
    for_each_at_once(shops, async |answers| {
        for (tickets, status) in [(3, 0), (4, 1)] {
            let flags = if answers.1.contains('#') { "" } else { "--twice 0" };
            let (exit, text) = race(answers, tickets, flags).await;
            let count = format!("{tickets} tickets for 3 seats");
            assert_eq!(exit, Some(status), "{answers:?}\n{text}");
            assert!(text.contains(&count), "{answers:?}\n{text}");
        }
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_third_kind_of_response_is_unknown_until_sold_text_classifies_it() {
    let answers = (200, "Ticket # booked.", Some("Ticket # booked. Nothing left."), "No seats left.");
    let (exit, text) = race(answers, 3, "").await;
    assert_eq!(exit, Some(0), "{text}");
    assert!(text.contains("at most 3 tickets"), "{text}");
    let (exit, text) = race(answers, 4, "").await;
    assert_eq!(exit, Some(2), "{text}");
    assert!(text.contains("2  unknown"), "{text}");
    assert!(text.contains("--sold-text 'Nothing'"), "{text}");
    let (exit, text) = race(answers, 4, "--sold-text Nothing").await;
    assert_eq!(exit, Some(1), "{text}");
    assert!(text.contains("sold 4 tickets"), "{text}");
}

#[thorough::only]
#[tokio::test]
async fn an_answer_that_differs_from_a_sale_only_by_a_code_or_a_missing_id_is_unknown() {
    let shops = [(r#"{"updated":1}"#, r#"{"updated":0}"#), (r#"{"order":#}"#, r#"{"order":0}"#)];
    for_each_at_once(shops, async |(sale, conflict)| {
        let (exit, text) = race((200, sale, Some(conflict), "Voll"), 5, "--twice 0").await;
        assert_eq!(exit, Some(2), "{text}");
        assert!(text.contains(&format!("3  unknown         200 {conflict}")), "{text}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_shop_that_never_refuses_or_decides_later_is_unknown_unless_a_sale_is_named() {
    let cases = [
        (200, 0, "", 2, "never seemed to sell out"),
        (201, usize::MAX, "", 2, "never seemed to sell out"),
        (201, usize::MAX, "--sold-text gebucht", 1, "Oversold"),
        (500, 0, "--twice 0", 2, "an unknown outcome"),
        (202, 5, "", 2, "decide later"),
    ];
    for_each_at_once(cases, async |(code, tickets, flags, status, words)| {
        let (exit, text) = race((code, "# gebucht", None, "<h1>Anmelden</h1>"), tickets, flags).await;
        assert_eq!(exit, Some(status), "{text}");
        assert!(text.contains(words), "{text}");
    })
    .await;
}
