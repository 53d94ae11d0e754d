//! What the output says beside the verdict: a rate limit, a per-user limit, and an early "sold out".

use super::shop::{CORRECT, Shop, ShopSpec, Stock, Trouble};
use super::verdicts::race;
use super::worker_shop::{self, Plan, RACY, Write};
use crate::{for_each_at_once, loadtest, says};

pub(super) const RATE_LIMIT: &str = "A rate limit can hide the race";
pub(super) const REFUSED_TOO_EARLY: &str = "got \"sold out\" although a later purchase got a seat";

#[tokio::test]
async fn a_pass_behind_a_rate_limit_has_a_warning_beside_its_verdict() {
    let (status, text) = race(ShopSpec { trouble: Trouble::LimitsRate, ..CORRECT }, false).await;
    assert_eq!(status, 0);
    assert!(text.contains("\nNo oversell: your shop sold 5 tickets for 5 seats.\nWarning: "), "{text}");
    assert!(says(&text, &format!("requests got 429. {RATE_LIMIT}")), "{text}");
    assert!(!says(&text, REFUSED_TOO_EARLY), "429 is not \"sold out\": {text}");
}

#[tokio::test]
async fn a_shop_that_says_sold_out_while_seats_are_free_passes_with_that_observation() {
    let (status, text) = race(ShopSpec { trouble: Trouble::Optimistic, ..CORRECT }, false).await;
    assert_eq!(status, 0);
    // All buyers of both concurrent groups count. The one who double-clicked got a ticket.
    assert!(says(&text, &format!(" {} buyers {REFUSED_TOO_EARLY}", CORRECT.buyers())), "{text}");
    assert!(says(&text, "or when a hold is released"), "{text}");
    assert!(!says(&text, RATE_LIMIT), "{text}");
}

#[thorough::only]
#[tokio::test]
async fn a_503_also_gets_the_warning_but_an_oversell_needs_none() {
    let cases = [
        (ShopSpec { trouble: Trouble::LosesAnswers, ..CORRECT }, 0, true),
        (ShopSpec { trouble: Trouble::LimitsRate, stock: Stock::OneTooMany, ..CORRECT }, 1, false),
    ];
    for_each_at_once(cases, async |(spec, expected, has_warning)| {
        let (status, text) = race(spec, false).await;
        assert_eq!(status, expected, "{text}");
        assert_eq!(says(&text, RATE_LIMIT), has_warning, "{text}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn an_observation_of_an_earlier_round_appears_once_in_the_last_report() {
    let cases = [(Trouble::LimitsRate, RATE_LIMIT), (Trouble::Optimistic, REFUSED_TOO_EARLY)];
    let cases = cases.into_iter().flat_map(|case| [(case, 1), (case, 2)]);
    for_each_at_once(cases, async |((trouble, words), last_troubled_round)| {
        let shop = Shop::start(ShopSpec { trouble, ..CORRECT }).await;
        shop.end_trouble_after(last_troubled_round);
        let flags = format!("{} --rounds 2 --reset {}/reset", shop.flags(), shop.origin);
        let (status, text) = loadtest(&format!("race {flags}"), "/".as_ref()).await;
        assert_eq!(status, Some(0));
        assert_eq!(text.replace('\n', " ").matches(words).count(), 1, "{text}");
        assert_eq!(says(&text, "an earlier round"), last_troubled_round == 1, "{text}");
    })
    .await;
}

#[tokio::test]
async fn a_pass_with_one_seat_and_identical_requests_warns_of_a_per_user_limit() {
    let cases = [
        (1, "-d user=7", true),
        (1, "-d user=7 -H Idempotency-Key:pasted", true),
        (1, "-d user={buyer}", false),
        (1, "-d user=7 -b session={key}", false),
        (2, "-d user=7", false),
    ];
    for_each_at_once(cases, async |(seats, flags, has_warning)| {
        let shop = worker_shop::Shop::start(Plan { seats, write: Write::Atomic, ..RACY }).await;
        let words = format!("race {}/buy/7/0 --seats {seats} --buyers 4 {flags}", shop.origin);
        let (status, text) = loadtest(&words, "/".as_ref()).await;
        assert_eq!(status, Some(0), "{text}");
        assert_eq!(says(&text, "a per-user limit can hide the race"), has_warning, "{flags}\n{text}");
    })
    .await;
}
