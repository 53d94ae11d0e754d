//! Labs 4 and 7: what happens to a purchase if the lock cluster loses its leader or its majority.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use buyers::Order;
use lock_api::ClusterStatus;
use ticketing_types::Strategy;

use crate::RightGuess;
use crate::guess::{Effect, Quiz};
use crate::harness::{ATTEMPTS_MAX, Harness, MEMBER_IDS, SAME_CHARGE_STRATEGY, sale, wait_until};
use crate::missed;
use crate::projector::Phase;
use crate::terminal::format_duration;
use crate::words::*;

/// More seats than either lab has buyers.
const CAPACITY: u32 = 10;
/// The buyers of lab 4, who are numbered from 1 and come one at a time.
const BUYERS: u32 = 6;
/// The leader is cut off from the other members between these two buyers.
const LAST_BUYER_BEFORE_CUT: u32 = 3;
const FIRST_BUYER_AFTER_CUT: u32 = 4;

/// The right option of lab 4: "a short wait, and then a ticket".
const GUESS_SHORT_WAIT: usize = 2;
/// The right option of lab 7: "only the one with the condition".
const GUESS_ONLY_CONDITION: usize = 3;

/// How long the buyer of lab 7 waits for the purchase with the lock. The shop itself waits for 4 seconds.
const LOCKED_PURCHASE_TIMEOUT: Duration = Duration::from_secs(1);

/// Lab 4: the leader is isolated while people buy. The next purchase waits for the election, and none is
/// lost.
pub(crate) async fn leader_lost(harness: &Harness, quiz: &Quiz<'_>) -> anyhow::Result<Effect> {
    // The learner's browser cannot reach the page of a shop in the workshop's container.
    let has_web_page = !exercises::plan::is_in_compose();
    if has_web_page {
        harness.pager.pause(START_SALE).await?;
    }

    let old_leader = current_leader(harness).await?;
    let plan = harness.create_event(sale("leader-fails", Strategy::Raft, CAPACITY)).await?;
    let mut rows = vec![vec![harness.text(BUYER), harness.text(RESPONSE), harness.text(TIME)]];
    let mut all_served = true;
    for buyer in 1..=BUYERS {
        if buyer == FIRST_BUYER_AFTER_CUT {
            harness.isolate(old_leader).await?;
        }

        // If the election takes longer than the shop waits for a lock, the buyer must retry. The time
        // includes that.
        let sent_at = Instant::now();
        let response = harness.buy_with_retries(&plan.burst_order(buyer)).await;
        all_served &= response.is_completed();

        // Only two buyers get a row. Earlier ones warm up connections, and later ones test that sales go on.
        let name = match buyer {
            LAST_BUYER_BEFORE_CUT => BEFORE_CUT,
            FIRST_BUYER_AFTER_CUT => AFTER_CUT,
            _ => continue,
        };
        rows.push(vec![harness.text(name), harness.outcome(&response), format_duration(sent_at.elapsed())]);
    }
    harness.print_table(&rows).await?;

    // Poll, because the shop refreshes its view of the cluster only twice a second.
    let is_replaced =
        wait_until(async || Ok(current_leader(harness).await.is_ok_and(|new| new != old_leader))).await?;
    if !is_replaced {
        return quiz.reveal(Err(missed::NO_NEW_LEADER)).await;
    }
    if !all_served || harness.audit_at_rest(&plan).await?.sold != i64::from(BUYERS) {
        return quiz.reveal(Err(missed::NO_TICKET)).await;
    }

    let right = Ok(GUESS_SHORT_WAIT);
    // Explain in the terminal first. On the web page, the result would hide the members' logs.
    let effect = quiz.explain(right).await?;
    if has_web_page {
        harness.pager.pause(BEFORE_RECONNECTING).await?;
        harness.reconnect().await?;
        harness.pager.pause(AFTER_RECONNECTING).await?;
    } else {
        reconnect_with_tables(harness, old_leader).await?;
    }
    quiz.show(Phase::Result(right)).await?;
    Ok(effect)
}

/// Prints each member's log position, before and after the old leader is reconnected.
async fn reconnect_with_tables(harness: &Harness, old_leader: u64) -> anyhow::Result<()> {
    harness.pager.pause(MORE).await?;
    harness.print_text(LOGS_DIFFER).await?;
    let before = statuses(harness).await?;
    harness.print_table(&log_table(harness, &before, Some(old_leader))).await?;

    harness.pager.pause(TO_RECONNECT).await?;
    harness.reconnect().await?;
    let target_index = before.iter().filter_map(|status| status.committed_index).max();
    let has_caught_up = |status: &ClusterStatus| status.committed_index >= target_index;
    let logs_agree = wait_until(async || Ok(statuses(harness).await?.iter().all(has_caught_up))).await?;

    harness.print_table(&log_table(harness, &statuses(harness).await?, None)).await?;
    if logs_agree { harness.print_text(LOGS_AGREE).await } else { Ok(()) }
}

