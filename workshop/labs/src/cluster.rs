//! Labs 4 and 7: what happens to a purchase if the lock cluster loses its leader or its majority.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use buyers::Order;
use serde_json::Value;
use ticketing_types::Strategy;

use crate::RightGuess;
use crate::guess::{Effect, Quiz};
use crate::harness::{ATTEMPTS_MAX, Harness, SAME_CHARGE_STRATEGY, wait_until};
use crate::missed;
use crate::projector::Part;
use crate::terminal::time;
use crate::words::*;

/// How long the buyer of lab 7 waits for the purchase with the lock. The shop itself waits for 4 seconds.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// Lab 4: the leader is isolated while people buy. The next purchase waits for the election, and none is
/// lost.
pub(crate) async fn leader_lost(harness: &Harness, quiz: &Quiz<'_>) -> anyhow::Result<Effect> {
    // The learner's browser cannot reach the page of a shop in the workshop's container.
    let has_page = !exercises::plan::is_in_compose();
    if has_page {
        harness.pager.pause(START_SALE).await?;
    }
    let old = leader(harness).await?;
    let plan = harness.sale(Strategy::Raft, 10).await?;
    let mut rows = vec![vec![harness.say(BUYER), harness.say(ANSWER), harness.say(TIME)]];
    let mut all_served = true;
    for buyer in 1..=6 {
        if buyer == 4 {
            harness.isolate(old).await?;
        }
        // If the election takes longer than the shop waits for a lock, the buyer must retry. The time
        // includes that.
        let sent = Instant::now();
        let answer = harness.buy_with_retries(&plan.burst_order(buyer)).await;
        all_served &= answer.is_completed();
        // The first buyers open the shop's connections, and the last ones show that the sale continues.
        let name = match buyer {
            3 => BEFORE_CUT,
            4 => AFTER_CUT,
            _ => continue,
        };
        rows.push(vec![harness.say(name), harness.outcome(&answer), time(sent.elapsed())]);
    }
    harness.table(&rows).await?;
    // The front door probes the members only twice a second.
    let is_replaced = wait_until(async || Ok(leader(harness).await.is_ok_and(|new| new != old))).await?;
    if !is_replaced {
        return quiz.answer(Err(missed::NO_NEW_LEADER)).await;
    }
    if !all_served || harness.audit(&plan).await?.sold != 6 {
        return quiz.answer(Err(missed::NO_TICKET)).await;
    }
    let right = Ok(2);
    // The result would replace the logs on the shop's page, so the page gets it last.
    let effect = quiz.explain(right).await?;
    if has_page {
        harness.pager.pause(BEFORE_RECONNECTING).await?;
        harness.reconnect().await?;
        harness.pager.pause(AFTER_RECONNECTING).await?;
    } else {
        reconnect_with_tables(harness, old).await?;
    }
    quiz.show(Part::Result(right)).await?;
    Ok(effect)
}

/// Prints each member's log position, before and after the old leader is reconnected.
async fn reconnect_with_tables(harness: &Harness, old: u64) -> anyhow::Result<()> {
    harness.pager.pause(MORE).await?;
    harness.tell(LOGS_DIFFER).await?;
    let before = statuses(harness).await?;
    harness.table(&logs(harness, &before, Some(old))).await?;
    harness.pager.pause(TO_RECONNECT).await?;
    harness.reconnect().await?;
    let committed = |status: &Value| status["committed_index"].as_u64();
    let goal = before.iter().filter_map(committed).max();
    let agree =
        wait_until(async || Ok(statuses(harness).await?.iter().all(|it| committed(it) >= goal))).await?;
    harness.table(&logs(harness, &statuses(harness).await?, None)).await?;
    if agree { harness.tell(LOGS_AGREE).await } else { Ok(()) }
}

/// Returns the status of each member that answers.
async fn statuses(harness: &Harness) -> anyhow::Result<Vec<Value>> {
    let topology = harness.shop.topology().await?;
    let nodes = topology["cluster"]["nodes"].as_array().into_iter().flatten();
    Ok(nodes.map(|node| node["status"].clone()).filter(Value::is_object).collect())
}

fn logs(harness: &Harness, statuses: &[Value], isolated: Option<u64>) -> Vec<Vec<String>> {
    let mut rows = vec![[LOCK_NODE, TERM, LAST_ENTRY, COMMITTED].map(|word| harness.say(word)).to_vec()];
    for status in statuses {
        let mut row =
            ["id", "term", "last_log_index", "committed_index"].map(|name| status[name].to_string());
        if status["id"].as_u64() == isolated {
            row[0] += &format!(" {}", harness.say(CUT_OFF));
        } else if status["id"] == status["leader"] {
            row[0] += &format!(" {}", harness.say(LEADER));
        }
        rows.push(row.to_vec());
    }
    rows
}

async fn leader(harness: &Harness) -> anyhow::Result<u64> {
    harness.shop.leader().await?.context("the lock cluster has no leader")
}

/// Lab 7: no member can reach another one. A condition in the update needs no lock, so this shop still sells.
/// The purchase with the lock has not failed: it completes when the members are connected again.
pub(crate) async fn no_lock_needed(harness: &Harness) -> anyhow::Result<RightGuess> {
    let (mut rows, mut seen) = sell_without_majority(harness).await?;
    // Retry, because the shop abandons the purchase if the election is slow.
    for _ in 1..ATTEMPTS_MAX {
        if !seen {
            (rows, seen) = sell_without_majority(harness).await?;
        }
    }
    harness.table(&rows).await?;
    Ok(seen.then_some(3).ok_or(missed::NOT_RESUMED))
}

/// Returns the table of lab 7, and whether it shows the effect.
async fn sell_without_majority(harness: &Harness) -> anyhow::Result<(Vec<Vec<String>>, bool)> {
    let plan = harness.sale(Strategy::Raft, 10).await?;
    let order = |buyer, strategy| Order {
        strategy,
        charge_strategy: Some(SAME_CHARGE_STRATEGY),
        ..plan.burst_order(buyer)
    };
    let sold = async || anyhow::Ok(harness.shop.audit(&plan.event_id(0)).await?.sold);
    for node in 1..=3 {
        harness.isolate(node).await?;
    }
    let (ana, _) = harness.buy(&order(0, Strategy::Atomic)).await;
    let after_ana = sold().await?;
    let ben = harness.shop.buy(&order(1, Strategy::Raft), ANSWER_WITHIN).await;
    let after_ben = sold().await?;
    harness.reconnect().await?;
    let later = harness.audit(&plan).await?.sold;
    let again = harness.buy_with_retries(&order(1, Strategy::Raft)).await;
    let last = harness.audit(&plan).await?.sold;

    let rows = vec![
        vec![String::new(), harness.say(ANSWER), harness.say(SOLD_SO_FAR)],
        vec![harness.say(CONDITION), harness.outcome(&ana), after_ana.to_string()],
        vec![harness.say(BEN_LOCKS), harness.outcome(&ben), after_ben.to_string()],
        vec![harness.say(RECONNECTED), String::new(), later.to_string()],
        vec![harness.say(BEN_AGAIN), harness.outcome(&again), last.to_string()],
    ];
    Ok((rows, ben.is_silent() && again.is_completed() && [after_ana, after_ben, later, last] == [1, 1, 2, 2]))
}
