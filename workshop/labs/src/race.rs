//! Labs 1, 2, 3 and 8: many buyers at the same moment, with and without a lock.

use std::time::Duration;

use anyhow::Context as _;
use buyers::stats::median;
use buyers::{Plan, RoundReport};
use exercises::{layout, tr};
use futures::future::join_all;
use service_kit::{CallError, Peer, http_client};
use ticketing_types::inventory::{HoldView, PlaceHold};
use ticketing_types::{CallContext, Strategy};

use crate::RightGuess;
use crate::guess::{Effect, Quiz};
use crate::harness::{ATTEMPTS_MAX, Harness, SAME_CHARGE_STRATEGY};
use crate::interleavings;
use crate::missed;
use crate::terminal::{paragraph, time};
use crate::words::*;

/// The buyers of lab 3 who come one after the other.
const SINGLE_BUYERS: u32 = 9;
/// A broken lock can pass one round by chance, so the lock must pass this many. The first failure counts.
const LOCKED_ROUNDS: u32 = 3;

/// Lab 1: without a lock, several buyers get the same seat.
///
/// It has no round with a lock, because that result would answer the question of lab 3.
pub(crate) async fn no_lock(harness: &Harness, quiz: &Quiz<'_>) -> anyhow::Result<Effect> {
    let round = provoke_race(harness, Strategy::None).await?;
    print_rounds(harness, &[(NO_LOCK, &round)]).await?;
    let seen = missed::unless(round.oversold > 0, missed::NO_RACE);
    let effect = quiz.answer(seen.map(|()| guess_for_sold(round.sold))).await?;

    harness.pager.pause(MORE).await?;
    let mut introduction = harness.say(ALL_ORDERS);
    let mut orders = interleavings::all(harness.lang);
    if layout::width() < layout::TEXT_WIDTH {
        introduction += " A = Ana, B = Ben.";
        for step in orders.iter_mut().flat_map(|(steps, _)| steps) {
            *step = step.replace("Ana", "A").replace("Ben", "B");
        }
    }
    harness.pager.print(&paragraph(&introduction)).await?;
    let twice = orders.iter().filter(|(_, sold)| *sold == 2).count();
    let count = orders.len();
    let mut rows = vec![[vec![String::new(); 4], vec![harness.say(TICKETS)]].concat()];
    rows.extend(orders.into_iter().map(|(steps, sold)| [steps, vec![sold.to_string()]].concat()));
    harness.table(&rows).await?;
    harness.conclude(&format!("{} {}", harness.of(twice, count), harness.say(SELL_TWICE))).await?;
    Ok(effect)
}

/// Lab 2: a mutex protects one instance, not two.
pub(crate) async fn mutex(harness: &Harness) -> anyhow::Result<RightGuess> {
    let one = reserve(harness, 1).await?;
    let mut two = reserve(harness, 2).await?;
    for _ in 1..ATTEMPTS_MAX {
        if two <= 10 {
            two = reserve(harness, 2).await?;
        }
    }
    harness
        .table(&[
            vec![String::new(), harness.say(SEATS_HELD)],
            vec![harness.say(ONE_INSTANCE), harness.of(one, 10)],
            vec![harness.say(TWO_INSTANCES), harness.of(two, 10)],
        ])
        .await?;
    Ok(match (one, two) {
        (10, 11..) => Ok(2),
        (10, _) => Err(missed::NO_RACE),
        _ => Err(missed::NOT_TEN),
    })
}

/// Lets 40 buyers reserve 10 seats at this many instances of inventory. Returns how many succeeded.
async fn reserve(harness: &Harness, instances: usize) -> anyhow::Result<usize> {
    let urls = harness.shop.instances("inventory").await?;
    let urls = urls.get(..instances).context("the shop needs two instances of inventory")?;
    let inventory = Peer::new(&http_client(), "inventory", urls, Duration::from_secs(30))?;

    let plan = harness.sale(Strategy::Process, 10).await?;
    let holds = (0..40).map(async |buyer| {
        let order = plan.burst_order(buyer);
        let hold = PlaceHold { buyer: order.buyer, items: order.items, ttl_ms: None };
        let call = inventory.put(format!("/v1/holds/{}", order.idempotency_key)).json(&hold);
        match call.context(&CallContext::with_strategy(Strategy::Process)).send::<HoldView>().await {
            Ok(_) => Ok(1),
            Err(CallError::Refused { .. }) => Ok(0), // sold out
            Err(error) => Err(error),
        }
    });
    Ok(join_all(holds).await.into_iter().sum::<Result<_, _>>()?)
}

