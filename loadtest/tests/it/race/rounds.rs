//! `--rounds`, and resets that work or do not.

use std::time::Duration;

use super::worker_shop::{Plan, RACY, Reset, Shop, Write};
use crate::{for_each_at_once, loadtest};

const SAFE: Plan = Plan { write: Write::Atomic, race: Duration::ZERO, ..RACY };
const ROUNDS: [&str; 3] = ["--rounds=3", "--reset=SHOP/reset", "--twice=0"];

#[thorough::only]
#[tokio::test]
async fn a_pass_says_how_often_the_last_seat_was_contested() {
    let cases = [
        (SAFE, "2 times"),
        (Plan { seats: 1, ..SAFE }, "3 times"),
        (Plan { has_named_seats: true, ..SAFE }, "2 times"),
    ];
    let count = if thorough::enabled!() { cases.len() } else { 2 };
    for_each_at_once(cases.into_iter().take(count), async |(plan, times)| {
        let shop = Shop::start(plan).await;
        let (exit, text) = shop.race(&ROUNDS, "/".as_ref()).await;
        assert_eq!(exit, 0, "{plan:?}\n{text}");
        assert!(text.contains(&format!("contested {times}")), "{plan:?}\n{text}");
        assert_eq!(shop.records.lock().unwrap().resets, 4, "one for the check, and one for each round");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn the_first_oversell_ends_the_run_and_its_tickets_stay() {
    // Only round 2's final burst has more buyers than seats while several are free.
    for_each_at_once([(Write::Unchecked, 1), (Write::GuardsLastSeat, 2)], async |(write, round)| {
        let shop = Shop::start(Plan { write, workers: 8, ..RACY }).await;
        let (exit, text) = shop.race(&ROUNDS, "/".as_ref()).await;
        assert_eq!(exit, 1, "{text}");
        assert!(text.contains(&format!("sold {} tickets for 4", shop.sold())), "{text}");
        assert_eq!(shop.records.lock().unwrap().resets, 1 + round);
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_shop_that_caches_its_stock_is_oversold_in_one_run_and_also_in_rounds() {
    let shop = Shop::start(Plan { write: Write::Cached, ..SAFE }).await;
    let count = ["--count=SHOP/count", "--count-wait=0"];
    for flags in [count.to_vec(), [&count[..], &ROUNDS].concat()] {
        let (exit, text) = shop.race(&flags, "/".as_ref()).await;
        let verdict = format!("Oversold: your shop sold {} tickets for 4", shop.sold());
        assert_eq!(exit, 1, "{text}");
        assert!(text.contains(&verdict), "{text}");
        assert_eq!(text.contains("make sure that the reset leaves no more"), flags != count, "{text}");
    }
}

#[thorough::only]
#[tokio::test]
async fn a_shop_that_shows_a_buyer_the_same_ticket_again_needs_no_count_if_its_reset_works() {
    for_each_at_once([(SAFE, 0), (Plan { workers: 8, ..RACY }, 1)], async |(plan, status)| {
        let shop = Shop::start(Plan { remembers_buyers: true, ..plan }).await;
        let (exit, text) = shop.race(&ROUNDS, "/".as_ref()).await;
        assert_eq!(exit, status, "{text}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_wrong_reset_gives_neither_a_pass_nor_an_oversell() {
    let cases = [
        (Reset::DoesNothing, 2, "No purchase succeeded"),
        (Reset::AddsSeats, 2, "the reset check failed"),
        (Reset::KeepsTickets, 2, "the reset check failed"),
        (Reset::Stops(200), 2, "Round 2 of 3:  answers"),
        (Reset::Stops(202), 3, "--reset: the URL returned 202"),
        (Reset::Stops(500), 3, "--reset: the URL returned 500"),
    ];
    let sizes = if thorough::enabled!() { &[4, 1][..] } else { &[4] };
    // The last two cases test the same rule.
    let count = if thorough::enabled!() { cases.len() } else { cases.len() - 1 };
    for_each_at_once(cases.into_iter().take(count), async |(reset, status, words)| {
        for &seats in sizes {
            let remembers_buyers = reset == Reset::KeepsTickets;
            let shop = Shop::start(Plan { reset, seats, remembers_buyers, ..SAFE }).await;
            let (exit, text) = shop.race(&ROUNDS, "/".as_ref()).await;
            assert_eq!(exit, status, "{reset:?}\n{text}");
            assert!(text.contains(words), "{reset:?}\n{text}");
            assert!(!text.contains("Oversold"), "{reset:?}\n{text}");
        }
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_count_shows_that_a_ticket_which_the_reset_has_kept_is_not_a_new_one() {
    let shop =
        Shop::start(Plan { reset: Reset::KeepsTickets, remembers_buyers: true, seats: 1, ..SAFE }).await;
    let (exit, text) = shop.race(&[ROUNDS[1], "--count=SHOP/count", "--count-wait=0"], "/".as_ref()).await;
    assert_eq!(exit, 2, "{text}");
    assert!(text.contains("Round 1 of 1"), "{text}");
    assert!(text.contains("1 ticket, but 2 sales"), "{text}");
}

#[thorough::only]
#[tokio::test]
async fn a_reset_that_takes_effect_after_the_final_burst_does_not_pass() {
    let shop = Shop::start(Plan { reset: Reset::Late, seats: 1, ..SAFE }).await;
    let (exit, text) = shop.race(&ROUNDS, "/".as_ref()).await;
    assert_eq!(exit, 2, "{text}");
    assert!(text.contains("Does the reset return too early?"), "{text}");
}

#[thorough::only]
#[tokio::test]
async fn a_command_resets_the_shop_and_shows_no_password() {
    let cases = [
        ("echo secret; touch called", 2, "Round 1 of 1"),
        ("echo secret; touch called; exit 7", 3, "exit status: 7"),
    ];
    for_each_at_once(cases, async |(command, status, words)| {
        let (shop, folder) = (Shop::start(SAFE).await, tempfile::tempdir().unwrap());
        let (exit, text) = shop.race(&["--reset-command", command], folder.path()).await;
        assert_eq!(exit, status, "{text}");
        assert!(text.contains(words), "{text}");
        assert!(!text.contains("secret"), "{text}");
        assert!(folder.path().join("called").exists());
        assert!(status == 2 || shop.sold() == 0);
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn the_reset_of_a_script_runs_before_each_round() {
    let (shop, folder) = (Shop::start(SAFE).await, tempfile::tempdir().unwrap());
    assert_eq!(loadtest("race --init", folder.path()).await.0, Some(0));
    let path = folder.path().join("own-shop.js");
    let steps = format!("const shop = {{ reset() {{ http.post('{}/reset'); }},", shop.origin);
    std::fs::write(&path, std::fs::read_to_string(&path).unwrap().replace("const shop = {", &steps)).unwrap();
    let (exit, text) = shop.race(&["--rounds=2", "--script=own-shop.js"], folder.path()).await;
    assert_eq!(exit, 0, "{text}");
    assert_eq!(shop.records.lock().unwrap().resets, 3, "{text}");
}
