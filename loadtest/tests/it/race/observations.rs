//! A rate limit and a per-user limit prevent a pass of `loadtest race`. A 503, an early "sold out" and an
//! ambiguous `--sold-text` only get a warning.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use super::shop::{CORRECT, Shop, ShopSpec, Stock, Trouble};
use super::verdicts::{Evidence, race};
use super::worker_shop::{self, Plan, RACY, Write};
use crate::{exit, for_each_concurrent, has_phrase, loadtest, spawn_server};

/// Part of the warning for a shop that returned 429 or 503.
pub(super) const RATE_LIMIT: &str = "A rate limit can hide the race";
/// Part of the note for a shop that rejected buyers while seats were free.
pub(super) const REFUSED_TOO_EARLY: &str = "got \"sold out\" although a later purchase got a seat";

#[tokio::test]
async fn a_rate_limit_in_the_final_burst_prevents_a_pass() {
    let (status, output) =
        race(ShopSpec { trouble: Trouble::LimitsRate, ..CORRECT }, Evidence::Responses).await;
    assert_eq!(status, exit::UNKNOWN);
    assert!(has_phrase(&output, &format!("6 buyers in the final burst got 429. {RATE_LIMIT}")), "{output}");
    assert!(!has_phrase(&output, REFUSED_TOO_EARLY), "429 is not \"sold out\": {output}");
}

#[tokio::test]
async fn a_shop_that_says_sold_out_while_seats_are_free_passes_with_that_observation() {
    let (status, output) =
        race(ShopSpec { trouble: Trouble::Optimistic, ..CORRECT }, Evidence::Responses).await;
    assert_eq!(status, exit::OK);
    // The shop rejected all `--buyers`. It also rejected a second click, but that buyer got a ticket.
    assert!(has_phrase(&output, &format!(" {} buyers {REFUSED_TOO_EARLY}", CORRECT.buyers())), "{output}");
    assert!(has_phrase(&output, "or when a hold is released"), "{output}");
    assert!(!has_phrase(&output, RATE_LIMIT), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_503_gets_a_warning_but_an_oversell_needs_none() {
    // (shop, exit status, whether the warning appears)
    let cases = [
        (ShopSpec { trouble: Trouble::LosesResponses, ..CORRECT }, exit::OK, true),
        (
            ShopSpec { trouble: Trouble::LimitsRate, stock: Stock::OneTooMany, ..CORRECT },
            exit::VIOLATION,
            false,
        ),
    ];

    for_each_concurrent(cases, async |(spec, expected_status, has_warning)| {
        let (status, output) = race(spec, Evidence::Responses).await;
        assert_eq!(status, expected_status, "{output}");
        assert_eq!(has_phrase(&output, RATE_LIMIT), has_warning, "{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn an_observation_of_an_earlier_round_appears_once_in_the_last_report() {
    let cases = [(Trouble::LosesResponses, RATE_LIMIT), (Trouble::Optimistic, REFUSED_TOO_EARLY)];
    let cases = cases.into_iter().flat_map(|case| [(case, 1), (case, 2)]);
    for_each_concurrent(cases, async |((trouble, message), last_troubled_round)| {
        let shop = Shop::start(ShopSpec { trouble, ..CORRECT }).await;
        shop.end_trouble_after(last_troubled_round);
        let flags = format!("{} --rounds 2 --reset {}/reset", shop.flags(), shop.origin);
        let (status, output) = loadtest(&format!("race {flags}"), "/".as_ref()).await;

        assert_eq!(status, Some(exit::OK));
        assert_eq!(output.replace('\n', " ").matches(message).count(), 1, "{output}");
        assert_eq!(has_phrase(&output, "an earlier round"), last_troubled_round == 1, "{output}");
    })
    .await;
}

#[tokio::test]
async fn one_seat_and_identical_requests_prevent_a_pass() {
    // (seats, flags, whether a per-user limit could hide the race)
    let cases = [
        (1, "-d user=7", true),
        (1, "-d user=7 -H Idempotency-Key:pasted", true),
        (1, "-d user={buyer}", false),
        (1, "-d user=7 -b session={key}", false),
        (2, "-d user=7", false),
    ];

    for_each_concurrent(cases, async |(seats, flags, may_be_limited)| {
        let shop = worker_shop::Shop::start(Plan { seats, write: Write::Atomic, ..RACY }).await;
        let args = format!("race {}/buy/7/0 --seats {seats} --buyers 4 {flags}", shop.origin);
        let (status, output) = loadtest(&args, "/".as_ref()).await;
        assert_eq!(status, Some(if may_be_limited { exit::UNKNOWN } else { exit::OK }), "{output}");
        assert_eq!(
            has_phrase(&output, "a per-user limit can hide the race"),
            may_be_limited,
            "{flags}\n{output}"
        );
    })
    .await;
}

#[tokio::test]
async fn a_sold_text_that_also_matches_the_waiting_list_gets_a_warning() {
    // (the response after three sales, whether that counts as oversold, whether the warning appears)
    let cases = [
        ("fully booked, so you are on the waiting list", true, true),
        ("booked", true, false),
        ("sold out", false, false),
    ];

    for_each_concurrent(cases, async |(late_response, is_oversold, has_warning)| {
        let requests = Arc::new(AtomicU32::new(0));
        let handler = move |_body: String| async move {
            if requests.fetch_add(1, Relaxed) < 3 { "booked" } else { late_response }
        };
        let url = spawn_server(axum::Router::new().fallback(handler)).await;
        let args = format!("race {url} --seats 3 --buyers 6 --twice 0 -d {{buyer}} --sold-text booked");
        let (status, output) = loadtest(&args, "/".as_ref()).await;

        assert_eq!(status == Some(exit::VIOLATION), is_oversold, "{output}");
        assert_eq!(has_phrase(&output, "responses of different shapes"), has_warning, "{output}");
    })
    .await;
}
