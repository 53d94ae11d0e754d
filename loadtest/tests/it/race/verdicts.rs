//! Runs `loadtest race` against generated mock shops, and checks the claims in its verdict against the
//! shop's records.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tokio::process::Command;

use super::observations::{RATE_LIMIT, REFUSED_TOO_EARLY};
use super::shop::{CORRECT, Ids, Keys, Refusal, Rows, Shop, ShopSpec, Stock, Trouble};
use crate::{command, exit, for_each_concurrent, has_phrase, run};

/// What `loadtest race` can base its verdict on.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Evidence {
    /// Only the responses to its purchases.
    Responses,
    /// Also the shop's own ticket count, through `--count`.
    Count,
}

/// Returns a random shop, which may or may not have defects.
pub(super) fn generate_spec(seed: u64) -> ShopSpec {
    use Ids::*;
    let rng = &mut SmallRng::seed_from_u64(seed);
    let stocks = [Stock::Correct, Stock::Correct, Stock::Race, Stock::SmallRace, Stock::LosesUpdates];
    let keys = [
        Keys::Replays,
        Keys::ReplaysWith200,
        Keys::ChecksStockFirst,
        Keys::RefusesRepeats,
        Keys::Race,
        Keys::Ignores,
    ];
    let ids = [
        Plain,
        BesideProduct,
        Huge,
        List,
        UnusualName,
        Location,
        Text,
        Page,
        OnlyTheBuyer,
        Nothing,
        SeatsLeft,
        GraphQl,
        Letters,
    ];
    let mut refusals = [200, 400, 403, 409, 410, 422, 429, 500].map(Refusal::Status).to_vec();
    refusals.extend([
        Refusal::Page,
        Refusal::Redirect,
        Refusal::OkInOtherWords,
        Refusal::GraphQl,
        Refusal::Sentence,
    ]);
    let troubles = [
        Trouble::Optimistic,
        Trouble::LimitsRate,
        Trouble::LosesResponses,
        Trouble::Crashes,
        Trouble::HidesOversell,
        Trouble::Queues,
    ];

    ShopSpec {
        seats: *[1, 2, 3, 5, 7].choose(rng).unwrap(),
        extra_buyers: CORRECT.extra_buyers,
        has_named_seats: rng.random_bool(0.25),
        stock: *stocks.choose(rng).unwrap(),
        keys: *keys.choose(rng).unwrap(),
        ids: *ids.choose(rng).unwrap(),
        noise: *[None, Some("RequestId"), Some("span_id"), Some("ray")].choose(rng).unwrap(),
        refusal: *refusals.choose(rng).unwrap(),
        trouble: if rng.random_bool(0.4) { *troubles.choose(rng).unwrap() } else { Trouble::None },
        has_details: false,
        rows: Rows::Tickets,
        sale_status: *[200, 201].choose(rng).unwrap(),
        word_seed: seed,
    }
}

/// Builds the `loadtest race` command with the flags that this shop needs.
fn command_for(shop: &Shop, spec: ShopSpec, evidence: Evidence) -> Command {
    let mut command = command(&format!("race {}", shop.flags()), "/".as_ref());
    if evidence == Evidence::Count {
        command.args(["--count", &format!("{}/count", shop.origin), "--count-wait=0"]);
        if spec.trouble == Trouble::Queues && spec.sale_status != 202 {
            command.arg("--queued");
        }
    }
    if matches!(spec.refusal, Refusal::Status(429 | 500)) {
        // Without this flag, `race` retries these statuses for seconds, and treats 500 as an unknown outcome.
        command.args(["--refused-text", &spec.refusal_text()]);
    }
    command
}

