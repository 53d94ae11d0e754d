//! Checks every claim in a verdict against the mock shop's records.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tokio::process::Command;

use super::observations::{RATE_LIMIT, REFUSED_TOO_EARLY};
use super::shop::{CORRECT, Ids, Keys, Refusal, Rows, Shop, ShopSpec, Stock, Trouble};
use crate::{command, for_each_at_once, run, says};

pub(super) fn generate(seed: u64) -> ShopSpec {
    use Ids::*;
    let random = &mut SmallRng::seed_from_u64(seed);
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
        Trouble::LosesAnswers,
        Trouble::Crashes,
        Trouble::HidesOversell,
        Trouble::Queues,
    ];
    ShopSpec {
        seats: *[1, 2, 3, 5, 7].choose(random).unwrap(),
        extra_buyers: CORRECT.extra_buyers,
        has_named_seats: random.random_bool(0.25),
        stock: *stocks.choose(random).unwrap(),
        keys: *keys.choose(random).unwrap(),
        ids: *ids.choose(random).unwrap(),
        noise: *[None, Some("RequestId"), Some("span_id"), Some("ray")].choose(random).unwrap(),
        refusal: *refusals.choose(random).unwrap(),
        trouble: if random.random_bool(0.4) { *troubles.choose(random).unwrap() } else { Trouble::None },
        has_details: false,
        rows: Rows::Tickets,
        sale_status: *[200, 201].choose(random).unwrap(),
        language: seed,
    }
}

fn command_for(shop: &Shop, spec: ShopSpec, has_count: bool) -> Command {
    let mut command = command(&format!("race {}", shop.flags()), "/".as_ref());
    if has_count {
        command.args(["--count", &format!("{}/count", shop.origin), "--count-wait=0"]);
        command.args((spec.trouble == Trouble::Queues && spec.sale_status != 202).then_some("--queued"));
    }
    if matches!(spec.refusal, Refusal::Status(429 | 500)) {
        // Without the text, these are retried for seconds, and a 500 may hide a ticket.
        command.args(["--refused-text", &spec.words_of_refusal()]);
    }
    command
}

