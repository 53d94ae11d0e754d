//! A shop passes `loadtest race` only if buyers competed for a free seat, and if its own ticket count
//! (`--count`) agrees with its responses. The *rush* is the final burst of buyers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::http::StatusCode;
use axum::response::{Html, IntoResponse as _, Redirect, Response};
use axum::routing::{any, get};
use serde_json::json;

use super::shop::{CORRECT, Keys, Refusal, Rows, Shop, ShopSpec, Stock, Trouble};
use super::verdicts::{Evidence, race};
use crate::{exit, for_each_concurrent, loadtest};

/// A correct shop whose count can never exceed its seats.
const ROW_PER_SEAT: ShopSpec =
    ShopSpec { seats: 2, has_named_seats: true, rows: Rows::OnePerSeat, ..CORRECT };
/// A racy shop in which a seat's second buyer overwrites the first, so its count hides the oversell.
const OVERWRITES: ShopSpec = ShopSpec { stock: Stock::Race, ..ROW_PER_SEAT };

/// Runs `loadtest race`, and checks its exit status and a message, wherever its lines break.
async fn assert_race(spec: ShopSpec, evidence: Evidence, expected_status: i32, message: &str) {
    let (status, output) = race(spec, evidence).await;
    assert_eq!(status, expected_status, "{spec:?}\n{output}");
    assert!(output.replace('\n', " ").contains(message), "{spec:?}\n{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_count_with_one_row_for_each_seat_does_not_hide_a_seat_that_was_sold_twice() {
    tokio::join!(
        assert_race(OVERWRITES, Evidence::Responses, exit::VIOLATION, "Seat 1 was sold 5 times"),
        assert_race(OVERWRITES, Evidence::Count, exit::UNKNOWN, "disagree: 2 tickets, but 6 sales"),
        assert_race(
            ShopSpec { has_named_seats: false, ..OVERWRITES },
            Evidence::Count,
            exit::UNKNOWN,
            "disagree: 2 tickets, but 6 sales"
        ),
        assert_race(ROW_PER_SEAT, Evidence::Count, exit::OK, "No oversell"),
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn a_shop_does_not_pass_if_errors_after_a_sale_can_hide_an_oversell() {
    let always = ShopSpec { trouble: Trouble::FailsAfterSale, ..OVERWRITES };
    let in_rush = ShopSpec { trouble: Trouble::FailsAfterSaleInRush, ..OVERWRITES };
    tokio::join!(
        assert_race(always, Evidence::Count, exit::UNKNOWN, "No purchase succeeded"),
        assert_race(ShopSpec { seats: 1, ..always }, Evidence::Count, exit::UNKNOWN, "No purchase succeeded"),
        assert_race(in_rush, Evidence::Count, exit::UNKNOWN, "disagree: 2 tickets, but 1 sale and 5 unclear"),
        assert_race(ShopSpec { stock: Stock::Correct, ..in_rush }, Evidence::Count, exit::OK, "No oversell"),
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn a_count_that_includes_a_waiting_list_accuses_only_a_shop_whose_responses_show_an_oversell() {
    let correct = ShopSpec { rows: Rows::WithWaitingList, ..CORRECT };
    tokio::join!(
        assert_race(correct, Evidence::Count, exit::UNKNOWN, "disagree: 11 tickets, but 5 sales"),
        assert_race(
            ShopSpec { stock: Stock::Race, ..correct },
            Evidence::Count,
            exit::VIOLATION,
            "sold at least 10 tickets"
        ),
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn a_buyer_who_is_refused_for_another_reason_has_not_competed() {
    let stops_bots = ShopSpec { stock: Stock::Race, trouble: Trouble::StopsBots(403), ..CORRECT };
    let captcha = r#"Others got: 403 {"captcha":"needed"}"#;
    let with_409 = ShopSpec { trouble: Trouble::StopsBots(409), ..stops_bots };
    let with_500 = ShopSpec { trouble: Trouble::StopsBots(500), ..stops_bots };
    let with_code = ShopSpec { trouble: Trouble::StopsBots(400), refusal: Refusal::Code, ..stops_bots };
    let correct_with_code = ShopSpec { refusal: Refusal::Code, ..CORRECT };

    tokio::join!(
        assert_race(stops_bots, Evidence::Responses, exit::UNKNOWN, captcha),
        assert_race(stops_bots, Evidence::Count, exit::UNKNOWN, captcha),
        assert_race(with_409, Evidence::Count, exit::UNKNOWN, " 0 of them competed"),
        assert_race(with_500, Evidence::Count, exit::UNKNOWN, " 0 of them competed"),
        assert_race(with_code, Evidence::Responses, exit::UNKNOWN, " 0 of them competed"),
        assert_race(correct_with_code, Evidence::Responses, exit::OK, " 6 of them competed"),
        assert_race(CORRECT, Evidence::Responses, exit::OK, " 6 of them competed for a free seat"),
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn a_rush_without_a_free_seat_does_not_rule_out_an_oversell() {
    let spec = ShopSpec { seats: 2, keys: Keys::Ignores, stock: Stock::Race, ..CORRECT };
    assert_race(spec, Evidence::Count, exit::VIOLATION, "Overselling was not tested").await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_shop_that_queues_its_orders_passes_with_a_202_or_with_the_flag() {
    // (HTTP status of a sale, flag, exit status, message)
    let cases = [
        (202, "", exit::OK, "No oversell"),
        (201, "", exit::UNKNOWN, "add --queued"),
        (201, " --queued", exit::OK, "No oversell"),
        (202, " --seat-field id", exit::UNKNOWN, "do not show which buyers have a ticket"),
    ];

    for_each_concurrent(cases, async |(sale_status, flag, expected_status, message)| {
        let shop = Shop::start(ShopSpec { trouble: Trouble::Queues, sale_status, ..CORRECT }).await;
        let flags = format!("{} --count {}/count --count-wait 0{flag}", shop.flags(), shop.origin);
        let (status, output) = loadtest(&format!("race {flags}"), "/".as_ref()).await;
        assert_eq!(status, Some(expected_status), "{output}");
        assert!(output.replace('\n', " ").contains(message), "{output}");
    })
    .await;
}

/// Checks that the verdict is unknown. Returns the number of purchases, and the output as one line.
async fn race_with_fixed_response(respond: fn() -> Response) -> (usize, String) {
    let purchases = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&purchases);
    let buy = async move |_body: String| {
        counter.fetch_add(1, Ordering::Relaxed);
        respond()
    };
    let routes = axum::Router::new()
        .route("/buy", any(buy))
        .route("/login", get(async || "Welcome"))
        .route("/anmelden", get(async || Html(r#"Kennwort <input type="password">"#)));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let args = format!("race {}/buy --seats 10", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, routes).into_future());

    let (status, output) = loadtest(&args, "/".as_ref()).await;
    assert_eq!(status, Some(exit::UNKNOWN), "{output}");
    (purchases.load(Ordering::Relaxed), output.replace('\n', " "))
}

#[tokio::test]
#[ignore = "slow"]
async fn a_run_stops_after_one_retry_if_the_first_purchase_gets_an_error() {
    let (purchases, output) =
        race_with_fixed_response(|| (StatusCode::INTERNAL_SERVER_ERROR, "no such table").into_response())
            .await;
    assert_eq!(purchases, 2);
    assert!(output.contains("received: 500 no such table"), "{output}");
    assert!(!output.contains("--seats"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_refused_first_purchase_shows_the_missing_field_and_no_advice_to_count() {
    let (purchases, output) = race_with_fixed_response(|| {
        let body = json!({
            "at": "a line of a stack trace; ".repeat(200),
            "detail": [{ "loc": ["body", "email"] }]
        });
        (StatusCode::UNPROCESSABLE_ENTITY, body.to_string()).into_response()
    })
    .await;
    assert!(output.contains(r#"["body","email"]"#), "{output}");
    assert!(!output.contains("--count"), "{output}");
    assert_eq!(purchases, 1);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_redirect_to_a_login_page_is_reported_as_a_login() {
    // One login page is recognizable by its path, and the German one only by its password field.
    let redirects: [fn() -> Response; 2] =
        [|| Redirect::to("/login?next=/buy").into_response(), || Redirect::to("/anmelden").into_response()];
    for_each_concurrent(redirects, async |respond| {
        let (purchases, output) = race_with_fixed_response(respond).await;
        assert!(output.contains("requires a login"), "{output}");
        assert!(!output.contains("sell out"), "{output}");
        assert_eq!(purchases, 1);
    })
    .await;
}
