//! `loadtest race` reads a response as a browser would. The shop here sells its three seats correctly.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::{get, post};

use crate::{command, exit, for_each_concurrent, has_phrase, run, spawn_server};

/// Returns the exit status and the output for a shop whose sales look like `sale`.
async fn race(sale: fn() -> Response, flags: &[&str]) -> (Option<i32>, String) {
    let requests = Arc::new(AtomicUsize::new(0));
    let buy = async move |_body: String| match requests.fetch_add(1, SeqCst) {
        ..3 => sale(),
        _ => (StatusCode::CONFLICT, "sold out").into_response(),
    };
    let shop =
        spawn_server(axum::Router::new().route("/buy", post(buy)).route("/done", get(async || ""))).await;
    run(command(&format!("race {shop}/buy --buyers 6 --twice 0"), "/".as_ref())
        .env("LOADTEST_RACE_SEATS", "3")
        .args(flags))
    .await
}

#[tokio::test]
async fn a_byte_order_mark_does_not_hide_a_shared_seat() {
    let (status, output) = race(|| "\u{feff}{\"seat\": 3}".into_response(), &["--seat-field=seat"]).await;
    assert_eq!(status, Some(exit::VIOLATION), "{output}");
    assert!(output.contains("Seat 3 was sold 3 times"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_response_that_is_too_large_names_the_limit() {
    let (status, output) = race(|| vec![b' '; 65 << 20].into_response(), &["--seats=5"]).await;
    assert_eq!(status, Some(exit::UNKNOWN), "{output}");
    assert!(
        output.contains("exceeded the limit of 64 MiB") && !output.contains("did not respond"),
        "{output}"
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn the_text_of_a_sale_matches_in_each_encoding_or_the_output_says_that_it_did_not() {
    type Sale = fn() -> Response;
    let cases: [(Sale, bool); _] = [
        (|| r#"{"message": "Commande confirm\u00e9e"}"#.into_response(), true),
        (|| "<p>Commande\n  <b>confirm&eacute;e</b></p>".into_response(), true),
        (|| "Commande&nbsp;confirm&#xE9;e".into_response(), true),
        (|| "Commande confirme\u{301}e".into_response(), true),
        (
            || {
                ([("content-type", "text/html;charset=ISO-8859-1")], &b"Commande confirm\xe9e"[..])
                    .into_response()
            },
            true,
        ),
        (|| Redirect::to("/done?message=Commande+confirm%C3%A9e").into_response(), true),
        (|| "Commande confirmèe".into_response(), false),
    ];
    for_each_concurrent(cases, async |(sale, has_text)| {
        let (_, output) = race(sale, &["--sold-text=Commande confirmée"]).await;
        assert_eq!(
            has_phrase(&output, "No response contains the text of --sold-text"),
            !has_text,
            "{output}"
        );
        assert!(output.contains("      3  sale "), "{output}");
    })
    .await;
}
