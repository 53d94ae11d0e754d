//! A round that shows how soon sales resume: the lock cluster's leader is partitioned while buyers arrive.
//!
//! ```text
//! buyers     1 2 3 . . . 40 | 41 . . . . . . . 80 | 81 . . . 120      one every 40 ms, for 100 seats
//! cluster    the partition ─┘       the election ─┘
//! ```
//!
//! Buyer 41 does not arrive before the partition, nor buyer 81 before the election. So however slow the
//! machine is, at least 20 seats are left for the new leader. The old leader stays partitioned until all
//! buyers have their responses.

pub(crate) mod timeline;

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use lock_api::LogTail;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Interval, MissedTickBehavior, interval, sleep, timeout};

pub use self::timeline::{Failover, Leader, Pause};
use crate::shop::FaultOwner;
use crate::topology::ClusterView;
use crate::{Burst, Evidence, Phase, Plan, Progress, Race, RoundReport, Shop, ShopError, judge, round};

/// The seats that the plan must have.
pub const SEATS: u32 = 100;
/// The buyers that the plan must have.
pub const BUYERS: u32 = 120;

const ARRIVAL_INTERVAL: Duration = Duration::from_millis(40);
/// How many responses must have arrived before the leader is partitioned.
const RESPONSES_BEFORE_PARTITION: u64 = 15;
/// How many buyers may arrive in each phase: before the partition, until the election, and after it.
const BUYERS_PER_PHASE: usize = BUYERS as usize / 3;
/// How long to wait until all members follow one leader.
const ALL_CONNECTED_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a running round waits for a leader, both before and after the partition.
pub(crate) const LEADER_WAIT_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

// Reasons for skipping the round.
const FAULTS_DISABLED: &str =
    "this shop does not allow faults in its lock cluster, so it cannot partition the leader";

/// Paces the buyers, and holds each third of them back until its phase begins.
#[derive(Debug)]
pub struct Arrivals {
    /// Each buyer consumes one permit, and each phase adds more.
    permits: Semaphore,
    pace: Mutex<Interval>,
    first_arrival: OnceLock<Instant>,
}

impl Arrivals {
    fn new() -> Self {
        let mut pace = interval(ARRIVAL_INTERVAL);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            permits: Semaphore::new(BUYERS_PER_PHASE),
            pace: Mutex::new(pace),
            first_arrival: OnceLock::new(),
        }
    }

    /// Waits until the next buyer may send. Returns the time of the first arrival, which all records must use
    /// as their time origin.
    pub async fn wait(&self) -> Instant {
        self.permits.acquire().await.expect("the semaphore is never closed").forget();
        self.pace.lock().await.tick().await;
        *self.first_arrival.get_or_init(Instant::now)
    }

    /// Returns the milliseconds since the first arrival, or 0 before it.
    fn now_ms(&self) -> f64 {
        self.first_arrival.get().map_or(0.0, |first_arrival| first_arrival.elapsed().as_secs_f64() * 1000.0)
    }
}

