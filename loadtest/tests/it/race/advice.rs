//! `--sold-text` and `--refused-text`, and advice that must follow from the observed responses.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::http::StatusCode;
use axum::routing::{get, post};

use crate::{command, for_each_at_once, run};

/// Maps a purchase's number and request body to a response status and body. Status 0 closes the connection.
type Responder = fn(usize, &str) -> (u16, String);

/// Tests a shop that should have four seats. With `--count`, its records have at most four tickets.
async fn race(answer: Responder, flags: &[&str]) -> (i32, String) {
    let purchases = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&purchases);
    let buy = async move |body: String| match answer(1 + counter.fetch_add(1, Ordering::Relaxed), &body) {
        (0, _) => std::panic::resume_unwind(Box::new(())),
        (status, text) => (StatusCode::from_u16(status).unwrap(), text),
    };
    let count = async move || purchases.load(Ordering::Relaxed).min(4).to_string();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("http://{}", listener.local_addr().unwrap());
    let routes = axum::Router::new().route("/buy", post(buy)).route("/count", get(count));
    tokio::spawn(axum::serve(listener, routes).into_future());
    let words = format!("race {origin}/buy --seats 4 --buyers 8 --twice 0 --count-wait 0");
    let flags = flags.iter().map(|flag| flag.replace("SHOP", &origin));
    let (status, text) = run(command(&words, "/".as_ref()).args(flags)).await;
    (status.unwrap(), text.replace('\n', " "))
}

/// Picks the response from rows of (last purchase number that gets it, status, body).
fn scripted_response(purchase: usize, answers: &[(usize, u16, &str)]) -> (u16, String) {
    let (_, status, text) = answers.iter().find(|(last, ..)| purchase <= *last).unwrap();
    (*status, (*text).to_owned())
}

#[thorough::only]
#[tokio::test]
async fn a_response_that_matches_the_sold_text_counts_as_a_sale() {
    let both = ["--sold-text=yours", "--refused-text=none remain"];
    let cases: [(Responder, &[&str], _, _); 5] = [
        (
            |n, _| {
                scripted_response(
                    n,
                    &[(3, 200, "yours"), (6, 200, "yours; none remain"), (99, 200, "none remain")],
                )
            },
            &both,
            1,
            "6 tickets",
        ),
        (
            |n, _| {
                scripted_response(
                    n,
                    &[(3, 200, "yours"), (4, 200, "yours; none remain"), (99, 200, "none remain")],
                )
            },
            &both,
            0,
            "4 tickets",
        ),
        (
            |n, _| {
                scripted_response(
                    n,
                    &[(4, 200, "yours"), (6, 409, "yours; none remain"), (99, 409, "none remain")],
                )
            },
            &both,
            1,
            "6 tickets",
        ),
        // In these cases, the rejection also contains the `--sold-text`.
        (
            |n, _| scripted_response(n, &[(4, 200, "booked"), (99, 200, "fully booked")]),
            &["--sold-text=booked", "--refused-text=fully booked"],
            0,
            "4 tickets",
        ),
        (
            |n, _| scripted_response(n, &[(4, 200, "sold"), (99, 409, "sold out")]),
            &["--sold-text=sold"],
            0,
            "4 tickets",
        ),
    ];
    for_each_at_once(cases, async |(answer, flags, status, words)| {
        let (exit, text) = race(answer, flags).await;
        assert_eq!(exit, status, "{flags:?}\n{text}");
        assert!(text.contains(&format!("shop sold {words}")), "{flags:?}\n{text}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn the_last_seat_is_contested_even_if_sale_messages_vary() {
    let answer: Responder = |n, _| {
        scripted_response(
            n,
            &[(2, 200, "Booked, seats left"), (4, 200, "Booked, one left"), (99, 409, "Full")],
        )
    };
    let (exit, text) = race(answer, &[]).await;
    assert_eq!(exit, 0, "{text}");
    assert!(text.contains("contested once"), "{text}");
}

#[thorough::only]
#[tokio::test]
async fn a_final_burst_with_several_free_seats_does_not_pass() {
    // The shop rejects one buyer in the first concurrent group, and also the single buyer after it.
    let answer: Responder = |n, _| {
        scripted_response(n, &[(2, 200, "Booked"), (4, 409, "Full"), (6, 200, "Booked"), (99, 409, "Full")])
    };
    let (exit, text) = race(answer, &[]).await;
    assert_eq!(exit, 2, "{text}");
    assert!(text.contains("2 free seats instead of one"), "{text}");
}

#[thorough::only]
#[tokio::test]
async fn advice_names_only_what_the_run_has_seen() {
    let dies: Responder = |n, _| scripted_response(n, &[(3, 200, "Booked"), (99, 0, "")]);
    let cases: [(Responder, &[&str], _); 5] = [
        (dies, &[], "stopped responding"),
        (dies, &["--count=SHOP/count"], "stopped responding"),
        (
            |n, _| scripted_response(n, &[(4, 200, "Booked"), (9, 409, "Just gone"), (99, 409, "Full")]),
            &[],
            "with --refused-text",
        ),
        (|n, _| (200, format!("Page {n}")), &["--count=SHOP/count"], "with --sold-text"),
        (
            |n, _| scripted_response(n, &[(6, 200, "Booked"), (99, 409, "Full")]),
            &["--count=SHOP/count"],
            "disagree: 4 tickets, but 6 sales",
        ),
    ];
    for_each_at_once(cases, async |(answer, flags, words)| {
        let (exit, text) = race(answer, flags).await;
        assert_eq!(exit, 2, "{text}");
        assert!(text.contains(words), "{text}");
        assert!(
            ["--queued", "obstacle", "Check that it counts"].iter().all(|guess| !text.contains(guess)),
            "{text}"
        );
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_buyer_name_is_never_suggested_as_the_sold_text() {
    let sent: Responder = |n, body| match n {
        ..=3 => (200, "Booked".to_owned()),
        4..=6 => (200, format!("{}: waitlisted", &body["name=".len()..])),
        _ => (409, "Full".to_owned()),
    };
    let stored: Responder =
        |n, _| scripted_response(n, &[(4, 200, "Booked"), (5, 200, "Marguerite waits"), (99, 409, "Full")]);
    for_each_at_once([(sent, true), (stored, false)], async |(answer, has_text)| {
        let (exit, text) = race(answer, &["-d", "name=Marguerite"][..if has_text { 2 } else { 0 }]).await;
        assert_eq!(exit, 2, "{text}");
        assert!(text.contains("--sold-text"), "{text}");
        assert!(!text.contains("'Marg"), "{text}");
        assert_eq!(text.contains("--sold-text 'waitlisted'"), has_text, "{text}");
    })
    .await;
}