/// Runs `loadtest race`, checks its exit status and output against the shop's records, and returns both.
pub(super) async fn race(spec: ShopSpec, has_count: bool) -> (i32, String) {
    let shop = Shop::start(spec).await;
    let (status, text) = run(&mut command_for(&shop, spec, has_count)).await;
    let suggests_count = text.contains("counted responses") && text.contains("--count-command");
    assert_eq!(suggests_count, !has_count && !text.contains("No purchase succeeded"), "{spec:?}\n{text}");
    let has_advice = text.ends_with("docs/strategies.md#you-may-need-no-lock\n");
    assert_eq!(text.contains("\nOversold: "), has_advice, "{text}");
    assert!(text.lines().count() < 24, "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    let (is_oversold, has_second_ticket) = (shop.is_oversold(), shop.second_tickets() > 0);
    if spec.trouble == Trouble::Queues && !has_count {
        // From its responses alone, this shop looks like one that oversells.
        assert!(!is_oversold || !text.contains("No oversell"), "{spec:?}\n{text}");
        return (status.unwrap(), text);
    }
    let may_look_throttled = matches!(spec.trouble, Trouble::LimitsRate | Trouble::LosesAnswers)
        || spec.refusal == Refusal::Status(429);
    let claims = [
        (text.contains("\nOversold: "), is_oversold),
        (text.contains("\nNo oversell: "), !is_oversold),
        (text.contains("purchase gets a second ticket"), has_second_ticket),
        (text.contains("purchase counts once"), !has_second_ticket),
        (
            text.contains("shop sold") && !text.contains("sold at "),
            text.contains(&format!("shop sold {} ", shop.sold())),
        ),
        (text.contains("No purchase succeeded"), !shop.has_confirmed()),
        (status == Some(0), !is_oversold && !has_second_ticket && shop.has_confirmed()),
        (status == Some(1), is_oversold || has_second_ticket),
        (says(&text, REFUSED_TOO_EARLY), spec.trouble == Trouble::Optimistic),
        (says(&text, RATE_LIMIT), may_look_throttled),
    ];
    let is_true = claims.iter().all(|&(is_claimed, is_true)| is_true || !is_claimed);
    assert!(is_true, "{spec:?} sold {}: {claims:?}\n{text}", shop.sold());
    assert!(matches!(status, Some(0..=2)), "{spec:?} sold {}: {claims:?}\n{text}", shop.sold());
    (status.unwrap(), text)
}

/// `RACE_SEEDS=100..500` tries other shops.
fn seeds() -> std::ops::Range<u64> {
    seeds_or(if thorough::enabled!() { "0..80" } else { "0..12" })
}

pub(super) fn seeds_or(usual: &str) -> std::ops::Range<u64> {
    let seeds = std::env::var("RACE_SEEDS").unwrap_or(usual.to_owned());
    let (first, end) = seeds.split_once("..").unwrap();
    first.parse().unwrap()..end.parse().unwrap()
}

#[thorough::only]
#[tokio::test]
async fn a_generated_shop_gets_a_true_verdict() {
    for_each_at_once(seeds(), async |seed| {
        let mut spec = generate(seed);
        let (_, text) = race(spec, true).await;
        let is_clear = !text.contains("Unknown") && !text.contains("sold at ");
        // A count must be confirmed by responses. The only response that distinguishes a sale from a
        // rejection may be lost.
        let lacks_a_sale = text.contains("No purchase succeeded")
            || (matches!(spec.trouble, Trouble::Crashes | Trouble::LosesAnswers)
                && says(&text, "but 0 sales"));
        assert!(is_clear || lacks_a_sale, "seed {seed}: {spec:?}\n{text}");

        // Avoid an undetectable oversell, where the extra ticket belongs to a duplicate whose response was
        // lost.
        let loses_copies = spec.trouble == Trouble::LosesAnswers && spec.keys == Keys::Race;
        if loses_copies && spec.stock != Stock::Correct {
            spec.stock = Stock::Race;
        }
        // A limitation documented in docs/your-service.md: a request id looks like a ticket id if only sales
        // have it.
        let refuses_without_json =
            matches!(spec.refusal, Refusal::Page | Refusal::Redirect | Refusal::Sentence);
        if refuses_without_json && spec.keys == Keys::ChecksStockFirst {
            spec.noise = None;
        }
        let (status, text) = race(spec, false).await;
        let answers_all = matches!(spec.trouble, Trouble::None | Trouble::Optimistic | Trouble::LimitsRate);
        let has_ids = !matches!(spec.ids, Ids::OnlyTheBuyer | Ids::Nothing | Ids::SeatsLeft);
        assert!(status != 2 || !answers_all || (!has_ids && spec.seats > 1), "seed {seed}: {spec:?}\n{text}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_generated_shop_passes_only_if_buyers_competed_and_its_count_agrees() {
    let kinds = [
        (Rows::OnePerSeat, Trouble::None),
        (Rows::OnePerSeat, Trouble::FailsAfterSale),
        (Rows::OnePerSeat, Trouble::FailsAfterSaleInRush),
        (Rows::WithWaitingList, Trouble::None),
        (Rows::Tickets, Trouble::StopsBots(403)),
        (Rows::Tickets, Trouble::Queues),
    ];
    for_each_at_once(seeds().zip(kinds.into_iter().cycle()), async |(seed, (rows, trouble))| {
        let mut spec = ShopSpec { rows, trouble, ..generate(seed) };
        if trouble == Trouble::Queues {
            (spec.sale_status, spec.ids) = (202, Ids::Plain);
        }
        // `race` verifies every claim in the output, so a faulty shop cannot pass.
        let (status, text) = race(spec, true).await;
        let is_right = spec.stock == Stock::Correct && !matches!(spec.keys, Keys::Race | Keys::Ignores);
        let is_expected = match (rows, trouble) {
            (Rows::WithWaitingList, _) => status != 0 && text.contains("disagree"),
            (_, Trouble::FailsAfterSale | Trouble::StopsBots(_)) => status != 0,
            (_, Trouble::FailsAfterSaleInRush) if spec.seats == 1 => status != 0,
            _ => status == 0 || !is_right,
        };
        assert!(is_expected, "seed {seed}: {spec:?}\n{text}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn several_rounds_are_at_least_as_conclusive_as_one_run() {
    for_each_at_once(seeds_or(if thorough::enabled!() { "0..24" } else { "0..2" }), async |seed| {
        let mut spec = ShopSpec { has_details: true, ..generate(seed) };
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
        let shop = Shop::start(spec).await;
        let mut command = command_for(&shop, spec, has_count);
        let (status_of_one, one) = run(&mut command).await;
        let (status, rounds) =
            run(command.args(["--rounds=2", &format!("--reset={}/reset", shop.origin)])).await;

        let all = format!("seed {seed}: {spec:?}\n{one}\n{rounds}");
        if one.contains("\nOversold: ") {
            assert!(rounds.contains("\nOversold: "), "{all}");
        } else if rounds.contains("\nOversold: ") {
            assert!(shop.is_oversold(), "{all}");
        } else if spec.seats == 1 && spec.trouble == Trouble::Optimistic {
            // The shop rejects the whole final burst before its first sale, which looks like a late reset.
            assert!(status == status_of_one || says(&rounds, "use more seats"), "{all}");
        } else if spec.stock == Stock::Correct {
            assert_eq!(status, status_of_one, "{all}");
        }
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_generated_safe_shop_passes_although_its_answers_repeat_a_row_a_price_and_a_quantity() {
    for_each_at_once(seeds_or(if thorough::enabled!() { "0..24" } else { "0..2" }), async |seed| {
        let safe = ShopSpec { stock: Stock::Correct, keys: Keys::Replays, ..generate(seed) };
        let has_count = seed % 2 == 0 || safe.trouble == Trouble::Queues;
        let (status, text) = race(ShopSpec { has_details: true, ..safe }, has_count).await;
        // Some shops lose so many responses that they cannot pass in any case.
        assert!(status == 0 || race(safe, has_count).await.0 != 0, "seed {seed}: {safe:?}\n{text}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn typical_shops_get_the_expected_status_and_message() {
    let without_keys = ShopSpec { keys: Keys::Ignores, ..CORRECT };
    let racy = ShopSpec { stock: Stock::Race, seats: 1, ..without_keys };
    let second =
        "No oversell: your shop sold 5 tickets for 5 seats.\nA repeated purchase gets a second ticket";
    let cases = [
        (racy, 1, "Oversold: your shop sold 4 tickets for 1 seat.\n"),
        (ShopSpec { ids: Ids::Nothing, ..without_keys }, 1, second),
        (ShopSpec { ids: Ids::BesideProduct, ..without_keys }, 1, second),
        (ShopSpec { keys: Keys::Race, ids: Ids::Huge, ..CORRECT }, 1, "add --twice 0"),
        (ShopSpec { stock: Stock::OneTooMany, seats: 3, ..without_keys }, 1, "4 tickets for 3 seats"),
        (ShopSpec { stock: Stock::Race, has_named_seats: true, ..CORRECT }, 1, "Seat 1 was sold 6 times"),
        (ShopSpec { noise: Some("ray"), ids: Ids::OnlyTheBuyer, ..CORRECT }, 2, "No id shows"),
        (ShopSpec { refusal: Refusal::OkInOtherWords, ..CORRECT }, 0, "counts once"),
        (ShopSpec { trouble: Trouble::Optimistic, ..CORRECT }, 0, "counts once"),
        (ShopSpec { trouble: Trouble::LimitsRate, ..CORRECT }, 0, "counts once"),
        (ShopSpec { trouble: Trouble::LosesAnswers, ..CORRECT }, 0, "counts once"),
        (ShopSpec { trouble: Trouble::LosesAnswers, seats: 1, ..CORRECT }, 2, "an unknown outcome"),
        (ShopSpec { trouble: Trouble::Crashes, ..racy }, 2, "4 purchases had an unknown outcome"),
        (ShopSpec { trouble: Trouble::HidesOversell, ..racy }, 2, "3 purchases had an unknown outcome"),
        (ShopSpec { refusal: Refusal::OkInOtherWords, seats: 1, ..CORRECT }, 0, "No oversell"),
        (
            ShopSpec {
                ids: Ids::SeatsLeft,
                stock: Stock::LosesUpdates,
                keys: Keys::Race,
                seats: 4,
                ..CORRECT
            },
            2,
            "No id shows",
        ),
        (ShopSpec { ids: Ids::GraphQl, refusal: Refusal::GraphQl, sale_status: 200, ..racy }, 1, "4 tickets"),
        (
            ShopSpec {
                keys: Keys::ReplaysWith200,
                refusal: Refusal::GraphQl,
                trouble: Trouble::Optimistic,
                seats: 3,
                ..CORRECT
            },
            0,
            "No oversell",
        ),
        (ShopSpec { stock: Stock::OneTooFew, ..CORRECT }, 2, "only 4 tickets for 5 seats"),
        (
            ShopSpec { stock: Stock::Empty, refusal: Refusal::Page, ..CORRECT },
            2,
            "  refusal         403 No [2Jentry\n",
        ),
    ];
    for_each_at_once(cases, async |(spec, status, words)| {
        let (exit, text) = race(spec, false).await;
        assert_eq!(exit, status, "{spec:?}\n{text}");
        assert!(text.contains(words), "{spec:?}\n{text}");
        assert!(!text.contains("if a refusal"), "an error may hide a ticket: {spec:?}\n{text}");
    })
    .await;
}
