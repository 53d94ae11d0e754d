//! `loadtest race` with `--sold-text` and `--refused-text`, which tell it how to classify responses. Its
//! advice must follow from the responses that it observed.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::http::StatusCode;
use axum::routing::{get, post};

use crate::{command, exit, for_each_concurrent, run, spawn_server};

/// A pseudo status, for which the mock closes the connection instead of responding.
const HANG_UP: u16 = 0;
/// Ends the last row of a [`scripted_response`]. No test sends this many purchases.
const REST: usize = 99;

/// Maps a purchase's number (from 1) and request body to a response status and body.
type Responder = fn(usize, &str) -> (u16, String);

/// Runs `loadtest race --seats 4` against a mock, whose `/count` is the number of purchases, capped at 4.
/// In `flags`, `SHOP` stands for its URL. Returns the exit status, and the output as one line.
async fn race(responder: Responder, flags: &[&str]) -> (i32, String) {
    let purchases = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&purchases);
    let buy = async move |request_body: String| {
        let number = 1 + counter.fetch_add(1, Ordering::Relaxed);
        let (status, body) = responder(number, &request_body);
        if status == HANG_UP {
            // Kill the connection's task without printing a panic message.
            std::panic::resume_unwind(Box::new(()));
        }
        (StatusCode::from_u16(status).unwrap(), body)
    };
    let count = async move || purchases.load(Ordering::Relaxed).min(4).to_string();
    let routes = axum::Router::new().route("/buy", post(buy)).route("/count", get(count));
    let origin = spawn_server(routes).await;

    let args = format!("race {origin}/buy --seats 4 --buyers 8 --twice 0 --count-wait 0");
    let flags = flags.iter().map(|flag| flag.replace("SHOP", &origin));
    let (status, output) = run(command(&args, "/".as_ref()).args(flags)).await;
    (status.unwrap(), output.replace('\n', " "))
}

/// Picks the response from rows of (last purchase number that gets it, status, body).
fn scripted_response(purchase: usize, rows: &[(usize, u16, &str)]) -> (u16, String) {
    let (_, status, body) = rows.iter().find(|(last, ..)| purchase <= *last).unwrap();
    (*status, (*body).to_owned())
}

#[tokio::test]
#[ignore = "slow"]
async fn a_response_that_matches_the_sold_text_counts_as_a_sale() {
    let both_texts = ["--sold-text=yours", "--refused-text=none remain"];
    // In these shops, some responses contain both texts.
    let oversells: Responder = |n, _| {
        scripted_response(n, &[(3, 200, "yours"), (6, 200, "yours; none remain"), (REST, 200, "none remain")])
    };
    let correct: Responder = |n, _| {
        scripted_response(n, &[(3, 200, "yours"), (4, 200, "yours; none remain"), (REST, 200, "none remain")])
    };
    let oversells_with_409: Responder = |n, _| {
        scripted_response(n, &[(4, 200, "yours"), (6, 409, "yours; none remain"), (REST, 409, "none remain")])
    };
    // In these shops, the rejection also contains the `--sold-text`.
    let fully_booked: Responder =
        |n, _| scripted_response(n, &[(4, 200, "booked"), (REST, 200, "fully booked")]);
    let sold_out: Responder = |n, _| scripted_response(n, &[(4, 200, "sold"), (REST, 409, "sold out")]);

    // (shop, flags, exit status, reported sales)
    let cases: [(Responder, &[&str], _, _); 5] = [
        (oversells, &both_texts, exit::VIOLATION, "6 tickets"),
        (correct, &both_texts, exit::OK, "4 tickets"),
        (oversells_with_409, &both_texts, exit::VIOLATION, "6 tickets"),
        (fully_booked, &["--sold-text=booked", "--refused-text=fully booked"], exit::OK, "4 tickets"),
        (sold_out, &["--sold-text=sold"], exit::OK, "4 tickets"),
    ];

    for_each_concurrent(cases, async |(responder, flags, expected_status, tickets)| {
        let (status, output) = race(responder, flags).await;
        assert_eq!(status, expected_status, "{flags:?}\n{output}");
        assert!(output.contains(&format!("shop sold {tickets}")), "{flags:?}\n{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_last_seat_is_contested_even_if_sale_messages_vary() {
    let responder: Responder = |n, _| {
        scripted_response(
            n,
            &[(2, 200, "Booked, seats left"), (4, 200, "Booked, one left"), (REST, 409, "Full")],
        )
    };
    let (status, output) = race(responder, &[]).await;
    assert_eq!(status, exit::OK, "{output}");
    assert!(output.contains("contested once"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_final_burst_with_several_free_seats_does_not_pass() {
    // The shop rejects one buyer in the first concurrent group, and also the single buyer after it.
    let responder: Responder = |n, _| {
        scripted_response(n, &[(2, 200, "Booked"), (4, 409, "Full"), (6, 200, "Booked"), (REST, 409, "Full")])
    };
    let (status, output) = race(responder, &[]).await;
    assert_eq!(status, exit::UNKNOWN, "{output}");
    assert!(output.contains("2 free seats instead of 1"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn advice_names_only_what_the_run_has_seen() {
    let dies: Responder = |n, _| scripted_response(n, &[(3, 200, "Booked"), (REST, HANG_UP, "")]);
    // (shop, flags, expected advice)
    let cases: [(Responder, &[&str], _); 5] = [
        (dies, &[], "stopped responding"),
        (dies, &["--count=SHOP/count"], "stopped responding"),
        (
            |n, _| scripted_response(n, &[(4, 200, "Booked"), (9, 409, "Just gone"), (REST, 409, "Full")]),
            &[],
            "with --refused-text",
        ),
        (|n, _| (200, format!("Page {n}")), &["--count=SHOP/count"], "with --sold-text"),
        (
            |n, _| scripted_response(n, &[(6, 200, "Booked"), (REST, 409, "Full")]),
            &["--count=SHOP/count"],
            "disagree: 4 tickets, but 6 sales",
        ),
    ];

    for_each_concurrent(cases, async |(responder, flags, message)| {
        let (status, output) = race(responder, flags).await;
        assert_eq!(status, exit::UNKNOWN, "{output}");
        assert!(output.contains(message), "{output}");
        for guess in ["--queued", "obstacle", "Check that the count includes"] {
            assert!(!output.contains(guess), "{output}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_buyer_name_is_never_suggested_as_the_sold_text() {
    let echoes_name: Responder = |n, body| match n {
        ..=3 => (200, "Booked".to_owned()),
        4..=6 => (200, format!("{}: waitlisted", &body["name=".len()..])),
        _ => (409, "Full".to_owned()),
    };
    let knows_name: Responder =
        |n, _| scripted_response(n, &[(4, 200, "Booked"), (5, 200, "Marguerite waits"), (REST, 409, "Full")]);
    for_each_concurrent([(echoes_name, true), (knows_name, false)], async |(responder, sends_name)| {
        let flags: &[&str] = if sends_name { &["-d", "name=Marguerite"] } else { &[] };
        let (status, output) = race(responder, flags).await;
        assert_eq!(status, exit::UNKNOWN, "{output}");
        assert!(output.contains("--sold-text"), "{output}");
        assert!(!output.contains("'Marg"), "{output}");
        assert_eq!(output.contains("--sold-text 'waitlisted'"), sends_name, "{output}");
    })
    .await;
}