/// Runs and judges the round. `send` sends each buyer after [`Arrivals::wait`], and counts the responses in
/// `progress`.
///
/// If the future is dropped, the shop reconnects the old leader by itself.
pub async fn run<E: From<ShopError>>(
    shop: &Shop,
    plan: &Plan,
    progress: &Progress,
    send: impl AsyncFnOnce(Arc<Arrivals>) -> Result<Burst, E>,
) -> Result<(RoundReport, Failover), E> {
    check_shop(shop).await?;
    // The shop keeps the partition only while this owner exists.
    let fault_owner = shop.fault_owner().await?;
    let arrivals = Arc::new(Arrivals::new());
    let mut timeline = Failover::default();

    let sale = async || {
        let inject_partition = async {
            while progress.now().answered < RESPONSES_BEFORE_PARTITION {
                sleep(POLL_INTERVAL).await;
            }
            // If a step fails, the sale still finishes and is audited. The verdict names the missing step.
            replace_leader(shop, plan, &fault_owner, &arrivals, &mut timeline).await;
            // Let all remaining buyers arrive.
            arrivals.permits.add_permits(plan.buyers as usize);
            Ok(())
        };
        let result = futures::future::try_join(send(Arc::clone(&arrivals)), inject_partition).await;

        if let Some(old_leader) = timeline.cut {
            // If this fails, dropping the owner still makes the shop end the partition.
            let _ = shop.reconnect(old_leader.member).await;
        }
        drop(fault_owner);
        result.map(|(burst, ())| burst)
    };
    progress.enter(Phase::Preparing, 0);
    shop.probe(plan).await?;
    shop.prepare_as("leader-fails", plan).await?;
    let evidence = round::sell_and_audit(shop, plan, progress, sale).await?;

    let timeline = timeline.with_sales(&evidence.burst.records);
    Ok((judge::round(&Evidence { race: Race::Election(timeline.clone()), ..evidence }), timeline))
}

/// Partitions the leader and waits for its successor. Records each successful step in `timeline`, and
/// returns `None` at the first step that fails.
async fn replace_leader(
    shop: &Shop,
    plan: &Plan,
    fault_owner: &FaultOwner,
    arrivals: &Arrivals,
    timeline: &mut Failover,
) -> Option<()> {
    let (old_leader, old_term) =
        wait_for_leader(shop, LEADER_WAIT_MAX, ClusterView::is_fully_connected).await?;
    shop.cut_off(old_leader, Some(fault_owner)).await.ok()?;
    timeline.cut = Some(Leader { member: old_leader, term: old_term, at_ms: arrivals.now_ms() });
    arrivals.permits.add_permits(BUYERS_PER_PHASE);

    // The topology names the successor, but can be a second late, because it waits for each service's
    // readiness check. It gives the time only if the logs cannot be read.
    tokio::select! {
        () = wait_for_later_term(shop, old_leader, old_term) => {}
        successor = wait_for_successor(shop, old_leader, old_term) => {
            successor?;
        }
    }
    let at_ms = arrivals.now_ms();
    timeline.seats_left = shop.event(&plan.event_id(0)).await.ok().map(|event| event.available);
    arrivals.permits.add_permits(BUYERS_PER_PHASE);

    let (member, term) = wait_for_successor(shop, old_leader, old_term).await?;
    timeline.elected = Some(Leader { member, term, at_ms });
    Some(())
}

/// Waits until the Raft logs show that the partitioned leader has been replaced.
async fn wait_for_later_term(shop: &Shop, old_leader: u64, old_term: u64) {
    while !shop.raft_logs().await.is_ok_and(|logs| has_later_term(&logs, old_leader, old_term)) {
        sleep(POLL_INTERVAL).await;
    }
}

/// Whether a log has an entry of a term that the old leader has not seen. Only an elected leader writes one.
fn has_later_term(logs: &[LogTail], old_leader: u64, old_term: u64) -> bool {
    let last_term = |log: &LogTail| log.entries.last().map_or(0, |entry| entry.term);
    // The old leader may have been re-elected just before the partition.
    let seen_term = logs.iter().find(|log| log.id == old_leader).map_or(0, last_term).max(old_term);
    logs.iter().any(|log| last_term(log) > seen_term)
}

