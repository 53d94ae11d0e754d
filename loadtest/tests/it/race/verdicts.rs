//! Each sentence of a verdict is compared with the records of the shop.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tokio::process::Command;

use super::observations::{RATE_LIMIT, REFUSED_TOO_EARLY};
use super::shop::{CORRECT, Ids, Keys, Refusal, Rows, Shop, Stock, Traits, Trouble};
use crate::{command, for_each_at_once, run, says};

pub(super) fn generate(seed: u64) -> Traits {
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
    Traits {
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

fn command_for(shop: &Shop, traits: Traits, has_count: bool) -> Command {
    let mut command = command(&format!("race {}", shop.flags()), "/".as_ref());
    if has_count {
        command.args(["--count", &format!("{}/count", shop.origin), "--count-wait=0"]);
        command.args((traits.trouble == Trouble::Queues && traits.sale_status != 202).then_some("--queued"));
    }
    if matches!(traits.refusal, Refusal::Status(429 | 500)) {
        // Without the text, these are retried for seconds, and a 500 may hide a ticket.
        command.args(["--refused-text", &traits.words_of_refusal()]);
    }
    command
}

/// Returns the exit status and the output, after it has checked that both are true.
pub(super) async fn race(traits: Traits, has_count: bool) -> (i32, String) {
    let shop = Shop::start(traits).await;
    let (status, text) = run(&mut command_for(&shop, traits, has_count)).await;
    let suggests_count = text.contains("counted responses") && text.contains("--count-command");
    assert_eq!(suggests_count, !has_count && !text.contains("No purchase succeeded"), "{traits:?}\n{text}");
    let has_advice = text.ends_with("docs/strategies.md#you-may-need-no-lock\n");
    assert_eq!(text.contains("\nOversold: "), has_advice, "{text}");
    assert!(text.lines().count() < 24 && text.lines().all(|line| line.chars().count() <= 80), "{text}");
    let (is_oversold, has_second_ticket) = (shop.is_oversold(), shop.second_tickets() > 0);
    if traits.trouble == Trouble::Queues && !has_count {
        // Its answers are those of a shop that oversells.
        assert!(!is_oversold || !text.contains("No oversell"), "{traits:?}\n{text}");
        return (status.unwrap(), text);
    }
    let may_look_throttled = matches!(traits.trouble, Trouble::LimitsRate | Trouble::LosesAnswers)
        || traits.refusal == Refusal::Status(429);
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
        (says(&text, REFUSED_TOO_EARLY), traits.trouble == Trouble::Optimistic),
        (says(&text, RATE_LIMIT), may_look_throttled),
    ];
    let is_true = claims.iter().all(|&(is_claimed, is_true)| is_true || !is_claimed);
    assert!(is_true && matches!(status, Some(0..=2)), "{traits:?} sold {}: {claims:?}\n{text}", shop.sold());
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
        let mut traits = generate(seed);
        let (_, text) = race(traits, true).await;
        let is_clear = !text.contains("Unknown") && !text.contains("sold at ");
        // A count needs answers to agree with. A lost answer can be the only one that tells a sale from a
        // refusal.
        let lacks_a_sale = text.contains("No purchase succeeded")
            || (matches!(traits.trouble, Trouble::Crashes | Trouble::LosesAnswers)
                && says(&text, "but 0 sales"));
        assert!(is_clear || lacks_a_sale, "seed {seed}: {traits:?}\n{text}");

        // No answer shows these oversells: the extra ticket is that of a lost copy of a double click.
        let loses_copies = traits.trouble == Trouble::LosesAnswers && traits.keys == Keys::Race;
        if loses_copies && traits.stock != Stock::Correct {
            traits.stock = Stock::Race;
        }
        // A limit that docs/your-service.md states: the id of a request looks like that of a ticket if only
        // sales have it.
        let refuses_without_json =
            matches!(traits.refusal, Refusal::Page | Refusal::Redirect | Refusal::Sentence);
        if refuses_without_json && traits.keys == Keys::ChecksStockFirst {
            traits.noise = None;
        }
        let (status, text) = race(traits, false).await;
        let answers_all = matches!(traits.trouble, Trouble::None | Trouble::Optimistic | Trouble::LimitsRate);
        let has_ids = !matches!(traits.ids, Ids::OnlyTheBuyer | Ids::Nothing | Ids::SeatsLeft);
        assert!(
            status != 2 || !answers_all || (!has_ids && traits.seats > 1),
            "seed {seed}: {traits:?}\n{text}"
        );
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
        let mut traits = Traits { rows, trouble, ..generate(seed) };
        if trouble == Trouble::Queues {
            (traits.sale_status, traits.ids) = (202, Ids::Plain);
        }
        // This checks that each sentence is true, so a wrong shop cannot pass.
        let (status, text) = race(traits, true).await;
        let is_right = traits.stock == Stock::Correct && !matches!(traits.keys, Keys::Race | Keys::Ignores);
        let is_expected = match (rows, trouble) {
            (Rows::WithWaitingList, _) => status != 0 && text.contains("disagree"),
            (_, Trouble::FailsAfterSale | Trouble::StopsBots(_)) => status != 0,
            (_, Trouble::FailsAfterSaleInRush) if traits.seats == 1 => status != 0,
            _ => status == 0 || !is_right,
        };
        assert!(is_expected, "seed {seed}: {traits:?}\n{text}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn rounds_say_no_less_about_a_generated_shop_than_one_run() {
    for_each_at_once(seeds_or(if thorough::enabled!() { "0..24" } else { "0..2" }), async |seed| {
        let mut traits = Traits { has_details: true, ..generate(seed) };
        // After a second ticket, the shop miscounts the buyers of the rush, so its race would need luck.
        if matches!(traits.keys, Keys::Race | Keys::Ignores) {
            traits.keys = Keys::Replays;
        }
        match seed % 4 {
            0 => traits.stock = Stock::Correct,
            1 => traits.stock = Stock::OneTooMany,
            _ => {}
        }
        let has_count = seed % 3 == 0 || traits.trouble == Trouble::Queues;
        let shop = Shop::start(traits).await;
        let mut command = command_for(&shop, traits, has_count);
        let (status_of_one, one) = run(&mut command).await;
        let (status, rounds) =
            run(command.args(["--rounds=2", &format!("--reset={}/reset", shop.origin)])).await;

        let all = format!("seed {seed}: {traits:?}\n{one}\n{rounds}");
        if one.contains("\nOversold: ") {
            assert!(rounds.contains("\nOversold: "), "{all}");
        } else if rounds.contains("\nOversold: ") {
            assert!(shop.is_oversold(), "{all}");
        } else if traits.seats == 1 && traits.trouble == Trouble::Optimistic {
            // It refuses all buyers of the rush before its first sale, as it would after a late reset.
            assert!(status == status_of_one || says(&rounds, "use more seats"), "{all}");
        } else if traits.stock == Stock::Correct {
            assert_eq!(status, status_of_one, "{all}");
        }
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_generated_safe_shop_passes_although_its_answers_repeat_a_row_a_price_and_a_quantity() {
    for_each_at_once(seeds_or(if thorough::enabled!() { "0..24" } else { "0..2" }), async |seed| {
        let safe = Traits { stock: Stock::Correct, keys: Keys::Replays, ..generate(seed) };
        let has_count = seed % 2 == 0 || safe.trouble == Trouble::Queues;
        let (status, text) = race(Traits { has_details: true, ..safe }, has_count).await;
        // Some shops lose so many answers that they cannot pass in any case.
        assert!(status == 0 || race(safe, has_count).await.0 != 0, "seed {seed}: {safe:?}\n{text}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_typical_shop_gets_its_sentence() {
    let without_keys = Traits { keys: Keys::Ignores, ..CORRECT };
    let racy = Traits { stock: Stock::Race, seats: 1, ..without_keys };
    let second =
        "No oversell: your shop sold 5 tickets for 5 seats.\nA repeated purchase gets a second ticket";
    let cases = [
        (racy, 1, "Oversold: your shop sold 4 tickets for 1 seat.\n"),
        (Traits { ids: Ids::Nothing, ..without_keys }, 1, second),
        (Traits { ids: Ids::BesideProduct, ..without_keys }, 1, second),
        (Traits { keys: Keys::Race, ids: Ids::Huge, ..CORRECT }, 1, "add --twice 0"),
        (Traits { stock: Stock::OneTooMany, seats: 3, ..without_keys }, 1, "4 tickets for 3 seats"),
        (Traits { stock: Stock::Race, has_named_seats: true, ..CORRECT }, 1, "Seat 1 was sold 6 times"),
        (Traits { noise: Some("ray"), ids: Ids::OnlyTheBuyer, ..CORRECT }, 2, "No id shows"),
        (Traits { refusal: Refusal::OkInOtherWords, ..CORRECT }, 0, "counts once"),
        (Traits { trouble: Trouble::Optimistic, ..CORRECT }, 0, "counts once"),
        (Traits { trouble: Trouble::LimitsRate, ..CORRECT }, 0, "counts once"),
        (Traits { trouble: Trouble::LosesAnswers, ..CORRECT }, 0, "counts once"),
        (Traits { trouble: Trouble::LosesAnswers, seats: 1, ..CORRECT }, 2, "an unknown outcome"),
        (Traits { trouble: Trouble::Crashes, ..racy }, 2, "4 purchases had an unknown outcome"),
        (Traits { trouble: Trouble::HidesOversell, ..racy }, 2, "3 purchases had an unknown outcome"),
        (Traits { refusal: Refusal::OkInOtherWords, seats: 1, ..CORRECT }, 0, "No oversell"),
        (
            Traits { ids: Ids::SeatsLeft, stock: Stock::LosesUpdates, keys: Keys::Race, seats: 4, ..CORRECT },
            2,
            "No id shows",
        ),
        (Traits { ids: Ids::GraphQl, refusal: Refusal::GraphQl, sale_status: 200, ..racy }, 1, "4 tickets"),
        (
            Traits {
                keys: Keys::ReplaysWith200,
                refusal: Refusal::GraphQl,
                trouble: Trouble::Optimistic,
                seats: 3,
                ..CORRECT
            },
            0,
            "No oversell",
        ),
        (Traits { stock: Stock::OneTooFew, ..CORRECT }, 2, "only 4 tickets for 5 seats"),
        (
            Traits { stock: Stock::Empty, refusal: Refusal::Page, ..CORRECT },
            2,
            "  refusal         403 No [2Jentry\n",
        ),
    ];
    for_each_at_once(cases, async |(traits, status, words)| {
        let (exit, text) = race(traits, false).await;
        assert!(exit == status && text.contains(words), "{traits:?}\n{text}");
        assert!(!text.contains("if a refusal"), "an error may hide a ticket: {traits:?}\n{text}");
    })
    .await;
}