/// Runs `loadtest race`, checks its exit status and output against the shop's records, and returns both.
pub(super) async fn race(spec: ShopSpec, evidence: Evidence) -> (i32, String) {
    let shop = Shop::start(spec).await;
    let (status, output) = run(&mut command_for(&shop, spec, evidence)).await;

    assert_advice_and_layout(spec, evidence, &output);
    if spec.trouble == Trouble::Queues && evidence == Evidence::Responses {
        // From its responses alone, this shop seems to oversell, so only a false pass counts as an error.
        assert!(!shop.is_oversold() || !output.contains("No oversell"), "{spec:?}\n{output}");
    } else {
        assert_claims_are_true(&shop, spec, status, &output);
    }
    (status.unwrap(), output)
}

/// Checks that the output has the right advice, and fits on a screen of 80 × 24 characters.
fn assert_advice_and_layout(spec: ShopSpec, evidence: Evidence, output: &str) {
    let suggests_count = output.contains("counted responses") && output.contains("--count-command");
    let needs_count = evidence == Evidence::Responses && !output.contains("No purchase succeeded");
    assert_eq!(suggests_count, needs_count, "{spec:?}\n{output}");

    // The verdict's paragraph begins with the worst finding, and each failure links to its fix.
    let worst =
        ["Oversold: ", "Not idempotent: ", "Ticket denied: "].into_iter().find(|it| output.contains(it));
    assert!(worst.is_none_or(|finding| output.contains(&format!("\n\n{finding}"))), "{output}");
    let links_to_fix = output.contains("\nHow to fix it: docs/strategies.md#you-may-need-no-lock\n");
    assert_eq!(worst.is_some(), links_to_fix, "{output}");
    assert!(!output.contains("To skip") || output.ends_with("add --twice 0.\n"), "{output}");
    assert!(output.lines().count() < 24, "{output}");
    assert!(output.lines().all(|line| line.chars().count() <= 80), "{output}");
}

/// Checks what the output and the exit status claim. They may omit a fact, but must not state a false one.
fn assert_claims_are_true(shop: &Shop, spec: ShopSpec, status: Option<i32>, output: &str) {
    let is_oversold = shop.is_oversold();
    let has_second_ticket = shop.second_tickets() > 0;
    let context = format!("{spec:?} sold {}\n{output}", shop.sold());

    let assert_says_only_if = |claim: &str, is_true: bool| {
        assert!(is_true || !output.contains(claim), "false claim {claim:?}: {context}");
    };
    assert_says_only_if("\nOversold: ", is_oversold);
    assert_says_only_if("\nNo oversell: ", !is_oversold);
    assert_says_only_if("purchase gets a second ticket", has_second_ticket);
    assert_says_only_if("purchase counts once", !has_second_ticket);
    assert_says_only_if("Ticket denied: ", shop.has_denied_ticket());
    assert_says_only_if("No purchase succeeded", !shop.has_confirmed());

    if output.contains("shop sold") && !has_inexact_count(output) {
        assert!(output.contains(&format!("shop sold {} ", shop.sold())), "wrong count: {context}");
    }
    if has_phrase(output, REFUSED_TOO_EARLY) {
        assert_eq!(spec.trouble, Trouble::Optimistic, "{context}");
    }
    if has_phrase(output, RATE_LIMIT) {
        let may_look_throttled = matches!(spec.trouble, Trouble::LimitsRate | Trouble::LosesResponses)
            || spec.refusal == Refusal::Status(429);
        assert!(may_look_throttled, "false rate limit warning: {context}");
    }

    let has_violation = is_oversold || has_second_ticket;
    match status {
        Some(exit::OK) => {
            assert!(!has_violation, "false pass: {context}");
            assert_ne!(spec.trouble, Trouble::LimitsRate, "pass behind a rate limit: {context}");
            // A shop that checks a named seat first rejects every repeat, which is allowed.
            // A queued order is not yet a ticket, so "sold out" may be true. The output must name that gap.
            let is_untested =
                spec.trouble == Trouble::Queues && has_phrase(output, "(no repeat showed its ticket)");
            let may_deny = spec.has_named_seats || is_untested;
            assert!(!shop.has_denied_ticket() || may_deny, "denied ticket: {context}");
            assert!(shop.has_confirmed(), "pass without a sale: {context}");
        }
        Some(exit::VIOLATION) => {
            assert!(has_violation || shop.has_denied_ticket(), "false violation: {context}")
        }
        _ => assert_eq!(status, Some(exit::UNKNOWN), "no verdict: {context}"),
    }
}

