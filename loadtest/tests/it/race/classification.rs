//! How `loadtest race` classifies responses if a shop's sales and rejections look alike and have the same
//! HTTP status.

use std::sync::{Arc, Mutex};

use axum::http::{HeaderMap, StatusCode};

use crate::{exit, for_each_concurrent, loadtest};

/// The number of tickets that each shop should sell.
const SEATS: usize = 3;

/// What a mock shop responds. In each body, `#` becomes a purchase id.
#[derive(Debug, Clone, Copy)]
struct Responses {
    status: u16,
    sale: &'static str,
    /// The body for the last seat's sale, and for any sale after it.
    last_sale: &'static str,
    refusal: &'static str,
}

impl Responses {
    /// Describes a shop whose sales all have the same body.
    fn new(status: u16, sale: &'static str, refusal: &'static str) -> Self {
        Self { status, sale, last_sale: sale, refusal }
    }
}

/// Runs `loadtest race` against a shop that sells this many `tickets` for its [`SEATS`].
async fn race(responses: Responses, tickets: usize, flags: &str) -> (Option<i32>, String) {
    let keys = Arc::new(Mutex::new(Vec::new()));
    let buy = async move |headers: HeaderMap, _body: String| {
        // Number the purchases by idempotency key, so that a duplicate gets the same response.
        let mut keys = keys.lock().unwrap();
        let key = &headers["idempotency-key"];
        if !keys.contains(key) {
            keys.push(key.clone());
        }
        let number = 1 + keys.iter().position(|other| other == key).unwrap();

        let body = if number > tickets {
            responses.refusal
        } else if number >= SEATS {
            responses.last_sale
        } else {
            responses.sale
        };
        let id = 100 + number;
        (StatusCode::from_u16(responses.status).unwrap(), body.replace('#', &id.to_string()))
    };

    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let args = format!("race {}/buy --seats {SEATS} --buyers 6 {flags}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(buy)).into_future());
    loadtest(args.trim(), "/".as_ref()).await
}

#[tokio::test]
#[ignore = "slow"]
async fn a_sale_is_distinguished_from_a_similar_rejection() {
    // (HTTP status, body of a sale, body of a rejection)
    let shops = [
        (200, "#", "-1"),
        (201, r#"{"id": #, "status": "confirmed"}"#, r#"{"id": #, "status": "rejected"}"#),
        (200, r#"{"data": {"ticket": {"id": #}}}"#, r#"{"data": {"ticket": null}}"#),
        (200, r#"{"code": 0, "data": #}"#, r#"{"code": 500, "data": null}"#),
        (200, r#"{"code": 0, "order": #}"#, r#"{"code": 7, "order": #}"#),
        (200, r#"{"ok": true, "trace": "t#"}"#, r#"{"ok": false, "trace": "t#"}"#),
        (200, "订单#成功", "订单#失败"),
        (200, "Thanks! Order <b>#</b>", "Sorry"),
        (200, r#"{"data": {"buy": "ja"}}"#, r#"{"data": null, "errors": [{"message": "voll"}]}"#),
        (200, "It is yours", "It is already booked"),
    ];

    for_each_concurrent(shops, async |(http_status, sale, refusal)| {
        let responses = Responses::new(http_status, sale, refusal);
        // Without an id, the responses cannot show whether a duplicate got a second ticket.
        let flags = if sale.contains('#') { "" } else { "--twice 0" };
        for (tickets, expected_status) in [(SEATS, exit::OK), (SEATS + 1, exit::VIOLATION)] {
            let (status, output) = race(responses, tickets, flags).await;
            let count = format!("{tickets} tickets for 3 seats");
            assert_eq!(status, Some(expected_status), "{responses:?}\n{output}");
            assert!(output.contains(&count), "{responses:?}\n{output}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_third_kind_of_response_is_unknown_until_sold_text_classifies_it() {
    let responses = Responses {
        status: 200,
        sale: "Ticket # booked.",
        last_sale: "Ticket # booked. Nothing left.",
        refusal: "No seats left.",
    };

    // Two sales and one unclear response cannot exceed the three seats.
    let (status, output) = race(responses, SEATS, "").await;
    assert_eq!(status, Some(exit::OK), "{output}");
    assert!(output.contains("at most 3 tickets"), "{output}");

    // With two unclear responses they can, so the verdict is unknown.
    let (status, output) = race(responses, SEATS + 1, "").await;
    assert_eq!(status, Some(exit::UNKNOWN), "{output}");
    assert!(output.contains("2  unknown"), "{output}");
    assert!(output.contains("--sold-text 'Nothing'"), "{output}");

    // The suggested flag classifies them as sales.
    let (status, output) = race(responses, SEATS + 1, "--sold-text Nothing").await;
    assert_eq!(status, Some(exit::VIOLATION), "{output}");
    assert!(output.contains("sold 4 tickets"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_response_that_differs_from_a_sale_only_by_a_code_or_a_missing_id_is_unknown() {
    let shops = [(r#"{"updated":1}"#, r#"{"updated":0}"#), (r#"{"order":#}"#, r#"{"order":0}"#)];
    for_each_concurrent(shops, async |(sale, conflict)| {
        let responses = Responses { status: 200, sale, last_sale: conflict, refusal: "Voll" };
        let (status, output) = race(responses, 5, "--twice 0").await;
        assert_eq!(status, Some(exit::UNKNOWN), "{output}");
        assert!(output.contains(&format!("3  unknown        200 {conflict}")), "{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_shop_that_never_refuses_or_decides_later_is_unknown_unless_a_sale_is_named() {
    // (HTTP status, tickets sold, flags, exit status, message)
    let cases = [
        (200, 0, "", exit::UNKNOWN, "never seemed to sell out"),
        (201, usize::MAX, "", exit::UNKNOWN, "never seemed to sell out"),
        (201, usize::MAX, "--sold-text gebucht", exit::VIOLATION, "Oversold"),
        (500, 0, "--twice 0", exit::UNKNOWN, "an unknown outcome"),
        (202, 5, "", exit::UNKNOWN, "decide later"),
    ];

    for_each_concurrent(cases, async |(http_status, tickets, flags, expected_status, message)| {
        let responses = Responses::new(http_status, "# gebucht", "<h1>Anmelden</h1>");
        let (status, output) = race(responses, tickets, flags).await;
        assert_eq!(status, Some(expected_status), "{output}");
        assert!(output.contains(message), "{output}");
    })
    .await;
}
