//! Labs 1, 2, 3 and 8: many buyers at the same moment, with and without a lock.

use std::time::Duration;

use anyhow::Context as _;
use buyers::stats::median;
use buyers::{Plan, RoundReport, Verdict};
use exercises::{layout, tr};
use futures::future::join_all;
use service_kit::client::http_client;
use service_kit::peer::{CallError, Peer};
use ticketing_types::inventory::{HoldView, PlaceHold};
use ticketing_types::{CallContext, Strategy};

use crate::RightGuess;
use crate::guess::{Effect, Quiz};
use crate::harness::{ATTEMPTS_MAX, Harness, SAME_CHARGE_STRATEGY, sale};
use crate::interleavings;
use crate::missed;
use crate::terminal::{format_duration, paragraph};
use crate::words::*;

/// The seats of a round, as [`Harness::run_round`] sells them.
const ROUND_SEATS: i64 = crate::harness::ROUND_SEATS as i64;
/// The seats and the concurrent buyers of lab 2.
const MUTEX_SEATS: usize = 10;
const MUTEX_BUYERS: u32 = 40;
const HOLD_TIMEOUT: Duration = Duration::from_secs(30);
/// The sample size for the uncontended lock wait of lab 3.
const SEQUENTIAL_BUYERS: u32 = 9;
/// A broken lock can pass one round by chance, so the lock must pass this many. A failed round is final.
const LOCKED_ROUNDS: u32 = 3;

/// The right option of lab 2: "10 with one, more than 10 with two".
const GUESS_TWO_OVERSELL: usize = 2;
/// The right option of lab 3: "exactly 10".
const GUESS_EXACTLY_TEN: usize = 2;

/// Lab 1: without a lock, several buyers get the same seat.
///
/// It has no round with a lock, because that result would answer the question of lab 3.
pub(crate) async fn no_lock(harness: &Harness, quiz: &Quiz<'_>) -> anyhow::Result<Effect> {
    let round = provoke_race(harness, Strategy::None).await?;
    print_rounds(harness, &[(NO_LOCK, &round)]).await?;
    let seen = missed::ensure(round.oversold > 0, missed::NO_RACE);
    let effect = quiz.reveal(seen.map(|()| guess_for_sold(round.sold))).await?;

    harness.pager.pause(MORE).await?;
    print_interleavings(harness).await?;
    Ok(effect)
}

/// Prints each order in which two buyers can read and write, and how many of those oversell.
async fn print_interleavings(harness: &Harness) -> anyhow::Result<()> {
    let mut introduction = harness.text(ALL_ORDERS);
    let mut orders = interleavings::all(harness.lang);
    // Abbreviate the names, so that the table fits a narrow terminal.
    if layout::width() < layout::TEXT_WIDTH {
        introduction += " A = Ana, B = Ben.";
        for step in orders.iter_mut().flat_map(|order| &mut order.steps) {
            *step = step.replace("Ana", "A").replace("Ben", "B");
        }
    }
    harness.pager.print(&paragraph(&introduction)).await?;

    let oversold_count = orders.iter().filter(|order| order.sold > 1).count();
    let count = orders.len();
    let mut header = vec![String::new(); interleavings::STEP_COUNT];
    header.push(harness.text(TICKETS));
    let mut rows = vec![header];
    for order in orders {
        let mut row = order.steps;
        row.push(order.sold.to_string());
        rows.push(row);
    }
    harness.print_table(&rows).await?;
    harness.conclude(&format!("{} {}", harness.ratio(oversold_count, count), harness.text(SELL_TWICE))).await
}

/// Lab 2: a mutex protects one instance, not two.
pub(crate) async fn mutex(harness: &Harness) -> anyhow::Result<RightGuess> {
    let held_with_one = reserve(harness, 1).await?;
    let mut held_with_two = reserve(harness, 2).await?;
    for _ in 1..ATTEMPTS_MAX {
        if held_with_two > MUTEX_SEATS {
            break;
        }
        held_with_two = reserve(harness, 2).await?;
    }

    let rows = [
        vec![String::new(), harness.text(SEATS_HELD)],
        vec![harness.text(ONE_INSTANCE), harness.ratio(held_with_one, MUTEX_SEATS)],
        vec![harness.text(TWO_INSTANCES), harness.ratio(held_with_two, MUTEX_SEATS)],
    ];
    harness.print_table(&rows).await?;

    Ok(if held_with_one != MUTEX_SEATS {
        Err(missed::NOT_TEN)
    } else if held_with_two <= MUTEX_SEATS {
        Err(missed::NO_RACE)
    } else {
        Ok(GUESS_TWO_OVERSELL)
    })
}

