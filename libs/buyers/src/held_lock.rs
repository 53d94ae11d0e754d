//! A round that shows why the lock is replicated: a buyer holds it while the cluster elects a new leader.
//!
//! ```text
//! holder    gets the lock, reads "1 seat is free", stops . . . . . . . . . . . . continues, buys the seat
//! rival               waits for the lock, on another instance . . . . . . . . . . . . . . gets "sold out"
//! cluster                       the leader is partitioned; a new one is elected
//! ```
//!
//! The plan's strategy is the lock alone, so only the new leader's copy of the lock stops the rival. No other
//! buyers run, because the verdict needs the Raft log, and a member shows only its last few entries.

pub(crate) mod observations;

use std::time::{Duration, Instant};

use lock_api::{Lock, LoggedEntry};
use reqwest::header::HeaderMap;
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::observations::{Election, Observations, has_acquire_in_term};
pub use self::observations::{GrantHistory, grant_history};
use crate::failover::{self, LEADER_WAIT_MAX, unavailable, wait_for_leader, wait_for_successor};
use crate::paused::buy;
use crate::shop::cluster::{Cluster, CutOwner};
use crate::stepper::POLL_INTERVAL;
use crate::{Burst, Evidence, Plan, Progress, Record, RoundReport, Shop, ShopError, Stepper, Stop, judge};

/// The shop chooses each rival's instance, so several may be needed until one reaches another instance.
const RIVALS_MAX: u32 = 8;
/// How long a rival gets to appear in the lock's queue before the next one is sent.
const RIVAL_INTERVAL: Duration = Duration::from_millis(500);
/// The interval between rivals after the election, when an instance must first find the new leader.
const RESEND_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the rivals get to reach a leader, or to buy the seat once the holder has lost its lock.
const RIVAL_TIMEOUT: Duration = Duration::from_secs(15);

/// Runs and judges the round. The plan has one seat.
///
/// If the future is dropped, the shop reconnects the old leader and resumes the holder by itself.
pub async fn run(shop: &Shop, plan: &Plan, progress: &Progress) -> Result<RoundReport, ShopError> {
    failover::check_shop(shop).await?;
    if shop.instances("inventory").await?.len() < 2 {
        return Err(unavailable("this shop has one inventory instance, and the rival must wait on another"));
    }
    shop.prepare(plan).await?;
    let owner = shop.cut_owner().await?;
    let begun = Instant::now();
    let request = |headers| buy(shop.clone(), plan.burst_order(0), headers, plan.request_timeout, begun);
    let holder = Stepper::start(shop, Stop::KeepingLock("read"), request).await.map_err(into_skip_reason)?;
    // The purchase's timeout limits this wait.
    holder.wait(Duration::MAX).await?;

    let seen = Observations { name: format!("event/{}", plan.event_id(0)), ..Observations::default() };
    let mut round =
        Round { shop, plan, begun, rivals: JoinSet::new(), rivals_sent: 0, records: Vec::new(), seen };
    // If a step does not succeed, the purchases still finish. The verdict names what is missing.
    round.hold_across_election(&owner).await;

    let Round { rivals, mut records, seen, .. } = round;
    records.extend(holder.finish().await?);
    records.extend(rivals.join_all().await.into_iter().flatten());
    if let Some(member) = seen.partitioned {
        // After an error, the front door retries when the owner is dropped.
        let _ = shop.reconnect(member).await;
    }
    drop(owner);
    let evidence = Evidence::gather(shop, plan, Burst::of(records), None, Vec::new(), progress).await;
    Ok(judge::held_lock(&evidence, &seen))
}

/// The part of the round during which the holder waits at its breakpoint.
struct Round<'a> {
    shop: &'a Shop,
    plan: &'a Plan,
    begun: Instant,
    rivals: JoinSet<Vec<Record>>,
    rivals_sent: u32,
    /// The requests of the rivals that have finished.
    records: Vec<Record>,
    seen: Observations,
}

