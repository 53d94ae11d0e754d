//! Logs when this member's leader changes, and when it loses or regains its leader or a quorum.
//!
//! It polls, because openraft's metrics change with every entry, but not when a leader falls silent.

use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, sleep};

use crate::cluster_log::log_cluster;
use crate::raft::consensus::Consensus;
use crate::runtime::Tokio;

/// Shorter than a heartbeat interval, so that a lost leader is logged before the election, which starts at
/// least one interval after the timeout.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How many election timeouts it takes to trust a new view of the leader or the voters. A single heartbeat
/// makes a leader seem alive for one.
const SETTLING_TIMEOUTS: u32 = 2;

/// Remembers the last logged state, so that only changes are logged.
pub(crate) struct LeaderMonitor {
    consensus: Consensus<Tokio>,
    /// Whether to log the first leader after startup, or only later changes.
    logs_first_leader: bool,
    last_leader: Option<Leader>,
    /// Whether the loss of `last_leader` has been logged.
    is_leader_lost: bool,
    /// When this member last led. Until then, it could not expect any heartbeats.
    led_at: Instant,
    /// When this member last had no live leader.
    leaderless_at: Instant,
    /// When this member last knew no voters, as before the bootstrap.
    voterless_at: Instant,
    has_quorum: bool,
}

#[derive(Clone, Copy, PartialEq)]
struct Leader {
    id: u64,
    term: u64,
}

impl LeaderMonitor {
    pub(crate) fn new(consensus: Consensus<Tokio>, logs_first_leader: bool) -> Self {
        Self {
            consensus,
            logs_first_leader,
            last_leader: None,
            is_leader_lost: false,
            led_at: Instant::now(),
            leaderless_at: Instant::now(),
            voterless_at: Instant::now(),
            has_quorum: true,
        }
    }

    /// Logs changes until the shutdown begins. `is_reachable` takes a member id.
    pub(crate) async fn run(mut self, is_reachable: impl Fn(u64) -> bool) {
        while !self.consensus.is_stopping.load(Ordering::Relaxed) {
            self.check_quorum(&is_reachable);
            self.check_leader();
            sleep(POLL_INTERVAL).await;
        }
    }

    fn check_quorum(&mut self, is_reachable: impl Fn(u64) -> bool) {
        let me = self.consensus.id;
        let membership = self.consensus.raft.metrics().borrow_watched().membership_config.clone();
        let voters = membership.voter_ids().count();
        let reachable = membership.voter_ids().filter(|&id| is_reachable(id)).count();
        if voters == 0 {
            self.voterless_at = Instant::now();
        }
        // Only known members are probed. Until then, a peer that started late still counts as unreachable.
        let has_quorum = 2 * reachable > voters || !self.has_settled(self.voterless_at);

        if self.has_quorum && !has_quorum {
            log_cluster!(WARN, me, reachable, voters, "this member cannot reach a quorum");
        } else if !self.has_quorum && has_quorum {
            log_cluster!(RECOVERY, me, reachable, voters, "a quorum is reachable again");
        }
        self.has_quorum = has_quorum;
    }

    fn check_leader(&mut self) {
        let me = self.consensus.id;
        let timeout = self.consensus.timing.election_timeout();
        let is_leader_silent = (self.consensus.since_leader_contact)() > timeout;
        let (leader, is_leader) = {
            let metrics = self.consensus.raft.metrics();
            let metrics = metrics.borrow_watched();
            let leader = metrics.current_leader.map(|id| Leader { id, term: metrics.current_term });
            (leader, metrics.state.is_leader())
        };
        if is_leader {
            // `timers.rs` reports a leader that has stalled.
            self.led_at = Instant::now();
        }

        // openraft keeps naming the last leader, even after a restart.
        let live_leader = leader.filter(|leader| if leader.id == me { is_leader } else { !is_leader_silent });
        if live_leader.is_none() {
            self.leaderless_at = Instant::now();
        }
        match live_leader {
            Some(leader) => self.report_leader(leader),
            None if is_leader_silent && self.led_at.elapsed() > timeout => self.report_lost_leader(),
            None => {}
        }
    }

    /// Logs a leader that is new, or is back after it was reported as lost.
    fn report_leader(&mut self, current: Leader) {
        let me = self.consensus.id;
        let Leader { id: leader, term } = current;
        let message = if leader == me { "elected leader" } else { "following a new leader" };
        match self.last_leader {
            None if self.logs_first_leader => log_cluster!(INFO, me, leader, term, "{message}"),
            Some(last) if last != current => log_cluster!(RECOVERY, me, leader, term, "{message}"),
            Some(_) if self.is_leader_lost => {
                // A heartbeat proves little. It may come from a new leader that openraft does not name yet,
                // and a leader without a quorum also sends some.
                if !self.has_quorum || !self.has_settled(self.leaderless_at) {
                    return;
                }
                log_cluster!(RECOVERY, me, leader, term, "the leader is back");
            }
            _ => {}
        }
        self.last_leader = Some(current);
        self.is_leader_lost = false;
    }

    fn has_settled(&self, since: Instant) -> bool {
        since.elapsed() > self.consensus.timing.election_timeout() * SETTLING_TIMEOUTS
    }

    /// Logs the loss of the leader, once. A deposed leader has not lost its own heartbeats.
    fn report_lost_leader(&mut self) {
        if let Some(Leader { id: last_leader, term }) = self.last_leader
            && last_leader != self.consensus.id
            && !self.is_leader_lost
        {
            self.is_leader_lost = true;
            log_cluster!(WARN, self.consensus.id, last_leader, term, "lost the leader: no heartbeats");
        }
    }
}
