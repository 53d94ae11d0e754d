//! With `{quantity}`, `loadtest race` also sends carts, and with `--charges` it counts the payments.

use std::fs;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::cart_shop::{Money, RIGHT, Shop, Spec, Stock, Style};
use super::verdicts::seeds_or;
use crate::{command, exit, for_each_concurrent, has_phrase, loadtest, run};

const CARTS: &str = "{quantity}";
const COUNT: &str = " --count SHOP/seats";
const CHARGES: &str = " --charges SHOP/charges";

/// Runs `loadtest race`, and checks its claims against the shop's records. In `flags`, `SHOP` stands for the
/// origin.
async fn race(spec: Spec, quantity: &str, flags: &str) -> (i32, String) {
    let shop = Shop::start(spec).await;
    let args = format!("race {}{}", shop.flags(quantity), flags.replace("SHOP", &shop.origin));
    let (status, output) = run(command(&args, "/".as_ref()).env("LOADTEST_RACE_COUNT_WAIT", "0")).await;

    let records = shop.records.lock().unwrap();
    let is_oversold = records.sold() > spec.seats || spec.style == Style::SharedSeat;
    let (charges, orders) = (records.charges, records.orders.len());
    let counts_charges = flags.contains("--charges");
    let charges_repeats = spec.money != Money::ChargesALoser && charges > orders;
    let has_second_ticket = records.orders.keys().any(|key| key.ends_with(" again"));
    let has_fault = is_oversold || has_second_ticket;
    let context =
        format!("{spec:?}{flags}: {} seats, {charges} charges, {orders} orders\n{output}", records.sold());
    for (claim, is_true) in [
        ("Oversold:", is_oversold),
        ("No oversell:", !is_oversold),
        ("Overcharged:", charges > orders),
        ("No extra charge:", charges == orders),
        ("counts once", !counts_charges || !charges_repeats),
        ("gets a second ticket", has_second_ticket),
        ("Ticket denied", false),
        ("although a later purchase", quantity != CARTS && spec.stock != Stock::Correct),
    ] {
        assert!(is_true || !has_phrase(&output, claim), "false claim {claim:?}: {context}");
    }
    match status {
        Some(exit::OK) => assert!(!has_fault && (!counts_charges || charges == orders), "{context}"),
        Some(exit::VIOLATION) => assert!(has_fault || (counts_charges && charges > orders), "{context}"),
        _ => assert_eq!(status, Some(exit::UNKNOWN), "{context}"),
    }
    assert!(output.lines().count() < 24 && output.lines().all(|line| line.len() <= 84), "{context}");
    (status.unwrap(), output)
}

/// Each case has a shop, the quantity, more flags, an exit status and a message.
async fn assert_cases(cases: &[(Spec, &str, &str, i32, &str)]) {
    for_each_concurrent(cases, async |&(spec, quantity, flags, expected_status, message)| {
        let (status, output) = race(spec, quantity, flags).await;
        assert_eq!(status, expected_status, "{spec:?}{flags}\n{output}");
        assert!(has_phrase(&output, message), "{spec:?}{flags}: no {message:?} in\n{output}");
    })
    .await;
}

fn with_stock(stock: Stock) -> Spec {
    Spec { stock, ..RIGHT }
}

fn with_money(money: Money) -> Spec {
    Spec { money, ..RIGHT }
}

#[tokio::test]
async fn a_generated_shop_with_carts_and_charges_gets_a_true_verdict() {
    use Stock::*;
    for_each_concurrent(seeds_or(if testkit::is_thorough() { "0..90" } else { "0..4" }), async |seed| {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let right = [Correct, Correct, FillsInPart, OnePerOrder, Optimistic];
        let wrong = [Race, WrongRepair, WrongRepairAfterCheck, OptimisticWrongRepair, SellsRepeatedCarts];
        let right_money = [Money::Once, Money::RefundsAfter(Duration::ZERO)];
        let wrong_money = [Money::ChargesRepeats, Money::ChargesRepeatedCarts, Money::ChargesALoser];
        let (has_right_stock, has_right_money) = (rng.random_bool(0.6), rng.random_bool(0.6));
        let spec = Spec {
            seats: rng.random_range(10..=14),
            stock: *if has_right_stock { &right[..] } else { &wrong }.choose(rng).unwrap(),
            money: *if has_right_money { &right_money[..] } else { &wrong_money }.choose(rng).unwrap(),
            style: *[Style::Order, Style::Seats, Style::Sentence].choose(rng).unwrap(),
        };
        let has_count = rng.random_bool(0.5);

        let (status, output) =
            race(spec, CARTS, &[CHARGES, if has_count { COUNT } else { "" }].concat()).await;

        // Without a count, a cart that was filled in part looks like an oversell.
        let is_undecidable = !has_count && (spec.stock == FillsInPart || !has_right_stock);
        let sells_no_cart = spec.stock == OnePerOrder && spec.money == Money::ChargesRepeatedCarts;
        let allowed: &[_] = match (has_right_stock, has_right_money || sells_no_cart) {
            _ if spec.stock == SellsRepeatedCarts => &[exit::VIOLATION],
            (_, true) if is_undecidable => &[exit::UNKNOWN, exit::VIOLATION],
            (true, true) => &[exit::OK],
            _ => &[exit::VIOLATION],
        };
        assert!(allowed.contains(&status), "seed {seed}: {spec:?}\n{output}");
    })
    .await;
}

