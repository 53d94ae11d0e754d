//! A round that shows why the lock is replicated: a buyer holds it while the cluster elects a new leader.
//!
//! ```text
//! holder    gets the lock, reads "1 seat is free", stops . . . . . . . . . . . . continues, buys the seat
//! rival               waits for the lock, on another instance . . . . . . . . . . . . . . gets "sold out"
//! cluster                       the leader is partitioned; a new one is elected
//! ```
//!
//! The plan's strategy is the lock without fencing, so only the new leader's copy of the lock stops the
//! rival. No other buyers run, because the verdict needs the Raft log, and a member shows only its last few
//! entries.

pub(crate) mod observations;

use std::time::{Duration, Instant};

use lock_api::{Lock, LoggedEntry};
use reqwest::header::HeaderMap;
use service_core::breakpoints::BreakpointSettings;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use self::observations::{Election, has_acquire_since_term};
pub use self::observations::{GrantHistory, Observations, grant_history};
use crate::failover::{self, LEADER_WAIT_MAX, skip_error, wait_for_leader, wait_for_successor};
use crate::retries::buy_and_record;
use crate::shop::FaultOwner;
use crate::stepper::POLL_INTERVAL;
use crate::topology::ClusterView;
use crate::{Burst, Evidence, Plan, Progress, Race, Record, RoundReport, Shop, ShopError, Stepper, judge};

/// How long the rival gets to reach a leader, or to buy the seat once the holder has lost its lock.
const RIVAL_TIMEOUT: Duration = Duration::from_secs(15);

/// Runs and judges the round. The plan has one seat.
///
/// If the future is dropped, the shop reconnects the old leader and resumes the holder by itself.
pub async fn run(shop: &Shop, plan: &Plan, progress: &Progress) -> Result<RoundReport, ShopError> {
    failover::check_shop(shop).await?;
    if shop.instances("inventory").await?.len() < 2 {
        return Err(skip_error("this shop has one inventory instance, and the rival must wait on another"));
    }
    shop.prepare_as("leader-fails", plan).await?;
    let fault_owner = shop.fault_owner().await?;

    // Stop the holder after it has read the stock.
    let started_at = Instant::now();
    let buy = |buyer: u8, headers| {
        let order = plan.burst_order(buyer.into()).at_instance(buyer);
        buy_and_record(shop.clone(), order, headers, plan.request_timeout, started_at)
    };
    let holder = Stepper::start(shop, "inventory", BreakpointSettings::at("read"), |headers| buy(0, headers));
    let holder = holder.await.map_err(into_skip_reason)?;
    // The purchase's timeout limits this wait.
    holder.wait(Duration::MAX).await?;

    // On the holder's instance, the rival would wait in a local queue, which the election cannot affect.
    let rival = AbortOnDropHandle::new(tokio::spawn(buy(1, HeaderMap::new())));
    let lock_name = format!("event/{}", plan.event_id(0));
    let mut round = Round { shop, rival, observed: Observations { lock_name, ..Observations::default() } };
    // If a step does not succeed, the purchases still finish. The verdict names what is missing.
    if round.hold_across_election(&fault_owner).await.is_none() {
        // The rival may have been granted the held lock. Read the log now, while it still shows both grants.
        round.observed.log = round.read_newest_log().await;
    }

    // Let all purchases finish, and then end the partition.
    let Round { rival, observed, .. } = round;
    let mut records = holder.finish().await?;
    records.extend(rival.await.expect("a buyer does not panic"));
    if let Some(member) = observed.old_leader {
        // If this fails, dropping the owner still makes the shop end the partition.
        let _ = shop.reconnect(member).await;
    }
    drop(fault_owner);

    let evidence = Evidence::new(plan, Race::HeldLock(observed), Burst::of(records));
    Ok(judge::round(&evidence.audit(shop, progress).await))
}

/// The part of the round during which the holder waits at its breakpoint.
struct Round<'a> {
    shop: &'a Shop,
    rival: AbortOnDropHandle<Vec<Record>>,
    observed: Observations,
}