/// Returns the leader and its term, once there is one and `is_ready` holds, or `None` after `wait_max`.
pub(crate) async fn wait_for_leader(
    shop: &Shop,
    wait_max: Duration,
    is_ready: impl Fn(&ClusterView) -> bool,
) -> Option<(u64, u64)> {
    let poll = async {
        loop {
            match shop.cluster().await.ok().filter(&is_ready) {
                Some(ClusterView { leader: Some(leader), term, .. }) => return (leader, term),
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    };
    timeout(wait_max, poll).await.ok()
}

/// Returns the leader that replaces `old_leader`, and its term.
pub(crate) async fn wait_for_successor(shop: &Shop, old_leader: u64, old_term: u64) -> Option<(u64, u64)> {
    let has_successor = |cluster: &ClusterView| cluster.term > old_term && cluster.leader != Some(old_leader);
    wait_for_leader(shop, LEADER_WAIT_MAX, has_successor).await
}

/// Checks that the shop allows partitioning the leader, and that the other members can elect a leader.
pub(crate) async fn check_shop(shop: &Shop) -> Result<(), ShopError> {
    if shop.ignores_faults().await {
        return Err(skip_error(FAULTS_DISABLED));
    }
    let cluster = shop.cluster().await.map_err(into_skip_reason)?;
    if let Some(reason) = unsuitable_reason(&cluster) {
        return Err(skip_error(reason));
    }

    let (leader, _) = wait_for_leader(shop, ALL_CONNECTED_TIMEOUT, ClusterView::is_fully_connected)
        .await
        .ok_or_else(|| skip_error("a member of the lock cluster is already down or partitioned"))?;
    // A permission check: reconnecting is a no-op here, but needs the same rights as partitioning.
    shop.reconnect(leader).await.map_err(into_skip_reason)
}

/// Returns why the round cannot run on this cluster, or `None` if it can.
fn unsuitable_reason(cluster: &ClusterView) -> Option<&'static str> {
    if cluster.voters < 3 {
        Some("this shop has no lock cluster of three or more members, so no quorum could replace the leader")
    } else if cluster.nodes.len() < cluster.voters {
        Some("the box office cannot partition the leader, because its --lock-urls do not name all members")
    } else {
        None
    }
}

/// Turns an error response into the reason for skipping the round.
fn into_skip_reason(error: ShopError) -> ShopError {
    match error {
        ShopError::Rejected { status: 401, .. } => {
            skip_error("partitioning the leader needs the presenter's token: use --presenter-token-file")
        }
        ShopError::Rejected { status: 403, .. } => skip_error(FAULTS_DISABLED),
        ShopError::Rejected { .. } => skip_error(&format!("this shop cannot partition its leader ({error})")),
        error => error,
    }
}

/// Returns the error that makes the caller skip the round.
pub(crate) fn skip_error(reason: &str) -> ShopError {
    ShopError::StrategyUnavailable { detail: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_term_that_the_old_leader_has_not_seen_marks_the_election() {
        // The last term in each member's log. Member 1 was the leader in term 4.
        let cases = [
            ([4, 4, 4], false),
            ([3, 4, 3], false),
            ([5, 5, 4], false),
            ([4, 5, 4], true),
            ([5, 6, 6], true),
        ];
        for (terms, is_elected) in cases {
            let logs = (1..).zip(terms).map(|(id, term)| {
                let entry = json!({ "index": 9, "term": term, "committed": true, "more": 0 });
                serde_json::from_value(json!({ "id": id, "entries": [entry] })).unwrap()
            });
            assert_eq!(has_later_term(&Vec::from_iter(logs), 1, 4), is_elected, "{terms:?}");
        }
    }

    #[test]
    fn the_leader_is_cut_off_only_if_a_majority_can_replace_it() {
        let reason = |voters: usize, nodes: usize| {
            let node = serde_json::from_value(json!({ "url": "http://member", "health": "up" })).unwrap();
            unsuitable_reason(&ClusterView { voters, nodes: vec![node; nodes], ..ClusterView::default() })
        };

        assert_eq!(reason(3, 3), None);
        assert_eq!(reason(3, 4), None);
        assert_eq!(reason(5, 5), None);

        for voters in 0..3 {
            assert!(reason(voters, 3).unwrap().contains("three or more"), "{voters} voters");
        }
        assert!(reason(3, 1).unwrap().contains("--lock-urls"));
    }
}
