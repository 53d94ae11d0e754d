//! Labs 1, 2, 3 and 8: many buyers at the same moment, with and without a lock.

use std::time::Duration;

use anyhow::Context as _;
use buyers::Plan;
use buyers::stats::median;
use exercises::{Lang, layout, tr};
use futures::future::join_all;
use service_kit::{CallError, Peer, http_client};
use ticketing_types::inventory::{HoldView, PlaceHold};
use ticketing_types::{CallContext, Strategy};

use crate::RightGuess;
use crate::bench::{Bench, SAME_CHARGE_STRATEGY, TRIES};
use crate::orders;
use crate::terminal::{paragraph, time};
use crate::words::*;

/// The buyers of lab 3 who come one after the other, in each of its two sales.
const SINGLE_BUYERS: u32 = 9;

/// Lab 1: without a lock, several buyers get the same seat.
pub(crate) async fn no_lock(bench: &Bench) -> anyhow::Result<RightGuess> {
    let sold = compare(bench, &[(NO_LOCK, Strategy::None), (LOCK, Strategy::Raft)]).await?;

    bench.pager.let_read().await?;
    let (mut introduction, mut orders) = (bench.say(ALL_ORDERS), orders::all(bench.lang));
    if layout::width() < layout::TEXT_WIDTH {
        introduction += " A = Ana, B = Ben.";
        for step in orders.iter_mut().flat_map(|(steps, _)| steps) {
            *step = step.replace("Ana", "A").replace("Ben", "B");
        }
    }
    bench.pager.print(&paragraph(&introduction)).await?;
    let twice = orders.iter().filter(|(_, sold)| *sold == 2).count();
    let count = orders.len();
    let mut rows = vec![[vec![String::new(); 4], vec![bench.say(TICKETS)]].concat()];
    rows.extend(orders.into_iter().map(|(steps, sold)| [steps, vec![sold.to_string()]].concat()));
    bench.table(&rows).await?;
    bench.pager.print(&format!("{} {}", bench.of(twice, count), bench.say(SELL_TWICE))).await?;
    Ok(sold.map(guess_for_sold))
}

/// Lab 2: a mutex protects one instance, not two.
pub(crate) async fn mutex(bench: &Bench) -> anyhow::Result<RightGuess> {
    let one = reserve(bench, 1).await?;
    let mut two = reserve(bench, 2).await?;
    for _ in 1..TRIES {
        if two <= 10 {
            two = reserve(bench, 2).await?;
        }
    }
    bench
        .table(&[
            vec![String::new(), bench.say(SEATS_HELD)],
            vec![bench.say(ONE_INSTANCE), bench.of(one, 10)],
            vec![bench.say(TWO_INSTANCES), bench.of(two, 10)],
        ])
        .await?;
    Ok((one == 10 && two > 10).then_some(2))
}

/// Lets 40 buyers reserve 10 seats at this many instances of inventory. Returns how many succeeded.
async fn reserve(bench: &Bench, instances: usize) -> anyhow::Result<usize> {
    let urls = bench.shop.instances("inventory").await?;
    let urls = urls.get(..instances).context("the shop needs two instances of inventory")?;
    let inventory = Peer::new(&http_client(), "inventory", urls, Duration::from_secs(30))?;

    let plan = bench.sale(Strategy::Process, 10).await?;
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
pub(crate) async fn shared_lock(bench: &Bench) -> anyhow::Result<RightGuess> {
    let rounds = [(NO_LOCK, Strategy::None), (MUTEX, Strategy::Process), (LOCK, Strategy::Raft)];
    let seen = compare(bench, &rounds).await?.is_some();

    let compared = [rounds[0], rounds[2]];
    let mut sales = Vec::new();
    for (_, strategy) in compared {
        let plan = bench.sale(strategy, SINGLE_BUYERS).await?;
        sales.push((Plan { charge_strategy: Some(SAME_CHARGE_STRATEGY), ..plan }, Times::default()));
    }
    // The sales alternate, so that a busy moment of the computer slows both.
    for buyer in 0..SINGLE_BUYERS {
        for (plan, times) in &mut sales {
            let (answer, took) = bench.buy(&plan.burst_order(buyer)).await;
            times.purchases.push(took);
            times.waits_ms.push(answer.timings.map_or(0.0, |timings| timings.lock_wait_ms));
        }
    }
    let mut rows = vec![vec![String::new(), bench.say(PURCHASE_MS), bench.say(LOCK_MS)]];
    for ((name, _), (_, times)) in compared.into_iter().zip(&sales) {
        rows.push(vec![bench.say(name), times.range(bench.lang), time(times.wait())]);
    }
    bench.table(&rows).await?;
    bench.pager.print(&paragraph(&bench.say(SINGLE_TIMES))).await?;
    let (_, with_lock) = &sales[1];
    Ok(seen.then_some(match with_lock.wait().as_micros() {
        ..100 => 1,
        100..=1_000_000 => 2,
        _ => 3,
    }))
}

/// What the single buyers of one sale of lab 3 have measured.
#[derive(Default)]
struct Times {
    purchases: Vec<Duration>,
    waits_ms: Vec<f64>,
}

impl Times {
    /// Returns the fastest and the slowest purchase. A single figure would hide the noise.
    fn range(&self, lang: Lang) -> String {
        let [fastest, slowest] = [self.purchases.iter().min(), self.purchases.iter().max()]
            .map(|took| time(took.copied().unwrap_or_default()));
        tr!(lang, "{fastest} to {slowest}", "{fastest} a {slowest}")
    }

    /// Returns the median wait for the lock.
    fn wait(&self) -> Duration {
        Duration::from_secs_f64(median(self.waits_ms.iter().copied()) / 1000.0)
    }
}

/// Lab 8: a lock that is released before the write protects nothing.
pub(crate) async fn released_early(bench: &Bench) -> anyhow::Result<RightGuess> {
    let sold = compare(bench, &[(EARLY, Strategy::RaftEarly), (IN_TIME, Strategy::Raft)]).await?;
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

/// Runs a round with each strategy and prints the results. Returns the tickets of the first round, if exactly those
/// strategies oversold that promise nothing.
async fn compare(bench: &Bench, rounds: &[(Word, Strategy)]) -> anyhow::Result<Option<i64>> {
    let mut rows = vec![vec![String::new(), bench.say(SEATS), bench.say(SOLD), bench.say(OVERSOLD)]];
    let (mut seen, mut first) = (true, None);
    for &(name, strategy) in rounds {
        let mut round = bench.round(strategy).await?;
        for _ in 1..TRIES {
            if round.oversold == 0 && !strategy.never_oversells() {
                round = bench.round(strategy).await?;
            }
        }
        seen &= (round.oversold == 0) == strategy.never_oversells();
        first.get_or_insert(round.sold);
        rows.push(vec![
            bench.say(name),
            round.capacity.to_string(),
            round.sold.to_string(),
            round.oversold.to_string(),
        ]);
    }
    bench.table(&rows).await?;
    Ok(first.filter(|_| seen))
}