/// Lets 40 buyers reserve 10 seats at this many instances of inventory. Returns how many succeeded.
async fn reserve(harness: &Harness, instances: usize) -> anyhow::Result<usize> {
    let urls = harness.shop.instances("inventory").await?;
    let urls = urls.get(..instances).context("the shop needs two instances of inventory")?;
    let inventory = Peer::new(&http_client(), "inventory", urls, HOLD_TIMEOUT)?;

    let plan = harness.create_event(sale("mutex", Strategy::Process, MUTEX_SEATS as u32)).await?;
    let holds = (0..MUTEX_BUYERS).map(async |buyer| {
        let order = plan.burst_order(buyer);
        let hold = PlaceHold { buyer: order.buyer, items: order.items, ttl_ms: None };
        let call = inventory.put(format!("/v1/holds/{}", order.idempotency_key)).json(&hold);
        match call.context(&CallContext::with_strategy(Strategy::Process)).send::<HoldView>().await {
            Ok(_) => Ok(1),
            Err(CallError::Rejected { .. }) => Ok(0), // sold out
            Err(error) => Err(error),
        }
    });
    Ok(join_all(holds).await.into_iter().sum::<Result<_, _>>()?)
}

/// Lab 3: a lock that all instances share, and its price.
pub(crate) async fn distributed_lock(harness: &Harness) -> anyhow::Result<RightGuess> {
    harness.print_text(CROWD).await?;
    let sold = compare_with_lock(harness, Strategy::None, [NO_LOCK, LOCK]).await?;

    if let Some(wait) = median_wait(harness).await? {
        let took = format_duration(wait);
        let result = tr!(
            harness.lang,
            "In another sale, buyers came one at a time. A typical one waited {took} for the lock.",
            "En otra venta, los compradores llegaron de uno en uno. Uno típico esperó el bloqueo {took}."
        );
        harness.pager.print(&paragraph(&result)).await?;
    }
    Ok(sold.and(Ok(GUESS_EXACTLY_TEN)))
}

/// Returns the median wait for an uncontended lock, or `None` if no response has timings.
async fn median_wait(harness: &Harness) -> anyhow::Result<Option<Duration>> {
    let plan = sale("speed", Strategy::Raft, SEQUENTIAL_BUYERS);
    let plan = harness.create_event(Plan { charge_strategy: Some(SAME_CHARGE_STRATEGY), ..plan }).await?;
    let mut waits_ms = Vec::new();
    for buyer in 0..SEQUENTIAL_BUYERS {
        let (response, _) = harness.buy(&plan.burst_order(buyer)).await;
        waits_ms.extend(response.timings.map(|timings| timings.lock_wait_ms));
    }
    Ok((!waits_ms.is_empty()).then(|| Duration::from_secs_f64(median(waits_ms) / 1000.0)))
}

/// Lab 8: a lock that is released before the write protects nothing.
pub(crate) async fn released_early(harness: &Harness) -> anyhow::Result<RightGuess> {
    let sold =
        compare_with_lock(harness, Strategy::RaftEarly, [RELEASED_EARLY, RELEASED_AFTER_WRITE]).await?;
    Ok(sold.map(guess_for_sold))
}

/// Returns the option of labs 1 and 8 that matches this ticket count: exactly 10, 11 to 20, or more.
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
    [racy_name, locked_name]: [Text; 2],
) -> anyhow::Result<Result<i64, Text>> {
    let racy_round = provoke_race(harness, racy).await?;
    // Use the lock without fencing, because the database's check would hide a broken lock.
    let mut locked_round = harness.run_round(Strategy::RaftUnfenced).await?;
    for _ in 1..LOCKED_ROUNDS {
        if locked_round.sold != ROUND_SEATS || locked_round.verdict != Verdict::Pass {
            break;
        }
        locked_round = harness.run_round(Strategy::RaftUnfenced).await?;
    }
    print_rounds(harness, &[(racy_name, &racy_round), (locked_name, &locked_round)]).await?;

    Ok(if locked_round.oversold != 0 {
        Err(missed::LOCK_FAILED)
    } else if locked_round.sold != ROUND_SEATS {
        Err(missed::NOT_TEN)
    } else if locked_round.verdict != Verdict::Pass {
        Err(missed::NO_PASS)
    } else if racy_round.oversold > 0 {
        Ok(racy_round.sold)
    } else {
        Err(missed::NO_RACE)
    })
}

/// Runs up to [`ATTEMPTS_MAX`] rounds until one oversells, and returns the last one.
async fn provoke_race(harness: &Harness, strategy: Strategy) -> anyhow::Result<RoundReport> {
    let mut round = harness.run_round(strategy).await?;
    for _ in 1..ATTEMPTS_MAX {
        if round.oversold != 0 {
            break;
        }
        round = harness.run_round(strategy).await?;
    }
    Ok(round)
}

async fn print_rounds(harness: &Harness, rounds: &[(Text, &RoundReport)]) -> anyhow::Result<()> {
    let mut rows = vec![vec![String::new(), harness.text(SEATS), harness.text(SOLD), harness.text(OVERSOLD)]];
    for &(name, round) in rounds {
        rows.push(vec![
            harness.text(name),
            round.capacity.to_string(),
            round.sold.to_string(),
            round.oversold.to_string(),
        ]);
    }
    harness.print_table(&rows).await
}
