//! `loadtest race --rounds` repeats its test, and resets the shop before each round. These tests use working
//! and broken resets.

use std::time::Duration;

use super::worker_shop::{Plan, RACY, Reset, Shop, Write};
use crate::{exit, for_each_concurrent, loadtest};

const SAFE: Plan = Plan { write: Write::Atomic, race_window: Duration::ZERO, ..RACY };
const RESET: &str = "--reset=SHOP/reset";
const ROUNDS: [&str; 3] = ["--rounds=3", RESET, "--twice=0"];

#[tokio::test]
#[ignore = "slow"]
async fn a_pass_says_how_often_the_last_seat_was_contested() {
    // Round 2 of the three contests all free seats at once, so it counts only if the shop has one seat.
    let cases = [
        (SAFE, "2 times"),
        (Plan { seats: 1, ..SAFE }, "3 times"),
        (Plan { has_named_seats: true, ..SAFE }, "2 times"),
    ];
    let count = if testkit::is_thorough() { cases.len() } else { 2 };
    for_each_concurrent(cases.into_iter().take(count), async |(plan, times)| {
        let shop = Shop::start(plan).await;
        let (status, output) = shop.race(&ROUNDS, "/".as_ref()).await;
        assert_eq!(status, exit::OK, "{plan:?}\n{output}");
        assert!(output.contains(&format!("contested {times}")), "{plan:?}\n{output}");
        assert_eq!(shop.records.lock().unwrap().resets, 4, "one to test the reset, and one per round");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_first_oversell_ends_the_run_and_its_tickets_stay() {
    // Round 1 contests the last seat. Only round 2 contests several at once, which defeats `GuardsLastSeat`.
    for_each_concurrent([(Write::Unchecked, 1), (Write::GuardsLastSeat, 2)], async |(write, round)| {
        let shop = Shop::start(Plan { write, workers: 8, ..RACY }).await;
        let (status, output) = shop.race(&ROUNDS, "/".as_ref()).await;
        assert_eq!(status, exit::VIOLATION, "{output}");
        assert!(output.contains(&format!("sold {} tickets for 4", shop.sold())), "{output}");
        assert_eq!(shop.records.lock().unwrap().resets, 1 + round);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_shop_that_caches_its_stock_is_oversold_in_one_run_and_also_in_rounds() {
    let shop = Shop::start(Plan { write: Write::Cached, ..SAFE }).await;
    let count = ["--count=SHOP/count", "--count-wait=0"];
    for flags in [count.to_vec(), [&count[..], &ROUNDS].concat()] {
        let (status, output) = shop.race(&flags, "/".as_ref()).await;
        let verdict = format!("Oversold: your shop sold {} tickets for 4", shop.sold());
        assert_eq!(status, exit::VIOLATION, "{output}");
        assert!(output.contains(&verdict), "{output}");
        let has_rounds = flags != count;
        assert_eq!(output.contains("make sure that the reset leaves no more"), has_rounds, "{output}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_shop_that_shows_a_buyer_the_same_ticket_again_needs_no_count_if_its_reset_works() {
    let cases = [(SAFE, exit::OK), (Plan { workers: 8, ..RACY }, exit::VIOLATION)];
    for_each_concurrent(cases, async |(plan, expected_status)| {
        let shop = Shop::start(Plan { remembers_buyers: true, ..plan }).await;
        let (status, output) = shop.race(&ROUNDS, "/".as_ref()).await;
        assert_eq!(status, expected_status, "{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_wrong_reset_gives_neither_a_pass_nor_an_oversell() {
    let cases = [
        (Reset::DoesNothing, exit::UNKNOWN, "No purchase succeeded"),
        (Reset::AddsSeats, exit::UNKNOWN, "the reset check failed"),
        (Reset::KeepsTickets, exit::UNKNOWN, "the reset check failed"),
        (Reset::Stops(200), exit::UNKNOWN, "Round 2 of 3:  responses"),
        (Reset::Stops(202), exit::ERROR, "--reset: the URL returned 202"),
        (Reset::Stops(500), exit::ERROR, "--reset: the URL returned 500"),
    ];
    let sizes = if testkit::is_thorough() { &[4, 1][..] } else { &[4] };
    // The last two cases test the same rule.
    let count = if testkit::is_thorough() { cases.len() } else { cases.len() - 1 };
    for_each_concurrent(cases.into_iter().take(count), async |(reset, expected_status, message)| {
        for &seats in sizes {
            let remembers_buyers = reset == Reset::KeepsTickets;
            let shop = Shop::start(Plan { reset, seats, remembers_buyers, ..SAFE }).await;
            let (status, output) = shop.race(&ROUNDS, "/".as_ref()).await;
            assert_eq!(status, expected_status, "{reset:?}\n{output}");
            assert!(output.contains(message), "{reset:?}\n{output}");
            assert!(!output.contains("Oversold"), "{reset:?}\n{output}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_count_shows_that_a_ticket_which_the_reset_has_kept_is_not_a_new_one() {
    let shop =
        Shop::start(Plan { reset: Reset::KeepsTickets, remembers_buyers: true, seats: 1, ..SAFE }).await;
    let (status, output) = shop.race(&[RESET, "--count=SHOP/count", "--count-wait=0"], "/".as_ref()).await;
    assert_eq!(status, exit::UNKNOWN, "{output}");
    assert!(output.contains("Round 1 of 1"), "{output}");
    assert!(output.contains("1 ticket, but 2 sales"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_reset_that_takes_effect_after_the_final_burst_does_not_pass() {
    let shop = Shop::start(Plan { reset: Reset::Late, seats: 1, ..SAFE }).await;
    let (status, output) = shop.race(&ROUNDS, "/".as_ref()).await;
    assert_eq!(status, exit::UNKNOWN, "{output}");
    assert!(output.contains("Does the reset return too early?"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_command_resets_the_shop_and_shows_no_password() {
    let cases = [
        ("echo secret; touch called", exit::UNKNOWN, "Round 1 of 1"),
        ("echo secret; touch called; exit 7", exit::ERROR, "exit status: 7"),
    ];

    for_each_concurrent(cases, async |(command, expected_status, message)| {
        let shop = Shop::start(SAFE).await;
        let folder = tempfile::tempdir().unwrap();
        let (status, output) = shop.race(&["--reset-command", command], folder.path()).await;
        assert_eq!(status, expected_status, "{output}");
        assert!(output.contains(message), "{output}");
        assert!(!output.contains("secret"), "{output}");
        assert!(folder.path().join("called").exists());
        if expected_status == exit::ERROR {
            assert_eq!(shop.sold(), 0, "nothing is bought after a failed reset");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_reset_of_a_script_runs_before_each_round() {
    let shop = Shop::start(SAFE).await;
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(loadtest("race --init", folder.path()).await.0, Some(exit::OK));

    let path = folder.path().join("own-shop.js");
    let steps = format!("const shop = {{ reset() {{ http.post('{}/reset'); }},", shop.origin);
    std::fs::write(&path, std::fs::read_to_string(&path).unwrap().replace("const shop = {", &steps)).unwrap();
    let (status, output) = shop.race(&["--rounds=2", "--script=own-shop.js"], folder.path()).await;

    assert_eq!(status, exit::OK, "{output}");
    // One reset checks that resetting works, and one precedes each round.
    assert_eq!(shop.records.lock().unwrap().resets, 3, "{output}");
}
