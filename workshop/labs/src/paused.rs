//! Lab 5: Ana's request is paused between its read and its write, until its lock has expired and Ben has it.
//!
//! Then either of them can write first. The fencing token refuses Ana's write after Ben's. It accepts her write before Ben's,
//! and then only the row's version refuses his.

use buyers::{Answer, Order, Plan};
use futures::future::try_join_all;
use ticketing_types::Strategy;

use crate::RightGuess;
use crate::bench::{Bench, fault, wait_until};
use crate::words::*;

/// The fault point between the read and the write of the stock.
const SECTION: &str = "inventory.critical-section";
/// Ana's lock expires after 5 seconds at most.
const ANA_PAUSED: &str = "pause=8s";
const BEN_FAST: &str = "delay=0s";
/// Ben keeps his lock, and writes after Ana's pause has ended.
const BEN_SLOW: &str = "delay=7s";

/// The sales of one seat each: the name of the row, the strategy, and what happens between Ben's read and his write.
const SALES: [(Word, Strategy, &str); 4] = [
    (BEN_FIRST, Strategy::RaftUnfenced, BEN_FAST),
    (ANA_FIRST, Strategy::RaftUnfenced, BEN_SLOW),
    (BEN_FIRST_CHECKED, Strategy::Raft, BEN_FAST),
    (ANA_FIRST_CHECKED, Strategy::Raft, BEN_SLOW),
];

/// Runs all sales at the same time, so that the learner waits for one expiry only.
pub(crate) async fn lock_expired(bench: &Bench) -> anyhow::Result<RightGuess> {
    let plans = try_join_all(SALES.map(|(_, strategy, _)| bench.sale(strategy, 1))).await?;
    // A request reaches the fault point when it has read that the seat is free.
    let before = bench.faults_at(SECTION).await?;
    let have_read =
        async |requests: usize| anyhow::Ok(bench.faults_at(SECTION).await? >= before + requests as u64);

    let ana = try_join_all(plans.iter().map(|plan| buy(bench, plan, 0, ANA_PAUSED)));
    let ben = async {
        wait_until(async || have_read(SALES.len()).await).await?;
        try_join_all(plans.iter().zip(SALES).map(|(plan, (.., effect))| buy(bench, plan, 1, effect))).await
    };
    let (ana, ben) = tokio::try_join!(ana, ben)?;
    let all_have_read = have_read(2 * SALES.len()).await?;

    let mut rows = vec![vec![String::new(), "Ana".into(), "Ben".into(), bench.say(REFUSED_BY)]];
    let mut results = Vec::new();
    for (at, (name, ..)) in SALES.into_iter().enumerate() {
        let audit = bench.audit(&plans[at]).await?;
        let refused_by = if audit.stale_tokens_rejected > 0 {
            TOKEN
        } else if all_have_read && ben[at].is_sold_out() {
            VERSION // he saw a free seat, and his token is the newest
        } else {
            NOTHING
        };
        rows.push(vec![
            bench.say(name),
            bench.outcome(&ana[at]),
            bench.outcome(&ben[at]),
            bench.say(refused_by),
        ]);
        results.push((audit.sold, refused_by));
    }
    bench.table(&rows);
    Ok((results == [(2, NOTHING), (2, NOTHING), (1, TOKEN), (1, VERSION)]).then_some(3))
}

async fn buy(bench: &Bench, plan: &Plan, buyer: u32, effect: &str) -> anyhow::Result<Answer> {
    let order = Order { fault: Some(fault(SECTION, effect)?), ..plan.burst_order(buyer) };
    Ok(bench.buy_to_the_end(&order).await)
}