#[tokio::test]
async fn the_wrong_repair_and_a_second_charge_each_fail_a_shop_that_would_pass() {
    let untested = "Not tested: lost replies, timeouts (--payment-proxy); charges (--charges); carts \
        ({quantity});";
    let cart_fix = "Oversold: your shop sold 11 tickets for 10 seats. \
                    How to fix it: docs/sql-shop.md#2-reserve-the-seats";
    let faulty = Spec { stock: Stock::WrongRepair, money: Money::ChargesRepeats, ..RIGHT };
    assert_cases(&[
        (faulty, "1", COUNT, exit::OK, untested),
        (faulty, CARTS, COUNT, exit::VIOLATION, cart_fix),
        (faulty, "1", CHARGES, exit::VIOLATION, "How to fix it: docs/sql-shop.md#buy-and-retry"),
    ])
    .await;
}

#[tokio::test]
async fn a_shop_that_remembers_keys_only_for_single_seats_fails() {
    let second_ticket = "Not idempotent: a repeated purchase gets a second ticket.";
    assert_cases(&[
        (with_stock(Stock::SellsRepeatedCarts), CARTS, "", exit::VIOLATION, second_ticket),
        (with_stock(Stock::SellsRepeatedCarts), CARTS, COUNT, exit::VIOLATION, second_ticket),
        (
            with_money(Money::ChargesRepeatedCarts),
            CARTS,
            CHARGES,
            exit::VIOLATION,
            "9 charges for 8 purchases",
        ),
    ])
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_cart_is_evidence_only_as_far_as_the_responses_and_the_count_show_its_size() {
    let too_large = "accepted a cart that was larger than the stock";
    let misleading = Spec { style: Style::MisleadingSentence, ..RIGHT };
    let shared_seat = Spec { style: Style::SharedSeat, ..RIGHT };
    assert_cases(&[
        (
            RIGHT,
            CARTS,
            "",
            exit::OK,
            "Not tested: lost replies, timeouts (--payment-proxy); charges (--charges); \
             confirmations",
        ),
        (with_stock(Stock::WrongRepairAfterCheck), CARTS, COUNT, exit::VIOLATION, "11 tickets for 10 seats"),
        (with_stock(Stock::OptimisticWrongRepair), CARTS, COUNT, exit::VIOLATION, "11 tickets for 10 seats"),
        (with_stock(Stock::WrongRepair), CARTS, "", exit::UNKNOWN, too_large),
        (with_stock(Stock::FillsInPart), CARTS, "", exit::UNKNOWN, too_large),
        (with_stock(Stock::FillsInPart), CARTS, COUNT, exit::OK, "sold 10 tickets for 10 seats"),
        (with_stock(Stock::Race), CARTS, "", exit::VIOLATION, "sold at least 17 tickets"),
        (with_stock(Stock::OnePerOrder), CARTS, "", exit::OK, "carts (the shop rejected one)"),
        (with_stock(Stock::StopsSellingCarts), CARTS, "", exit::UNKNOWN, "although their seats were free"),
        (with_stock(Stock::IgnoresQuantity), CARTS, COUNT, exit::UNKNOWN, "raised the ticket count by 1"),
        (RIGHT, CARTS, " --count SHOP/orders --reset SHOP/reset", exit::UNKNOWN, "sum(quantity)"),
        // The user has fixed the quantity at 2.
        (RIGHT, "2", " --count SHOP/seats --reset SHOP/reset", exit::UNKNOWN, "with {quantity}"),
        (misleading, CARTS, "", exit::UNKNOWN, "could not be classified"),
        (misleading, CARTS, " --refused-text Sold", exit::UNKNOWN, "could not"),
        (misleading, CARTS, " --refused-text fewer", exit::OK, "No oversell"),
        (shared_seat, CARTS, " --seat-field seat", exit::VIOLATION, "Seat 1 was sold 3 times"),
    ])
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn charges_must_equal_the_purchases_with_tickets() {
    let both = [COUNT, CHARGES].concat();
    assert_cases(&[
        (RIGHT, CARTS, &both, exit::OK, "No extra charge: your shop kept 8 charges for 8 purchases."),
        (with_money(Money::ChargesRepeats), "1", &both, exit::VIOLATION, "14 charges for 10 purchases"),
        // The count has 10 tickets, but carts have one charge each.
        (with_money(Money::ChargesRepeatedCarts), CARTS, &both, exit::VIOLATION, "9 charges for 8 purchases"),
        (with_money(Money::ChargesALoser), "1", CHARGES, exit::VIOLATION, "charged without a ticket"),
        (with_money(Money::MissesOne), "1", CHARGES, exit::UNKNOWN, "rose by 9, for 10 purchases"),
        // The refunds come after the wait for a correct count, but within that for an excess.
        (
            with_money(Money::RefundsAfter(Duration::from_secs(2))),
            "1",
            &format!("{CHARGES} --count-wait 1"),
            exit::OK,
            "10 charges",
        ),
        (
            with_money(Money::ChargesRepeats),
            "1",
            " --charges SHOP/charges --reset SHOP/reset",
            exit::VIOLATION,
            "Round 1",
        ),
    ])
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_charges_command_that_fails_is_an_error_before_the_run_and_unknown_after_it() {
    let cases = [
        ("echo secret; exit 2", exit::ERROR, "--charges-command: the command failed"),
        ("[ ! -e called ] && touch called && echo 0", exit::UNKNOWN, "The charges could not be counted"),
        ("echo >>calls; [ $(wc -l <calls) -gt 4 ] && echo 10 || echo 0", exit::OK, "10 charges"),
    ];
    for_each_concurrent(cases, async |(shell_command, expected_status, message)| {
        let (shop, folder) = (Shop::start(RIGHT).await, tempfile::tempdir().unwrap());
        let mut command = command(&format!("race {} --count-wait 0", shop.flags("1")), folder.path());
        let (status, output) = run(command.args(["--charges-command", shell_command])).await;
        assert_eq!(status, Some(expected_status), "{output}");
        assert!(has_phrase(&output, message) && !output.contains("secret"), "{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn each_round_of_a_script_with_carts_has_one_that_is_too_large_but_the_reset_check_has_none() {
    for_each_concurrent([10, 11], async |seats| {
        let (shop, folder) = (Shop::start(Spec { seats, ..RIGHT }).await, tempfile::tempdir().unwrap());
        assert_eq!(loadtest("race --init", folder.path()).await.0, Some(exit::OK));
        let origin = &shop.origin;
        let steps = format!(
            "const shop = {{
              hasCarts: true,
              prepare(buyer, purchase) {{ purchase.url = `/buy/${{buyer.number}}/${{buyer.quantity}}`; }},
              countCharges: () => http.get('{origin}/charges').json('kept'),"
        );
        let path = folder.path().join("own-shop.js");
        fs::write(&path, fs::read_to_string(&path).unwrap().replace("const shop = {", &steps)).unwrap();

        let flags = format!("--script own-shop.js --count-wait 0 --rounds 3 --reset {origin}/reset");
        let (status, output) =
            loadtest(&format!("race {origin} --seats {seats} {flags}"), folder.path()).await;

        assert_eq!(status, Some(exit::OK), "{output}");
        assert!(output.contains("No extra charge") && !has_phrase(&output, "carts ("), "{output}");
        let records = shop.records.lock().unwrap();
        let [_, reset_check, rounds @ ..] = &records.rounds[..] else { panic!("{output}") };
        assert!(reset_check.iter().all(|&(quantity, _)| quantity == 1));
        assert_eq!(rounds.len(), 3);
        for requests in rounds {
            assert!(requests.contains(&(2, 3)) && requests.contains(&(2, 1)), "{requests:?}");
        }
    })
    .await;
}

#[tokio::test]
async fn options_that_cannot_work_are_rejected_before_the_first_purchase() {
    let shop = Shop::start(RIGHT).await;
    let cases = [
        ("--seats 10 -d {quantity},{seat}", "cannot be tested in one run"),
        ("--seats 8 -d {quantity}", "--seats must be at least 9"),
        ("--seats 10 -d {quantity} --twice 3", "--seats must be at least 11"),
    ];
    for_each_concurrent(cases, async |(flags, message)| {
        let (status, output) = loadtest(&format!("race {}/buy/1/1 {flags}", shop.origin), "/".as_ref()).await;
        assert_eq!(status, Some(exit::ERROR), "{output}");
        assert!(has_phrase(&output, message), "{output}");
    })
    .await;
    assert!(shop.records.lock().unwrap().rounds[0].is_empty());
}
