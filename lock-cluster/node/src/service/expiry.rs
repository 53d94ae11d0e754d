//! Session expiry: ends the sessions and lock waits whose deadline has passed.
//!
//! The replicated state has no clock: its time passes when a command with a later timestamp is applied. This
//! task runs on every member and acts only on the leader. It proposes `Expire`, and applying that ends what
//! is due. A keep-alive that is ordered before the `Expire` therefore wins on every replica. A leader that
//! was replaced without noticing cannot end anything, because its proposal is never committed.
//!
//! It proposes `Expire` when a deadline has passed, and also when no command has advanced the time for
//! [`TICK_MS`] while sessions are open. Otherwise an election would restart the time from the last command,
//! and the sessions of vanished clients would live longer.
//!
//! On a new leader it also abandons the *orphans*: waiting acquires whose clients do not retry them here.

use std::sync::Arc;
use std::time::Duration;

use lock_core::Command;
use tokio_util::sync::CancellationToken;

use super::RETRY_WINDOW;
use super::queue::Queue;
use crate::cluster_log::log_cluster;
use crate::raft::Consensus;
use crate::replica::{ClusterClock, Replica};
use crate::runtime::ServiceRt;

/// How often deadlines are checked. This counts towards the guarantee that a session expires within a second
/// after its TTL, plus any election.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How long cluster time may stand still before the leader advances it, while sessions are open. An election
/// can lose this much, so it also counts towards that guarantee.
const TICK_MS: u64 = 500;
/// How many `Abandon` commands are queued at once: a quarter of the queue's reserve.
const ABANDON_BATCH_SIZE: usize = 1_024;
/// The pause between two batches, in which they reach the log.
const ABANDON_BATCH_INTERVAL: Duration = Duration::from_millis(50);
/// The most sessions that are logged individually when many expire at once.
const LOGGED_SESSIONS_MAX: usize = 10;

/// The background task that proposes `Expire`.
pub(super) struct Expiry<R: ServiceRt> {
    consensus: Consensus<R>,
    clock: Arc<ClusterClock<R>>,
    replica: Arc<Replica>,
    queue: Arc<Queue>,
    /// The last term in which this member led.
    last_led_term: Option<u64>,
}

impl<R: ServiceRt> Expiry<R> {
    pub(super) fn new(
        consensus: Consensus<R>,
        clock: Arc<ClusterClock<R>>,
        replica: Arc<Replica>,
        queue: Arc<Queue>,
    ) -> Self {
        Self { consensus, clock, replica, queue, last_led_term: None }
    }

    pub(super) async fn run(mut self, stopped: CancellationToken) {
        while !stopped.is_cancelled() {
            self.check().await;
            R::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Proposes `Expire` if this member leads and one is needed. Starts the orphan cleanup once per term.
    async fn check(&mut self) {
        let Ok(term) = self.consensus.leader_term() else {
            // Discard the failed `Abandon` commands. The next leader abandons the acquires that are still
            // waiting. One that was granted holds its locks until it is released, or its session ends.
            self.queue.retries.commands().clear();
            return;
        };
        // The clock is set by the first entry of the term, which may not be applied yet.
        let Some(now) = self.clock.now(term) else { return };

        if self.last_led_term != Some(term) {
            self.last_led_term = Some(term);
            let retry_window = self.consensus.timing.scale(RETRY_WINDOW);
            drop(R::spawn(abandon_orphans::<R>(self.replica.clone(), self.queue.clone(), retry_window)));
        }

        let needs_expire = self.replica.look(|state| {
            let is_deadline_due = state.next_deadline().is_some_and(|deadline| deadline <= now);
            let is_tick_due = state.counts().sessions > 0 && now.ms_since(state.now()) >= TICK_MS;
            is_deadline_due || is_tick_due
        });
        // Failed commands are retried only with a new entry, so they need an `Expire` too.
        if !needs_expire && self.queue.retries.commands().is_empty() {
            return;
        }

        // Waiting for the outcome limits this to one proposal at a time. After an error the next check tries
        // again.
        if let Ok(reply_rx) = self.queue.push_reserved(Command::Expire)
            && let Ok(Ok(_)) = reply_rx.await
        {
            self.log_expired();
        }
    }

    /// Logs the sessions that expired while holding locks. Only the proposer does so: logging while applying
    /// would repeat the lines on every member, and after each restart.
    fn log_expired(&self) {
        let member_id = self.consensus.id;
        let expired = self.replica.take_expired();
        for holder in expired.iter().take(LOGGED_SESSIONS_MAX) {
            log_cluster!(
                WARN,
                member_id,
                holder = holder.label.as_str(),
                locks = holder.lock_count,
                token = holder.token,
                "session expired, releasing its locks"
            );
        }
        if expired.len() > LOGGED_SESSIONS_MAX {
            log_cluster!(
                WARN,
                member_id,
                omitted = expired.len() - LOGGED_SESSIONS_MAX,
                "more sessions expired with locks"
            );
        }
    }
}

/// Runs on a new leader: abandons the acquires that were waiting when its term began, unless their clients
/// retry in time.
async fn abandon_orphans<R: ServiceRt>(replica: Arc<Replica>, queue: Arc<Queue>, retry_window: Duration) {
    let cleanup = replica.orphan_cleanup();
    R::sleep(retry_window).await;
    for commands in cleanup.chunks(ABANDON_BATCH_SIZE) {
        // This has no effect if this member has lost leadership, but the next leader does the same for
        // the acquires that are still waiting.
        for abandon in commands {
            queue.push_without_reply(abandon.clone());
        }
        R::sleep(ABANDON_BATCH_INTERVAL).await;
    }
}
