//! The heartbeat and election timers.
//!
//! openraft's own timers are disabled. With an election timeout that suits distant members, its followers
//! would wait for that timeout and then for a second, random one. And its leader would either never pause its
//! heartbeats, or do so after one late response.
//!
//! openraft still decides each vote. Raft's safety does not depend on timing, so these timers determine only
//! how soon there is a leader (decision 0020).

use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::{Instant as _, WatchReceiver as _};
use openraft::errors::Fatal;
use openraft::raft::{AppendError, AppendResult};
use rand::RngExt as _;
use tokio::sync::oneshot;

use super::health::{Health, LogIndexes};
use crate::cluster_log::log_cluster;
use crate::raft::consensus::Consensus;
use crate::raft::types::{Cfg, Vote};
use crate::runtime::ServiceRt;

/// The heartbeat interval. A distant follower gets the next heartbeat once it has acknowledged the last.
pub(in crate::raft) const HEARTBEAT: Duration = Duration::from_millis(100);
/// Followers take turns to campaign. A turn lasts this long plus one round trip, so one candidate's request
/// arrives before the next one starts, which avoids split votes.
const TURN_LENGTH: Duration = Duration::from_millis(150);

/// The task that runs the timers of one member.
pub(in crate::raft) struct Timers<R: ServiceRt> {
    consensus: Consensus<R>,
    /// The vote when this member last checked its election timer; `None` before the first check.
    last_vote: Option<VoteState<R::Instant>>,
    /// When to campaign, unless `last_vote` changes.
    election_at: R::Instant,
    /// Detects a stall while this member leads.
    health: Health,
}

/// This member's vote, and when a leader or candidate last renewed it. `I` is the runtime's instant type.
#[derive(Clone, Copy, PartialEq)]
struct VoteState<I> {
    vote: Vote,
    renewed_at: Option<I>,
}

#[expect(clippy::result_large_err, reason = "openraft returns this error once, when it has stopped")]
impl<R: ServiceRt> Timers<R> {
    pub(in crate::raft) fn new(consensus: Consensus<R>) -> Self {
        let health = Health::new(consensus.timing, HEARTBEAT);
        Self { health, consensus, last_vote: None, election_at: R::now() }
    }

    /// Runs until openraft has stopped.
    pub(in crate::raft) async fn run(mut self) -> Result<!, Fatal<Cfg<R>>> {
        loop {
            let delay = match self.consensus.raft.as_leader().map(|leader| leader.last_quorum_acked()) {
                Ok(acked_at) if self.consensus.is_leader() => self.step_as_leader(acked_at).await?,
                _ => self.step_as_follower().await?,
            };
            R::sleep(delay).await;
        }
    }

    /// Sends a heartbeat, unless this leader has stalled and is pausing them. `acked_at` is when the last
    /// heartbeat that a quorum acknowledged was sent. Returns the delay until the next step.
    async fn step_as_leader(&mut self, acked_at: Option<R::Instant>) -> Result<Duration, Fatal<Cfg<R>>> {
        let log = {
            let metrics = self.consensus.raft.metrics();
            let metrics = metrics.borrow_watched();
            let committed = metrics.local_committed.map(|position| position.index);
            LogIndexes { last: metrics.last_log_index, committed }
        };
        // A sole voter is its own quorum.
        let has_other_voters = self.consensus.has_other_voters();
        let ack_age = if has_other_voters { acked_at.map(R::since) } else { Some(Duration::ZERO) };

        let previous_stall = self.health.stall();
        self.health.step(ack_age, log);
        let stall = self.health.stall();
        self.consensus.is_stalled.store(stall.is_some(), Ordering::Relaxed);
        match (previous_stall, stall) {
            (None, Some(stall)) if !self.consensus.is_stopping.load(Ordering::Relaxed) => {
                log_cluster!(WARN, self.consensus.id, "this leader cannot grant locks: {stall}")
            }
            (Some(_), None) => log_cluster!(RECOVERY, self.consensus.id, "this leader can grant locks again"),
            _ => {}
        }

        if !self.health.pauses_heartbeats() || !has_other_voters {
            self.consensus.raft.trigger().heartbeat().await?;
        }
        Ok(HEARTBEAT)
    }