/// Whether the output says "sold at least" or "sold at most".
fn has_inexact_count(output: &str) -> bool {
    output.contains("sold at ")
}

fn seeds() -> std::ops::Range<u64> {
    seeds_or(if testkit::is_thorough() { "0..80" } else { "0..12" })
}

/// Returns the `default` range of seeds, unless a variable such as `RACE_SEEDS=100..500` selects other shops.
pub(super) fn seeds_or(default: &str) -> std::ops::Range<u64> {
    let seeds = std::env::var("RACE_SEEDS").unwrap_or(default.to_owned());
    let (first, end) = seeds.split_once("..").unwrap();
    first.parse().unwrap()..end.parse().unwrap()
}

#[tokio::test]
#[ignore = "slow"]
async fn a_generated_shop_gets_a_true_verdict() {
    for_each_concurrent(seeds(), async |seed| {
        let mut spec = generate_spec(seed);
        let (_, output) = race(spec, Evidence::Count).await;
        let unknowns =
            output.matches("Unknown").count() - output.matches("Overselling was not tested").count();
        let is_clear = unknowns == 0 && !has_inexact_count(&output);
        // With a count, the verdict must be clear, unless no response was recognizable as a sale.
        let lacks_a_sale = output.contains("No purchase succeeded")
            || (matches!(spec.trouble, Trouble::Crashes | Trouble::LosesResponses)
                && has_phrase(&output, "but 0 sales"));

        assert!(
            is_clear || lacks_a_sale || spec.trouble == Trouble::LimitsRate,
            "seed {seed}: {spec:?}\n{output}"
        );

        // Avoid an undetectable oversell, where the extra ticket belongs to a duplicate whose response was
        // lost.
        let loses_duplicates = spec.trouble == Trouble::LosesResponses && spec.keys == Keys::Race;
        if loses_duplicates && spec.stock != Stock::Correct {
            spec.stock = Stock::Race;
        }
        // A limitation documented in docs/your-service.md: a request id looks like a ticket id if only sales
        // have it.
        let refuses_without_json =
            matches!(spec.refusal, Refusal::Page | Refusal::Redirect | Refusal::Sentence);
        if refuses_without_json && spec.keys == Keys::ChecksStockFirst {
            spec.noise = None;
        }

        let (status, output) = race(spec, Evidence::Responses).await;
        let responds_to_all = matches!(spec.trouble, Trouble::None | Trouble::Optimistic);
        let has_ids = !matches!(spec.ids, Ids::OnlyTheBuyer | Ids::Nothing | Ids::SeatsLeft);
        let may_be_unknown = !responds_to_all || (!has_ids && spec.seats > 1);

        assert!(status != exit::UNKNOWN || may_be_unknown, "seed {seed}: {spec:?}\n{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_generated_shop_passes_only_if_buyers_competed_and_its_count_agrees() {
    let kinds = [
        (Rows::OnePerSeat, Trouble::None),
        (Rows::OnePerSeat, Trouble::FailsAfterSale),
        (Rows::OnePerSeat, Trouble::FailsAfterSaleInRush),
        (Rows::WithWaitingList, Trouble::None),
        (Rows::Tickets, Trouble::StopsBots(403)),
        (Rows::Tickets, Trouble::Queues),
    ];

    for_each_concurrent(seeds().zip(kinds.into_iter().cycle()), async |(seed, (rows, trouble))| {
        let mut spec = ShopSpec { rows, trouble, ..generate_spec(seed) };
        if trouble == Trouble::Queues {
            spec.sale_status = 202;
            spec.ids = Ids::Plain;
        }
        // `race` checks the verdict against the shop's records, so a faulty shop cannot pass.
        let (status, output) = race(spec, Evidence::Count).await;
        let has_right_keys = !matches!(spec.keys, Keys::Race | Keys::Ignores | Keys::ChecksStockFirst);
        let is_correct = spec.stock == Stock::Correct && has_right_keys;
        let is_expected = match (rows, trouble) {
            (Rows::WithWaitingList, _) => status != exit::OK && output.contains("disagree"),
            (_, Trouble::FailsAfterSale | Trouble::StopsBots(_)) => status != exit::OK,
            (_, Trouble::FailsAfterSaleInRush) if spec.seats == 1 => status != exit::OK,
            _ => status == exit::OK || !is_correct,
        };

        assert!(is_expected, "seed {seed}: {spec:?}\n{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn several_rounds_are_at_least_as_conclusive_as_one_run() {
    for_each_concurrent(seeds_or(if testkit::is_thorough() { "0..24" } else { "0..2" }), async |seed| {
        let mut spec = ShopSpec { has_details: true, ..generate_spec(seed) };
        // After a second ticket, the mock miscounts the final burst's buyers, so it could not force its race.
        if matches!(spec.keys, Keys::Race | Keys::Ignores) {
            spec.keys = Keys::Replays;
        }
        match seed % 4 {
            0 => spec.stock = Stock::Correct,
            1 => spec.stock = Stock::OneTooMany,
            _ => {}
        }
        let has_count = seed % 3 == 0 || spec.trouble == Trouble::Queues;
        let evidence = if has_count { Evidence::Count } else { Evidence::Responses };

        let shop = Shop::start(spec).await;
        let mut command = command_for(&shop, spec, evidence);
        let (single_status, single_output) = run(&mut command).await;
        let (status, rounds_output) =
            run(command.args(["--rounds=2", &format!("--reset={}/reset", shop.origin)])).await;

        let context = format!("seed {seed}: {spec:?}\n{single_output}\n{rounds_output}");
        if single_output.contains("\nOversold: ") {
            assert!(rounds_output.contains("\nOversold: "), "{context}");
        } else if rounds_output.contains("\nOversold: ") {
            assert!(shop.is_oversold(), "{context}");
        } else if spec.seats == 1 && spec.trouble == Trouble::Optimistic {
            // The shop rejects the whole final burst before its first sale, which looks like a late reset.
            assert!(status == single_status || has_phrase(&rounds_output, "use more seats"), "{context}");
        } else if spec.stock == Stock::Correct {
            assert_eq!(status, single_status, "{context}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_generated_safe_shop_passes_although_its_responses_repeat_a_row_a_price_and_a_quantity() {
    for_each_concurrent(seeds_or(if testkit::is_thorough() { "0..24" } else { "0..2" }), async |seed| {
        let safe = ShopSpec { stock: Stock::Correct, keys: Keys::Replays, ..generate_spec(seed) };
        let has_count = seed % 2 == 0 || safe.trouble == Trouble::Queues;
        let evidence = if has_count { Evidence::Count } else { Evidence::Responses };
        let (status, output) = race(ShopSpec { has_details: true, ..safe }, evidence).await;
        // Some shops lose so many responses that they cannot pass in any case.
        if status != exit::OK {
            let (status_without_details, _) = race(safe, evidence).await;
            assert_ne!(status_without_details, exit::OK, "seed {seed}: {safe:?}\n{output}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn typical_shops_get_the_expected_status_and_message() {
    let without_keys = ShopSpec { keys: Keys::Ignores, ..CORRECT };
    let racy = ShopSpec { stock: Stock::Race, seats: 1, ..without_keys };
    let second_ticket = "gets a second ticket.\nHow to fix it: docs/strategies.md#you-may-need-no-lock\n\
                         No oversell: your shop sold 5";
    // (shop, exit status, message)
    let cases = [
        (racy, exit::VIOLATION, "Oversold: your shop sold 4 tickets for 1 seat.\n"),
        (ShopSpec { ids: Ids::Nothing, ..without_keys }, exit::VIOLATION, second_ticket),
        (ShopSpec { ids: Ids::BesideProduct, ..without_keys }, exit::VIOLATION, second_ticket),
        (ShopSpec { keys: Keys::Race, ids: Ids::Huge, ..CORRECT }, exit::VIOLATION, "add --twice 0"),
        (
            ShopSpec { stock: Stock::OneTooMany, seats: 3, ..without_keys },
            exit::VIOLATION,
            "4 tickets for 3 seats",
        ),
        (
            ShopSpec { stock: Stock::Race, has_named_seats: true, ..CORRECT },
            exit::VIOLATION,
            "Seat 1 was sold 6 times",
        ),
        (ShopSpec { noise: Some("ray"), ids: Ids::OnlyTheBuyer, ..CORRECT }, exit::UNKNOWN, "No id shows"),
        (ShopSpec { refusal: Refusal::OkInOtherWords, ..CORRECT }, exit::OK, "counts once"),
        (ShopSpec { trouble: Trouble::Optimistic, ..CORRECT }, exit::OK, "counts once"),
        (ShopSpec { trouble: Trouble::LimitsRate, ..CORRECT }, exit::UNKNOWN, "final burst got 429"),
        (ShopSpec { trouble: Trouble::LosesResponses, ..CORRECT }, exit::OK, "counts once"),
        (
            ShopSpec { trouble: Trouble::LosesResponses, seats: 1, ..CORRECT },
            exit::UNKNOWN,
            "an unknown outcome",
        ),
        (ShopSpec { trouble: Trouble::Crashes, ..racy }, exit::UNKNOWN, "4 purchases had an unknown outcome"),
        (
            ShopSpec { trouble: Trouble::HidesOversell, ..racy },
            exit::UNKNOWN,
            "3 purchases had an unknown outcome",
        ),
        (ShopSpec { refusal: Refusal::OkInOtherWords, seats: 1, ..CORRECT }, exit::OK, "No oversell"),
        (
            ShopSpec {
                ids: Ids::SeatsLeft,
                stock: Stock::LosesUpdates,
                keys: Keys::Race,
                seats: 4,
                ..CORRECT
            },
            exit::UNKNOWN,
            "No id shows",
        ),
        (
            ShopSpec { ids: Ids::GraphQl, refusal: Refusal::GraphQl, sale_status: 200, ..racy },
            exit::VIOLATION,
            "4 tickets",
        ),
        (
            ShopSpec {
                keys: Keys::ReplaysWith200,
                refusal: Refusal::GraphQl,
                trouble: Trouble::Optimistic,
                seats: 3,
                ..CORRECT
            },
            exit::OK,
            "No oversell",
        ),
        (ShopSpec { stock: Stock::OneTooFew, ..CORRECT }, exit::UNKNOWN, "only 4 tickets for 5 seats"),
        (
            ShopSpec { stock: Stock::Empty, refusal: Refusal::Page, ..CORRECT },
            exit::UNKNOWN,
            // The page's title is "No \x1b[2Jentry". The ESC must be removed, or it would clear the screen.
            "  refusal        403 No [2Jentry\n",
        ),
    ];

    for_each_concurrent(cases, async |(spec, expected_status, message)| {
        let (status, output) = race(spec, Evidence::Responses).await;
        assert_eq!(status, expected_status, "{spec:?}\n{output}");
        assert!(output.contains(message), "{spec:?}\n{output}");
        assert!(!output.contains("if a refusal"), "an error may hide a ticket: {spec:?}\n{output}");
    })
    .await;
}
