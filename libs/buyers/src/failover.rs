//! A round that shows how soon sales resume: the lock cluster's leader is partitioned while buyers arrive.
//!
//! ```text
//! buyers     1 2 3 . . . 40 | 41 . . . . . . . 80 | 81 . . . 120      one every 40 ms, for 100 seats
//! cluster    the partition ─┘       the election ─┘
//! ```
//!
//! Buyer 41 does not arrive before the partition, nor buyer 81 before the election. Usually neither has to
//! wait. But even on a slow machine, 20 seats are left for the new leader. The old leader stays partitioned
//! until all buyers have their responses.

pub(crate) mod timeline;

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Interval, MissedTickBehavior, interval, sleep, timeout};

pub use self::timeline::{Failover, Leader, Pause};
use crate::shop::cluster::{Cluster, CutOwner};
use crate::{Burst, Plan, Progress, RoundReport, Shop, ShopError, judge, round};

/// The seats that the plan must have.
pub const SEATS: u32 = 100;
/// The buyers that the plan must have.
pub const BUYERS: u32 = 120;

const ARRIVAL_INTERVAL: Duration = Duration::from_millis(40);
const RESPONSES_BEFORE_PARTITION: u64 = 15;
/// How many buyers may arrive in each phase: before the partition, until the election, and after it.
const BUYERS_PER_PHASE: usize = BUYERS as usize / 3;
/// How long to wait until all members follow one leader.
const ALL_CONNECTED_TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const LEADER_WAIT_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Paces the buyers, and holds each third of them back until its phase begins.
#[derive(Debug)]
pub struct Arrivals {
    allowed: Semaphore,
    pace: Mutex<Interval>,
    first: std::sync::OnceLock<Instant>,
}

impl Arrivals {
    fn new() -> Self {
        let mut pace = interval(ARRIVAL_INTERVAL);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { allowed: Semaphore::new(BUYERS_PER_PHASE), pace: Mutex::new(pace), first: Default::default() }
    }

    /// Waits until the next buyer may send. Returns the time of the first arrival, which all records must use
    /// as their time origin.
    pub async fn wait(&self) -> Instant {
        self.allowed.acquire().await.expect("the semaphore is never closed").forget();
        self.pace.lock().await.tick().await;
        *self.first.get_or_init(Instant::now)
    }