    /// Campaigns if the election timer has expired. Returns the delay until the next step.
    async fn step_as_follower(&mut self) -> Result<Duration, Fatal<Cfg<R>>> {
        let Consensus { raft, timing, is_stalled, .. } = &self.consensus;
        self.health = Health::new(*timing, HEARTBEAT);
        is_stalled.store(false, Ordering::Relaxed);

        // `with_raft_state` would log an error if the timers end while it waits.
        let (sender, receiver) = oneshot::channel();
        raft.external_request(|state| {
            let vote_state = VoteState { vote: *state.vote_ref(), renewed_at: state.vote_last_modified() };
            let _ = sender.send(vote_state);
        })
        .await?;
        let vote_state = receiver.await.map_err(|_| Fatal::Stopped)?;
        if self.last_vote != Some(vote_state) {
            self.election_at = self.next_election(vote_state);
            self.last_vote = Some(vote_state);
        }

        if R::now() >= self.election_at {
            // The pre-vote keeps a partitioned member from deposing a healthy leader. It changes no state, so
            // it is retried soon; a late response still counts.
            if self.consensus.may_campaign() {
                let with_pre_vote = true;
                raft.trigger().elect(with_pre_vote).await?;
            }
            self.election_at = R::now() + timing.max_round_trip() + jitter::<R>(TURN_LENGTH);
        }
        Ok(self.election_at.saturating_duration_since(R::now()).min(HEARTBEAT))
    }

    /// Returns when to campaign if no further message arrives.
    fn next_election(&self, vote_state: VoteState<R::Instant>) -> R::Instant {
        let VoteState { vote, renewed_at } = vote_state;
        let Consensus { id, raft, timing, .. } = &self.consensus;
        let voters = raft.metrics().borrow_watched().membership_config.voter_ids().collect::<Vec<_>>();
        let turn_length =
            TURN_LENGTH + self.consensus.longest_round_trip().unwrap_or(timing.max_round_trip());
        let until_own_turn = if vote.committed {
            turn_length * turn_index(*id, vote.leader_id.voted_for, &voters)
        } else {
            // After an election without a winner, the members do not agree on an order.
            jitter::<R>(2 * turn_length)
        };

        // The others reject candidates until their own timeout expires, and may have received one more
        // heartbeat.
        let timeout = timing.election_timeout() + HEARTBEAT;
        match (self.last_vote, renewed_at) {
            // This member has just started. If there is a leader, the others reject its pre-vote.
            (None, _) if voters == [*id] => R::now(),
            (None, _) => R::now() + timing.max_round_trip() + until_own_turn,
            // The same leader or candidate has renewed the vote.
            (Some(previous), Some(renewed_at)) if previous.vote == vote => {
                renewed_at + timeout + until_own_turn
            }
            // The vote has changed. Count from now, to exclude the time spent writing it to disk.
            (Some(_), _) => R::now() + timeout + until_own_turn,
        }
    }
}

impl<R: ServiceRt> Consensus<R> {
    /// Sets whether this member begins elections by itself.
    #[doc(hidden)] // Public only for the simulation.
    pub fn set_campaigning(&self, is_campaigning: bool) {
        self.is_campaigning.store(is_campaigning, Ordering::Relaxed);
    }

    fn may_campaign(&self) -> bool {
        self.is_campaigning.load(Ordering::Relaxed)
            && !self.is_reported_removed(&self.raft.metrics().borrow_watched())
    }

    fn is_leader(&self) -> bool {
        self.raft.metrics().borrow_watched().state.is_leader()
    }
}

impl<R: ServiceRt> Drop for Timers<R> {
    fn drop(&mut self) {
        self.consensus.is_stalled.store(false, Ordering::Relaxed);
    }
}

/// Keeps a follower's report of a newer leader from counting as a heartbeat of that leader.
///
/// The old leader steps down anyway. But if the newer one has failed meanwhile, the old one can vote at once,
/// instead of waiting for another election timeout.
#[doc(hidden)] // Public only for the simulation.
pub fn without_lease<R: ServiceRt>(mut response: AppendResult<Cfg<R>>) -> AppendResult<Cfg<R>> {
    if let Err(AppendError::HigherVote(vote)) = &mut response {
        vote.committed = false;
    }
    response
}

/// Returns how many voters have their turn before `me`. The order begins after the leader's id.
fn turn_index(me: u64, leader: u64, voters: &[u64]) -> u32 {
    // `false` sorts before `true`, so the ids above the leader's come first.
    let order = |id: u64| (id <= leader, id);
    voters.iter().filter(|&&id| order(id) < order(me)).count() as u32
}

fn jitter<R: ServiceRt>(max: Duration) -> Duration {
    R::thread_rng().random_range(Duration::ZERO..max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_voter_has_its_own_turn_and_the_old_leader_the_last() {
        let voters = [1, 2, 5, 9];
        let turn_indexes = |leader| voters.map(|me| turn_index(me, leader, &voters));
        assert_eq!(turn_indexes(2), [2, 3, 0, 1]);
        assert_eq!(turn_indexes(9), [0, 1, 2, 3]);
        assert_eq!(turn_indexes(7), [1, 2, 3, 0], "a leader that was removed");
    }
}
