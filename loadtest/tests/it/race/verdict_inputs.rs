//! Each count that `loadtest race` reads can decide its verdict alone. The shop here always sells exactly its
//! three seats.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use axum::http::StatusCode;
use axum::routing::{get, post};

use crate::{exit, for_each_concurrent, loadtest, spawn_server};

const SEATS: usize = 3;

/// Starts a shop that ignores idempotency keys, and gives every buyer seat 7. `/count` returns what `count`
/// makes of its sales.
async fn start_shop(count: fn(usize) -> usize) -> String {
    let requests = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&requests);
    let buy = async move |_body: String| match requests.fetch_add(1, SeqCst) {
        earlier @ ..SEATS => (StatusCode::CREATED, format!(r#"{{"id": {}, "place": 7}}"#, 100 + earlier)),
        _ => (StatusCode::CONFLICT, "sold out".to_owned()),
    };
    let read_count = async move || count(counted.load(SeqCst).min(SEATS)).to_string();
    spawn_server(axum::Router::new().route("/buy", post(buy)).route("/count", get(read_count))).await
}

#[tokio::test]
async fn a_shared_seat_a_second_ticket_and_the_shops_own_count_each_change_the_verdict() {
    const COUNTING: &str = "--twice 0 --count SHOP/count --count-wait 0";
    type Count = fn(usize) -> usize;
    let cases: [(&str, Count, i32); _] = [
        ("--twice 0 --seat-field place", |sold| sold, exit::VIOLATION),
        ("--twice 1", |sold| sold, exit::VIOLATION),
        // Tickets from before the run do not count.
        (COUNTING, |sold| 50 + sold, exit::OK),
        // The last sale has no record.
        (COUNTING, |sold| sold.min(SEATS - 1), exit::UNKNOWN),
    ];
    for_each_concurrent(cases, async |(flags, count, expected_status)| {
        let shop = start_shop(count).await;
        let args = format!("race SHOP/buy --seats {SEATS} --buyers 6 {flags}").replace("SHOP", &shop);
        let (status, output) = loadtest(&args, "/".as_ref()).await;
        assert_eq!(status, Some(expected_status), "{flags}: {output}");
    })
    .await;
}
