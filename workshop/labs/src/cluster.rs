//! Labs 4 and 7: what happens to a purchase if the lock cluster loses its leader or its majority.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use buyers::Order;
use serde_json::Value;
use ticketing_types::Strategy;

use crate::RightGuess;
use crate::guess::{Effect, Quiz};
use crate::harness::{Bench, SAME_CHARGE_STRATEGY, TRIES, wait_until};
use crate::missed;
use crate::projector::Part;
use crate::terminal::time;
use crate::words::*;

/// How long the buyer of lab 7 waits for the purchase with the lock. The shop itself waits for 4 seconds.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// Lab 4: the leader is isolated while people buy. The next purchase waits for the election, and none is
/// lost.
pub(crate) async fn leader_lost(bench: &Bench, quiz: &Quiz<'_>) -> anyhow::Result<Effect> {
    // The learner's browser cannot reach the page of a shop in the workshop's container.
    let has_page = !exercises::plan::is_in_compose();
    if has_page {
        bench.pager.pause(START_SALE).await?;
    }
    let old = leader(bench).await?;
    let plan = bench.sale(Strategy::Raft, 10).await?;
    let mut rows = vec![vec![bench.say(BUYER), bench.say(ANSWER), bench.say(TIME)]];
    let mut all_served = true;
    for buyer in 1..=6 {
        if buyer == 4 {
            bench.isolate(old).await?;
        }
        // If the election takes longer than the shop waits for a lock, the buyer must retry. The time
        // includes that.
        let sent = Instant::now();
        let answer = bench.buy_to_the_end(&plan.burst_order(buyer)).await;
        all_served &= answer.is_completed();
        // The first buyers open the shop's connections, and the last ones show that the sale continues.
        let name = match buyer {
            3 => BEFORE_CUT,
            4 => AFTER_CUT,
            _ => continue,
        };
        rows.push(vec![bench.say(name), bench.outcome(&answer), time(sent.elapsed())]);
    }
    bench.table(&rows).await?;
    // The front door looks at the members twice a second.
    let is_replaced = wait_until(async || Ok(leader(bench).await.is_ok_and(|new| new != old))).await?;
    if !is_replaced {
        return quiz.answer(Err(missed::NO_NEW_LEADER)).await;
    }
    if !all_served || bench.audit(&plan).await?.sold != 6 {
        return quiz.answer(Err(missed::NO_TICKET)).await;
    }
    let right = Ok(2);
    // The result would replace the logs on the shop's page, so the page gets it last.
    let effect = quiz.explain(right).await?;
    if has_page {
        bench.pager.pause(BEFORE_RECONNECTING).await?;
        bench.reconnect().await?;
        bench.pager.pause(AFTER_RECONNECTING).await?;
    } else {
        reconnect_with_tables(bench, old).await?;
    }
    quiz.show(Part::Result(right)).await?;
    Ok(effect)
}

/// Prints how far the log of each member is, before and after the old leader is reconnected.
async fn reconnect_with_tables(bench: &Bench, old: u64) -> anyhow::Result<()> {
    bench.pager.pause(MORE).await?;
    bench.tell(LOGS_DIFFER).await?;
    let before = statuses(bench).await?;
    bench.table(&logs(bench, &before, Some(old))).await?;
    bench.pager.pause(TO_RECONNECT).await?;
    bench.reconnect().await?;
    let committed = |status: &Value| status["committed_index"].as_u64();
    let goal = before.iter().filter_map(committed).max();
    let agree =
        wait_until(async || Ok(statuses(bench).await?.iter().all(|it| committed(it) >= goal))).await?;
    bench.table(&logs(bench, &statuses(bench).await?, None)).await?;
    if agree { bench.tell(LOGS_AGREE).await } else { Ok(()) }
}

/// Returns the status of each member that answers.
async fn statuses(bench: &Bench) -> anyhow::Result<Vec<Value>> {
    let topology = bench.shop.topology().await?;
    let nodes = topology["cluster"]["nodes"].as_array().into_iter().flatten();
    Ok(nodes.map(|node| node["status"].clone()).filter(Value::is_object).collect())
}

fn logs(bench: &Bench, statuses: &[Value], isolated: Option<u64>) -> Vec<Vec<String>> {
    let mut rows = vec![[LOCK_NODE, TERM, LAST_ENTRY, COMMITTED].map(|word| bench.say(word)).to_vec()];
    for status in statuses {
        let mut row =
            ["id", "term", "last_log_index", "committed_index"].map(|name| status[name].to_string());
        if status["id"].as_u64() == isolated {
            row[0] += &format!(" {}", bench.say(CUT_OFF));
        } else if status["id"] == status["leader"] {
            row[0] += &format!(" {}", bench.say(LEADER));
        }
        rows.push(row.to_vec());
    }
    rows
}

async fn leader(bench: &Bench) -> anyhow::Result<u64> {
    bench.shop.leader().await?.context("the lock cluster has no leader")
}

/// Lab 7: no member can reach another one. A condition in the update needs no lock, so this shop still sells.
/// The purchase with the lock has not failed: it completes when the members are connected again.
pub(crate) async fn no_lock_needed(bench: &Bench) -> anyhow::Result<RightGuess> {
    let (mut rows, mut seen) = sell_without_majority(bench).await?;
    // If the election takes long, the shop gives the purchase up.
    for _ in 1..TRIES {
        if !seen {
            (rows, seen) = sell_without_majority(bench).await?;
        }
    }
    bench.table(&rows).await?;
    Ok(seen.then_some(3).ok_or(missed::NOT_RESUMED))
}

/// Returns the table of lab 7, and whether it shows the effect.
async fn sell_without_majority(bench: &Bench) -> anyhow::Result<(Vec<Vec<String>>, bool)> {
    let plan = bench.sale(Strategy::Raft, 10).await?;
    let order = |buyer, strategy| Order {
        strategy,
        charge_strategy: Some(SAME_CHARGE_STRATEGY),
        ..plan.burst_order(buyer)
    };
    let sold = async || anyhow::Ok(bench.shop.audit(&plan.event_id(0)).await?.sold);
    for node in 1..=3 {
        bench.isolate(node).await?;
    }
    let (ana, _) = bench.buy(&order(0, Strategy::Atomic)).await;
    let after_ana = sold().await?;
    let ben = bench.shop.buy(&order(1, Strategy::Raft), ANSWER_WITHIN).await;
    let after_ben = sold().await?;
    bench.reconnect().await?;
    let later = bench.audit(&plan).await?.sold;
    let again = bench.buy_to_the_end(&order(1, Strategy::Raft)).await;
    let last = bench.audit(&plan).await?.sold;

    let rows = vec![
        vec![String::new(), bench.say(ANSWER), bench.say(SOLD_SO_FAR)],
        vec![bench.say(CONDITION), bench.outcome(&ana), after_ana.to_string()],
        vec![bench.say(BEN_LOCKS), bench.outcome(&ben), after_ben.to_string()],
        vec![bench.say(RECONNECTED), String::new(), later.to_string()],
        vec![bench.say(BEN_AGAIN), bench.outcome(&again), last.to_string()],
    ];
    Ok((rows, ben.is_silent() && again.is_completed() && [after_ana, after_ben, later, last] == [1, 1, 2, 2]))
}