impl Round<'_> {
    /// Records each step that succeeds, and stops at the first that does not.
    async fn hold_across_election(&mut self, owner: &CutOwner) -> Option<()> {
        // 1. Note the holder, and queue a rival behind it.
        let holder = self.lock().await?.holder?;
        let token = holder.fencing_token;
        self.seen.holder = Some(holder);
        self.seen.waiter = Some(self.queue_rival().await?);

        // 2. Partition the leader, and wait for its successor.
        let (old, old_term) =
            wait_for_leader(self.shop, LEADER_WAIT_MAX, Cluster::is_fully_connected).await?;
        self.shop.cut_off(old, Some(owner)).await.ok()?;
        self.seen.partitioned = Some(old);
        let (leader, term) = wait_for_successor(self.shop, old, old_term).await?;
        self.seen.election = Some(Election { leader, term });

        // 3. Let the new leader decide about a rival: it must queue the request, not grant it.
        self.challenge_holder(token, Election { leader, term }).await;
        Some(())
    }

    /// Waits until a rival has queued at the new leader, or has finished its purchase.
    async fn challenge_holder(&mut self, token: u64, Election { leader, term }: Election) {
        let deadline = Instant::now() + RIVAL_TIMEOUT;
        let mut next_rival_at = Instant::now() + RESEND_TIMEOUT;
        loop {
            let is_last_attempt = self.has_rival_finished() || Instant::now() >= deadline;
            // The lock is read after the log, so it reflects every request that the log shows.
            self.seen.log = self.log_of(leader).await;
            let lock = self.lock().await;
            self.seen.has_waiter_after = lock.as_ref().is_some_and(|lock| !lock.waiters.is_empty());
            self.seen.holder_after = lock.and_then(|lock| lock.holder);
            let is_held = self.seen.holder_after.as_ref().is_some_and(|it| it.fencing_token == token);
            let has_asked = has_acquire_in_term(&self.seen.log, &self.seen.name, term);
            if (is_held && has_asked && self.seen.has_waiter_after) || is_last_attempt {
                return;
            }
            // During a slow election the rival gets 503, and its retry may reach the holder's instance.
            if Instant::now() >= next_rival_at {
                self.send_rival();
                next_rival_at = Instant::now() + RESEND_TIMEOUT;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends rivals until one waits in the lock cluster, and returns its instance. A rival on the holder's
    /// instance waits in that instance's own queue, where the election cannot affect it.
    async fn queue_rival(&mut self) -> Option<String> {
        for index in 1..=RIVALS_MAX {
            self.send_rival();
            let deadline = Instant::now() + if index < RIVALS_MAX { RIVAL_INTERVAL } else { RIVAL_TIMEOUT };
            while Instant::now() < deadline {
                sleep(POLL_INTERVAL).await;
                if let Some(waiter) = self.lock().await?.waiters.pop() {
                    return Some(waiter.label);
                }
                if self.has_rival_finished() {
                    return None;
                }
            }
        }
        None
    }

    fn send_rival(&mut self) {
        self.rivals_sent += 1;
        let order = self.plan.burst_order(self.rivals_sent);
        let timeout = self.plan.request_timeout;
        self.rivals.spawn(buy(self.shop.clone(), order, HeaderMap::new(), timeout, self.begun));
    }

    fn has_rival_finished(&mut self) -> bool {
        while let Some(records) = self.rivals.try_join_next() {
            self.records.extend(records.expect("a buyer does not panic"));
        }
        !self.records.is_empty()
    }

    /// This read is linearizable, so a partitioned leader cannot serve it.
    async fn lock(&self) -> Option<Lock> {
        self.shop.get("reading a lock", &format!("/v1/locks/{}", self.seen.name)).await.ok()
    }

    async fn log_of(&self, member: u64) -> Vec<LoggedEntry> {
        let logs = self.shop.raft_logs().await.unwrap_or_default();
        logs.into_iter().find(|log| log.id == member).map(|log| log.entries).unwrap_or_default()
    }
}

/// Turns a rejected breakpoint into the reason for skipping the round.
fn into_skip_reason(error: ShopError) -> ShopError {
    match error {
        ShopError::Refused { .. } => unavailable(&format!("this shop cannot stop a lock holder ({error})")),
        error => error,
    }
}