    fn now_ms(&self) -> f64 {
        self.first.get().map_or(0.0, |first| first.elapsed().as_secs_f64() * 1000.0)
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
    let owner = shop.cut_owner().await?;
    let arrivals = Arc::new(Arrivals::new());
    let mut seen = Failover::default();
    let sale = async || {
        let disturb = async {
            while progress.now().answered < RESPONSES_BEFORE_PARTITION {
                sleep(POLL_INTERVAL).await;
            }
            // If a step fails, the sale still finishes and is audited. The verdict names the missing step.
            replace_leader(shop, plan, &owner, &arrivals, &mut seen).await;
            arrivals.allowed.add_permits(plan.buyers as usize);
            Ok(())
        };
        let sold = futures::future::try_join(send(Arc::clone(&arrivals)), disturb).await;
        if let Some(old) = seen.cut {
            // If this fails, the front door keeps retrying once the owner is dropped.
            let _ = shop.reconnect(old.member).await;
        }
        drop(owner);
        sold.map(|(burst, ())| burst)
    };
    let evidence = round::play(shop, plan, progress, sale).await?;
    let seen = seen.with_sales(&evidence.burst.records);
    Ok((judge::failover(&evidence, &seen), seen))
}

/// Partitions the leader and waits for its successor. Records each successful step in `seen`.
async fn replace_leader(
    shop: &Shop,
    plan: &Plan,
    owner: &CutOwner,
    arrivals: &Arrivals,
    seen: &mut Failover,
) -> Option<()> {
    let (old, old_term) = wait_for_leader(shop, LEADER_WAIT_MAX, Cluster::is_fully_connected).await?;
    shop.cut_off(old, Some(owner)).await.ok()?;
    seen.cut = Some(Leader { member: old, term: old_term, at_ms: arrivals.now_ms() });
    arrivals.allowed.add_permits(BUYERS_PER_PHASE);

    let (member, term) = wait_for_successor(shop, old, old_term).await?;
    seen.elected = Some(Leader { member, term, at_ms: arrivals.now_ms() });
    seen.seats_left = Some(shop.event(&plan.event_id(0)).await.ok()?.available);
    Some(())
}

/// Returns the leader and its term, as soon as the cluster has one and meets the condition.
pub(crate) async fn wait_for_leader(
    shop: &Shop,
    within: Duration,
    is_ready: impl Fn(&Cluster) -> bool,
) -> Option<(u64, u64)> {
    let found = async {
        loop {
            match shop.cluster().await.ok().filter(&is_ready) {
                Some(Cluster { leader: Some(leader), term, .. }) => return (leader, term),
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    };
    timeout(within, found).await.ok()
}

/// Returns the leader that replaces `old`, and its term.
pub(crate) async fn wait_for_successor(shop: &Shop, old: u64, old_term: u64) -> Option<(u64, u64)> {
    let is_new = |cluster: &Cluster| cluster.term > old_term && cluster.leader != Some(old);
    wait_for_leader(shop, LEADER_WAIT_MAX, is_new).await
}

/// Checks that the shop allows partitioning the leader, and that the other members can elect a leader.
pub(crate) async fn check_shop(shop: &Shop) -> Result<(), ShopError> {
    if shop.ignores_faults().await {
        return Err(unavailable(NO_FAULTS));
    }
    if let Some(why) = why_unsuitable(&shop.cluster().await.map_err(into_skip_reason)?) {
        return Err(unavailable(why));
    }
    let (leader, _) = wait_for_leader(shop, ALL_CONNECTED_TIMEOUT, Cluster::is_fully_connected)
        .await
        .ok_or_else(|| unavailable("a member of the lock cluster is already down or partitioned"))?;
    // A permission check: reconnecting is a no-op here, but needs the same rights as partitioning.
    shop.reconnect(leader).await.map_err(into_skip_reason)
}

const NO_FAULTS: &str =
    "this shop does not allow faults in its lock cluster, so it cannot partition the leader";
const TOO_OLD: &str = "this shop is too old to partition its leader: it needs version 0.3.0";

fn why_unsuitable(cluster: &Cluster) -> Option<&'static str> {
    if cluster.connected_ids.is_none() {
        Some(TOO_OLD)
    } else if cluster.voters < 3 {
        Some("this shop has no lock cluster of three or more members, so no quorum could replace the leader")
    } else if cluster.nodes.len() < cluster.voters {
        Some("the front door cannot partition the leader, because its --lock-urls do not name all members")
    } else {
        None
    }
}

/// Turns an error response into the reason for skipping the round.
fn into_skip_reason(error: ShopError) -> ShopError {
    match error {
        ShopError::Refused { status: 401, .. } => {
            unavailable("partitioning the leader needs the presenter's token: use --presenter-token-file")
        }
        ShopError::Refused { status: 403, .. } => unavailable(NO_FAULTS),
        ShopError::Refused { status: 404, ref detail, .. } if detail.is_empty() => unavailable(TOO_OLD),
        ShopError::Refused { .. } => unavailable(&format!("this shop cannot partition its leader ({error})")),
        error => error,
    }
}

pub(crate) fn unavailable(why: &str) -> ShopError {
    ShopError::StrategyUnavailable { detail: why.to_owned() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_leader_is_cut_off_only_if_a_majority_can_replace_it() {
        let why = |voters: usize, nodes: usize| {
            let cluster = json!({ "voters": voters, "nodes": vec![0; nodes], "connected_ids": [] });
            why_unsuitable(&serde_json::from_value(cluster).unwrap())
        };
        assert_eq!([why(3, 3), why(3, 4), why(5, 5)], [None; 3]);
        assert!((0..3).all(|voters| why(voters, 3).unwrap().contains("three or more")));
        assert!(why(3, 1).unwrap().contains("--lock-urls"));
        assert_eq!(why_unsuitable(&Cluster::default()), Some(TOO_OLD));
    }
}
