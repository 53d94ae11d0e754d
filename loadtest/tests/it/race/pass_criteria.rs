//! A pass needs buyers who competed for a free seat, and a count that agrees with the responses.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::http::StatusCode;
use axum::response::{Html, IntoResponse as _, Redirect, Response};
use axum::routing::{any, get};
use serde_json::json;

use super::shop::{CORRECT, Keys, Refusal, Rows, Shop, ShopSpec, Stock, Trouble};
use super::verdicts::race;
use crate::{for_each_at_once, loadtest};

const ROW_PER_SEAT: ShopSpec =
    ShopSpec { seats: 2, has_named_seats: true, rows: Rows::OnePerSeat, ..CORRECT };
const OVERWRITES: ShopSpec = ShopSpec { stock: Stock::Race, ..ROW_PER_SEAT };

/// Checks the exit status and some words of the output, wherever its lines end.
async fn expect(spec: ShopSpec, has_count: bool, status: i32, words: &str) {
    let (exit, text) = race(spec, has_count).await;
    assert_eq!(exit, status, "{spec:?}\n{text}");
    assert!(text.replace('\n', " ").contains(words), "{spec:?}\n{text}");
}

#[thorough::only]
#[tokio::test]
async fn a_count_with_one_row_for_each_seat_does_not_hide_a_seat_that_was_sold_twice() {
    tokio::join!(
        expect(OVERWRITES, false, 1, "Seat 1 was sold 5 times"),
        expect(OVERWRITES, true, 2, "disagree: 2 tickets, but 6 sales"),
        expect(
            ShopSpec { has_named_seats: false, ..OVERWRITES },
            true,
            2,
            "disagree: 2 tickets, but 6 sales"
        ),
        expect(ROW_PER_SEAT, true, 0, "No oversell"),
    );
}

#[thorough::only]
#[tokio::test]
async fn a_shop_does_not_pass_if_errors_after_a_sale_can_hide_an_oversell() {
    let always = ShopSpec { trouble: Trouble::FailsAfterSale, ..OVERWRITES };
    let in_rush = ShopSpec { trouble: Trouble::FailsAfterSaleInRush, ..OVERWRITES };
    tokio::join!(
        expect(always, true, 2, "No purchase succeeded"),
        expect(ShopSpec { seats: 1, ..always }, true, 2, "No purchase succeeded"),
        expect(in_rush, true, 2, "disagree: 2 tickets, but 1 sale and 5 unclear"),
        expect(ShopSpec { stock: Stock::Correct, ..in_rush }, true, 0, "No oversell"),
    );
}

#[thorough::only]
#[tokio::test]
async fn a_count_that_includes_a_waiting_list_accuses_only_a_shop_whose_answers_show_an_oversell() {
    let right = ShopSpec { rows: Rows::WithWaitingList, ..CORRECT };
    tokio::join!(
        expect(right, true, 2, "disagree: 11 tickets, but 5 sales"),
        expect(ShopSpec { stock: Stock::Race, ..right }, true, 1, "sold at least 10 tickets"),
    );
}

#[thorough::only]
#[tokio::test]
async fn a_buyer_who_is_refused_for_another_reason_has_not_competed() {
    let stops_bots = ShopSpec { stock: Stock::Race, trouble: Trouble::StopsBots(403), ..CORRECT };
    let answer = r#"Others got: 403 {"captcha":"needed"}"#;
    tokio::join!(
        expect(stops_bots, false, 2, answer),
        expect(stops_bots, true, 2, answer),
        expect(ShopSpec { trouble: Trouble::StopsBots(409), ..stops_bots }, true, 2, " 0 of them competed"),
        expect(ShopSpec { trouble: Trouble::StopsBots(500), ..stops_bots }, true, 2, " 0 of them competed"),
        expect(
            ShopSpec { trouble: Trouble::StopsBots(400), refusal: Refusal::Code, ..stops_bots },
            false,
            2,
            " 0 of them competed"
        ),
        expect(ShopSpec { refusal: Refusal::Code, ..CORRECT }, false, 0, " 6 of them competed"),
        expect(CORRECT, false, 0, " 6 of them competed for a free seat"),
    );
}