/// Lab 3: a lock that all instances share, and its price.
pub(crate) async fn distributed_lock(harness: &Harness) -> anyhow::Result<RightGuess> {
    harness.tell(CROWD).await?;
    let sold = compare_with_lock(harness, Strategy::None, [NO_LOCK, LOCK]).await?;
    let wait = median_wait(harness).await?;
    let took = time(wait);
    let result = tr!(
        harness.lang,
        "In another sale, buyers came one at a time. A typical one waited {took} for the lock.",
        "En otra venta, los compradores llegaron de uno en uno. Uno típico esperó el bloqueo {took}."
    );
    harness.pager.print(&paragraph(&result)).await?;
    Ok(sold.and(Ok(2)))
}

/// Returns how long a buyer waits for a lock that no other buyer wants.
async fn median_wait(harness: &Harness) -> anyhow::Result<Duration> {
    let plan = harness.sale(Strategy::Raft, SINGLE_BUYERS).await?;
    let plan = Plan { charge_strategy: Some(SAME_CHARGE_STRATEGY), ..plan };
    let mut waits_ms = Vec::new();
    for buyer in 0..SINGLE_BUYERS {
        let (answer, _) = harness.buy(&plan.burst_order(buyer)).await;
        waits_ms.push(answer.timings.map_or(0.0, |timings| timings.lock_wait_ms));
    }
    Ok(Duration::from_secs_f64(median(waits_ms.iter().copied()) / 1000.0))
}

/// Lab 8: a lock that is released before the write protects nothing.
pub(crate) async fn released_early(harness: &Harness) -> anyhow::Result<RightGuess> {
    let sold = compare_with_lock(harness, Strategy::RaftEarly, [EARLY, IN_TIME]).await?;
    Ok(sold.map(guess_for_sold))
}

/// The guesses of labs 1 and 8: exactly 10 tickets, 11 to 20, or more.
fn guess_for_sold(sold: i64) -> usize {
    match sold {
        ..=10 => 1,
        11..=20 => 2,
        _ => 3,
    }
}

/// Sells with the `racy` strategy and with the lock alone, and prints one round of each under these names.
/// Returns the first round's ticket count, if it oversold and the second sold each seat once.
async fn compare_with_lock(
    harness: &Harness,
    racy: Strategy,
    names: [Text; 2],
) -> anyhow::Result<Result<i64, Text>> {
    let raced = provoke_race(harness, racy).await?;
    // The database's check in `raft` would hide a broken lock.
    let mut locked = harness.round(Strategy::RaftUnfenced).await?;
    for _ in 1..LOCKED_ROUNDS {
        if locked.sold == 10 {
            locked = harness.round(Strategy::RaftUnfenced).await?;
        }
    }
    print_rounds(harness, &[(names[0], &raced), (names[1], &locked)]).await?;
    Ok(missed::unless(locked.oversold == 0, missed::LOCK_FAILED)
        .and(missed::unless(locked.sold == 10, missed::NOT_TEN))
        .and(missed::unless(raced.oversold > 0, missed::NO_RACE))
        .map(|()| raced.sold))
}

/// Runs up to [`ATTEMPTS_MAX`] rounds until one oversells, and returns the last one.
async fn provoke_race(harness: &Harness, strategy: Strategy) -> anyhow::Result<RoundReport> {
    let mut round = harness.round(strategy).await?;
    for _ in 1..ATTEMPTS_MAX {
        if round.oversold == 0 {
            round = harness.round(strategy).await?;
        }
    }
    Ok(round)
}

async fn print_rounds(harness: &Harness, rounds: &[(Text, &RoundReport)]) -> anyhow::Result<()> {
    let mut rows = vec![vec![String::new(), harness.say(SEATS), harness.say(SOLD), harness.say(OVERSOLD)]];
    for &(name, round) in rounds {
        rows.push(vec![
            harness.say(name),
            round.capacity.to_string(),
            round.sold.to_string(),
            round.oversold.to_string(),
        ]);
    }
    harness.table(&rows).await
}