/// Returns the status of each member that responds.
async fn statuses(harness: &Harness) -> anyhow::Result<Vec<ClusterStatus>> {
    Ok(harness.shop.topology().await?.cluster.nodes.into_iter().filter_map(|member| member.status).collect())
}

/// Builds a table of the members' log positions, which marks the leader and the `isolated` member.
fn log_table(harness: &Harness, statuses: &[ClusterStatus], isolated: Option<u64>) -> Vec<Vec<String>> {
    let mut rows = vec![[MEMBER, TERM, LAST_ENTRY, COMMITTED].map(|header| harness.text(header)).to_vec()];
    for status in statuses {
        let [mut member, term, last_index, commit_index] =
            [Some(status.id), Some(status.term), status.last_log_index, status.committed_index]
                .map(|number| number.unwrap_or_default().to_string());
        if Some(status.id) == isolated {
            member += &format!(" {}", harness.text(CUT_OFF));
        } else if Some(status.id) == status.leader {
            member += &format!(" {}", harness.text(LEADER));
        }
        rows.push(vec![member, term, last_index, commit_index]);
    }
    rows
}

async fn current_leader(harness: &Harness) -> anyhow::Result<u64> {
    harness.shop.leader().await?.context("the lock cluster has no leader")
}

/// Lab 7: no member can reach another one. A condition in the update needs no lock, so this shop still sells.
/// The purchase with the lock has not failed: it completes when the members are connected again.
pub(crate) async fn no_lock_needed(harness: &Harness) -> anyhow::Result<RightGuess> {
    let (mut rows, mut is_seen) = sell_without_majority(harness).await?;
    // Retry, because the shop abandons the purchase if the election is slow.
    for _ in 1..ATTEMPTS_MAX {
        if is_seen {
            break;
        }
        (rows, is_seen) = sell_without_majority(harness).await?;
    }
    harness.print_table(&rows).await?;
    Ok(if is_seen { Ok(GUESS_ONLY_CONDITION) } else { Err(missed::NOT_RESUMED) })
}

/// Returns the table of lab 7, and whether Ana bought during the partition and Ben only after it.
async fn sell_without_majority(harness: &Harness) -> anyhow::Result<(Vec<Vec<String>>, bool)> {
    let plan = harness.create_event(sale("no-quorum", Strategy::Raft, CAPACITY)).await?;
    let order = |buyer, strategy| Order {
        strategy,
        charge_strategy: Some(SAME_CHARGE_STRATEGY),
        ..plan.burst_order(buyer)
    };
    let sold = async || anyhow::Ok(harness.shop.audit(&plan.event_id(0)).await?.sold);

    // Without a majority, Ana's conditional update succeeds, while Ben waits for the lock.
    for member in MEMBER_IDS {
        harness.isolate(member).await?;
    }
    let (ana, _) = harness.buy(&order(0, Strategy::Atomic)).await;
    let sold_after_ana = sold().await?;
    let ben = harness.shop.buy(&order(1, Strategy::Raft), LOCKED_PURCHASE_TIMEOUT).await;
    let sold_after_ben = sold().await?;

    // With a majority, Ben's purchase completes by itself. His retry must not buy a second ticket.
    harness.reconnect().await?;
    let sold_after_reconnect = harness.audit_at_rest(&plan).await?.sold;
    let ben_retry = harness.buy_with_retries(&order(1, Strategy::Raft)).await;
    let sold_after_retry = harness.audit_at_rest(&plan).await?.sold;

    let rows = vec![
        vec![String::new(), harness.text(RESPONSE), harness.text(SOLD_SO_FAR)],
        vec![harness.text(CONDITION), harness.outcome(&ana), sold_after_ana.to_string()],
        vec![harness.text(BEN_LOCKS), harness.outcome(&ben), sold_after_ben.to_string()],
        vec![harness.text(RECONNECTED), String::new(), sold_after_reconnect.to_string()],
        vec![harness.text(BEN_AGAIN), harness.outcome(&ben_retry), sold_after_retry.to_string()],
    ];
    let only_ana_bought = ben.is_silent() && sold_after_ana == 1 && sold_after_ben == 1;
    let ben_bought_later = ben_retry.is_completed() && sold_after_reconnect == 2 && sold_after_retry == 2;
    Ok((rows, only_ana_bought && ben_bought_later))
}