impl Round<'_> {
    /// Records each step that succeeds, and stops at the first that does not.
    async fn hold_across_election(&mut self, fault_owner: &FaultOwner) -> Option<()> {
        // 1. Note the holder, and wait until the rival has queued behind it.
        let holder = self.read_lock().await?.holder?;
        let token = holder.fencing_token;
        self.observed.holder = Some(holder);
        self.observed.rival_instance = Some(self.wait_for_rival().await?);

        // 2. Partition the leader, and wait for its successor.
        let (old_leader, old_term) =
            wait_for_leader(self.shop, LEADER_WAIT_MAX, ClusterView::is_fully_connected).await?;
        self.shop.cut_off(old_leader, Some(fault_owner)).await.ok()?;
        self.observed.old_leader = Some(old_leader);
        let (leader, term) = wait_for_successor(self.shop, old_leader, old_term).await?;
        let election = Election { leader, term };
        self.observed.election = Some(election);

        // 3. Let the new leader decide about the rival: it must queue the request, not grant it.
        self.challenge_holder(token, election).await;
        Some(())
    }

    /// Waits until the rival has queued at the new leader or has finished, or [`RIVAL_TIMEOUT`] passes.
    async fn challenge_holder(&mut self, token: u64, Election { leader, term }: Election) {
        let deadline = Instant::now() + RIVAL_TIMEOUT;
        loop {
            let is_last_poll = self.rival.is_finished() || Instant::now() >= deadline;

            // The lock is read after the log, so it reflects every request that the log shows.
            self.observed.log = self.read_log(leader).await;
            let lock = self.read_lock().await;
            self.observed.has_waiter_after = lock.as_ref().is_some_and(|lock| !lock.waiters.is_empty());
            self.observed.holder_after = lock.and_then(|lock| lock.holder);

            let is_held =
                self.observed.holder_after.as_ref().is_some_and(|holder| holder.fencing_token == token);
            let is_acquire_logged =
                has_acquire_since_term(&self.observed.log, &self.observed.lock_name, term);
            let is_rival_queued = is_acquire_logged && self.observed.has_waiter_after;
            if (is_held && is_rival_queued) || is_last_poll {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the rival's instance, once it waits in the lock cluster.
    async fn wait_for_rival(&self) -> Option<String> {
        let deadline = Instant::now() + RIVAL_TIMEOUT;
        while Instant::now() < deadline && !self.rival.is_finished() {
            sleep(POLL_INTERVAL).await;
            if let Some(waiter) = self.read_lock().await?.waiters.pop() {
                return Some(waiter.label);
            }
        }
        None
    }

    /// Reads the event's lock. The read is linearizable, so a partitioned leader cannot serve it.
    async fn read_lock(&self) -> Option<Lock> {
        self.shop.get("reading a lock", &format!("/v1/locks/{}", self.observed.lock_name)).await.ok()
    }

    /// Returns the end of a member's Raft log, or no entries if it cannot be read.
    async fn read_log(&self, member: u64) -> Vec<LoggedEntry> {
        let logs = self.shop.raft_logs().await.unwrap_or_default();
        logs.into_iter().find(|log| log.id == member).map_or_default(|log| log.entries)
    }

    /// Like [`Self::read_log`], for the member that has committed the most. That needs no leader.
    async fn read_newest_log(&self) -> Vec<LoggedEntry> {
        let logs = self.shop.raft_logs().await.unwrap_or_default();
        let last_committed =
            |log: &Vec<LoggedEntry>| log.iter().rfind(|entry| entry.committed).map(|entry| entry.index);
        logs.into_iter().map(|log| log.entries).max_by_key(last_committed).unwrap_or_default()
    }
}

/// Turns a rejected breakpoint into the reason for skipping the round.
fn into_skip_reason(error: ShopError) -> ShopError {
    match error {
        ShopError::Rejected { .. } => skip_error(&format!("this shop cannot stop a lock holder ({error})")),
        error => error,
    }
}