#[thorough::only]
#[tokio::test]
async fn a_rush_without_a_free_seat_does_not_rule_out_an_oversell() {
    let spec = ShopSpec { seats: 2, keys: Keys::Ignores, stock: Stock::Race, ..CORRECT };
    expect(spec, true, 1, "Overselling was not tested").await;
}

#[thorough::only]
#[tokio::test]
async fn a_shop_that_queues_its_orders_passes_with_a_202_or_with_the_flag() {
    let cases = [
        (202, "", 0, "No oversell"),
        (201, "", 2, "add --queued"),
        (201, " --queued", 0, "No oversell"),
        (202, " --seat-field id", 2, "do not show which buyers have a ticket"),
    ];
    for_each_at_once(cases, async |(sale_status, flag, status, words)| {
        let shop = Shop::start(ShopSpec { trouble: Trouble::Queues, sale_status, ..CORRECT }).await;
        let flags = format!("{} --count {}/count --count-wait 0{flag}", shop.flags(), shop.origin);
        let (exit, text) = loadtest(&format!("race {flags}"), "/".as_ref()).await;
        assert_eq!(exit, Some(status), "{text}");
        assert!(text.replace('\n', " ").contains(words), "{text}");
    })
    .await;
}

/// Tests a shop that gives this response to each purchase. Returns the number of purchases, and the output.
async fn race_with(answer: fn() -> Response) -> (usize, String) {
    let purchases = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&purchases);
    let buy = async move |_body: String| {
        counter.fetch_add(1, Ordering::Relaxed);
        answer()
    };
    let routes = axum::Router::new()
        .route("/buy", any(buy))
        .route("/login", get(async || "Welcome"))
        .route("/anmelden", get(async || Html(r#"Kennwort <input type="password">"#)));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let words = format!("race {}/buy --seats 10", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, routes).into_future());
    let (exit, text) = loadtest(&words, "/".as_ref()).await;
    assert_eq!(exit, Some(2), "{text}");
    (purchases.load(Ordering::Relaxed), text.replace('\n', " "))
}

#[thorough::only]
#[tokio::test]
async fn a_run_stops_after_one_retry_if_the_first_purchase_gets_an_error() {
    let (purchases, text) =
        race_with(|| (StatusCode::INTERNAL_SERVER_ERROR, "no such table").into_response()).await;
    assert_eq!(purchases, 2);
    assert!(text.contains("received: 500 no such table"), "{text}");
    assert!(!text.contains("--seats"), "{text}");
}

#[thorough::only]
#[tokio::test]
async fn a_refused_first_purchase_shows_the_missing_field_and_no_advice_to_count() {
    let (purchases, text) = race_with(|| {
        let body = json!({
            "at": "a line of a stack trace; ".repeat(200),
            "detail": [{ "loc": ["body", "email"] }]
        });
        (StatusCode::UNPROCESSABLE_ENTITY, body.to_string()).into_response()
    })
    .await;
    assert!(text.contains(r#"["body","email"]"#), "{text}");
    assert!(!text.contains("--count"), "{text}");
    assert_eq!(purchases, 1);
}

#[thorough::only]
#[tokio::test]
async fn a_redirect_to_a_login_page_is_reported_as_a_login() {
    let answers: [fn() -> Response; 2] =
        [|| Redirect::to("/login?next=/buy").into_response(), || Redirect::to("/anmelden").into_response()];
    for_each_at_once(answers, async |answer| {
        let (purchases, text) = race_with(answer).await;
        assert!(text.contains("requires a login"), "{text}");
        assert!(!text.contains("sell out"), "{text}");
        assert_eq!(purchases, 1);
    })
    .await;
}
