//! Logs when this member's leader changes, and when it loses or regains its leader or a quorum.
//!
//! It polls, because openraft's metrics change with every entry, but not when a leader falls silent.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, sleep};

use crate::cluster_log::log_cluster;
use crate::raft::consensus::Consensus;
use crate::runtime::Tokio;

/// An election starts one heartbeat after the timeout. This is shorter, so that the cause is logged first.
const CHECK_EVERY: Duration = Duration::from_millis(50);

/// Remembers the last logged state, so that only changes are logged.
pub(crate) struct LeaderMonitor {
    consensus: Consensus<Tokio>,
    logs_first_leader: bool,
    last_leader: Option<Leader>,
    is_leader_lost: bool,
    /// When this member last led. Until then, it could not expect any heartbeats.
    led_at: Instant,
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
            has_quorum: true,
        }
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(mut self, is_reachable: impl Fn(u64) -> bool) {
        loop {
            self.check_quorum(&is_reachable);
            self.check_leader();
            sleep(CHECK_EVERY).await;
        }
    }

    fn check_quorum(&mut self, is_reachable: impl Fn(u64) -> bool) {
        let me = self.consensus.id;
        let membership = self.consensus.raft.metrics().borrow_watched().membership_config.clone();
        let voters = membership.voter_ids().count();
        let reachable = membership.voter_ids().filter(|&id| is_reachable(id)).count();
        // A new member does not know any voters yet.
        let has_quorum = voters == 0 || 2 * reachable > voters;
        match (self.has_quorum, has_quorum) {
            (true, false) => log_cluster!(WARN, me, reachable, voters, "this member cannot reach a quorum"),
            (false, true) => log_cluster!(RECOVERY, me, reachable, voters, "a quorum is reachable again"),
            _ => {}
        }
        self.has_quorum = has_quorum;
    }

    fn check_leader(&mut self) {
        let me = self.consensus.id;
        let timeout = self.consensus.timing.election_timeout();
        let is_silent = (self.consensus.silence)() > timeout;
        let (leader, leads) = {
            let metrics = self.consensus.raft.metrics();
            let metrics = metrics.borrow_watched();
            let leader = metrics.current_leader.map(|id| Leader { id, term: metrics.current_term });
            (leader, metrics.state.is_leader())
        };
        if leads {
            // `timers.rs` reports a leader that has stalled.
            self.led_at = Instant::now();
        }
        // openraft keeps naming the last leader, even after a restart.
        match leader.filter(|leader| if leader.id == me { leads } else { !is_silent }) {
            Some(leader) => self.note_leader(leader),
            None if is_silent && self.led_at.elapsed() > timeout => self.note_silence(),
            None => {}
        }
    }

    fn note_leader(&mut self, current: Leader) {
        let me = self.consensus.id;
        let Leader { id: leader, term } = current;
        let message = if leader == me { "elected leader" } else { "following a new leader" };
        match self.last_leader {
            None if self.logs_first_leader => log_cluster!(INFO, me, leader, term, "{message}"),
            Some(last) if last != current => log_cluster!(RECOVERY, me, leader, term, "{message}"),
            Some(_) if self.is_leader_lost => log_cluster!(RECOVERY, me, leader, term, "the leader is back"),
            _ => {}
        }
        self.last_leader = Some(current);
        self.is_leader_lost = false;
    }

    fn note_silence(&mut self) {
        if let Some(Leader { id: last_leader, term }) = self.last_leader
            && !self.is_leader_lost
        {
            self.is_leader_lost = true;
            log_cluster!(WARN, self.consensus.id, last_leader, term, "lost the leader: no heartbeats");
        }
    }
}
