//! Leadership transfer before a graceful shutdown (Ongaro's dissertation, section 3.10).
//!
//! Without it, no lock would be granted until the followers' election timeout, about a second later. The
//! leader stops accepting commands, and asks one follower to start an election at once. That follower may
//! just have failed, so the leader soon asks the next. If none takes over, a normal election follows.
//!
//! The timeouts scale with [`Timing`](crate::Timing), and the measured round trips are added to them.

use std::time::Duration;

use lock_api::ClusterStatus;
use openraft::RaftMetrics;

use crate::cluster_log::log_cluster;
use crate::raft::consensus::Consensus;
use crate::raft::types::Cfg;
use crate::runtime::ServiceRt;

/// Lengthens the next two timeouts in unit tests, which run on a real clock and must not time out on a busy
/// machine. The simulation tests the real limits.
const TEST_SLOWDOWN: u64 = if cfg!(test) { 60 } else { 1 };
/// The longest that a transfer delays the shutdown. A normal election would not take much longer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(TEST_SLOWDOWN);
/// A follower that has not responded for this long has probably stopped, too.
const LIVENESS_TIMEOUT_MS: u64 = 500 * TEST_SLOWDOWN;
/// How long the leader waits before it asks the next follower. If it asked all at once, they would split the
/// votes. The first one must have time to write its vote to a slow disk.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(400);

impl<R: ServiceRt> Consensus<R> {
    /// If this member leads, transfers leadership and waits for the successor or a timeout. The member must
    /// stop afterwards.
    #[doc(hidden)] // Public only for the simulation.
    pub async fn hand_over(&self, status: &ClusterStatus) {
        let round_trip = self.longest_round_trip().unwrap_or_default();
        // Two round trips carry the request, the election and the successor's first message.
        let attempt_timeout = self.timing.scale(ATTEMPT_TIMEOUT) + 2 * round_trip;
        let transfer_timeout = self.timing.scale(TRANSFER_TIMEOUT) + 2 * round_trip;
        // Silence is measured from when the last acknowledged heartbeat was sent.
        let liveness_timeout = self.timing.scale(Duration::from_millis(LIVENESS_TIMEOUT_MS)) + 2 * round_trip;

        let successors = successors(status, liveness_timeout);
        if successors.is_empty() {
            return;
        }

        let has_new_leader =
            |metrics: &RaftMetrics<Cfg<R>>| metrics.current_leader.is_some_and(|id| id != self.id);
        // Yields `None` if openraft has stopped.
        let transfer = async {
            for &successor in successors.iter().cycle() {
                // openraft ignores this if an earlier successor already has this member's vote.
                self.raft.trigger().transfer_leader(successor).await.ok()?;
                let wait = self.raft.wait(Some(attempt_timeout));
                if wait.metrics(has_new_leader, "a new leader").await.is_ok() {
                    break;
                }
            }
            Some(())
        };

        match R::timeout(transfer_timeout, transfer).await {
            Ok(Some(())) => log_cluster!(INFO, self.id, "another member has taken over as the leader"),
            _ => log_cluster!(
                INFO,
                self.id,
                ?successors,
                "the leader stops before another member has taken over"
            ),
        }
    }
}

/// Returns the responsive voters, least lagging first. Only a leader's status lists any.
fn successors(status: &ClusterStatus, liveness_timeout: Duration) -> Vec<u64> {
    let is_voter = |id| status.members.iter().any(|member| member.id == id && member.voter);
    let is_responsive = |silent_ms| Duration::from_millis(silent_ms) <= liveness_timeout;

    let mut candidates: Vec<_> = status
        .replication
        .iter()
        .filter(|follower| is_voter(follower.id))
        .filter(|follower| follower.silent_ms.is_some_and(is_responsive))
        .collect();
    candidates.sort_by_key(|follower| (follower.lag, follower.silent_ms));
    candidates.iter().map(|follower| follower.id).collect()
}

#[cfg(test)]
mod tests {
    use lock_api::{MemberStatus, Replication};
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn successors_are_the_responsive_voters_ordered_by_lag() {
        let mut status: ClusterStatus = from_value(json!({
            "id": 1, "role": "leader", "term": 1, "members": [], "replication": [], "changing_members": false,
            "sessions": 0, "locks": 0, "holders": 0, "waiters": 0,
            "cluster_time_ms": 0, "requests_waiting": 0, "commands_queued": 0,
        }))
        .unwrap();
        // (id, whether it votes, lag in entries, time since its last response)
        let followers = [
            (2, true, 9, Some(1)),
            (3, true, 0, Some(LIVENESS_TIMEOUT_MS)),
            (4, true, 0, Some(2)),
            (5, false, 0, Some(1)),
            (6, true, 0, Some(LIVENESS_TIMEOUT_MS + 1)),
            (7, true, 0, None),
        ];
        for (id, voter, lag, silent_ms) in followers {
            status.members.push(MemberStatus {
                id,
                peer_addr: String::new(),
                client_url: String::new(),
                voter,
                disk_recorded: true,
            });
            status.replication.push(Replication { id, matched_index: None, lag, silent_ms });
        }

        // 4 and 3 have the same lag, but 4 responded more recently. 5 is a learner, and 6 and 7 are
        // unresponsive.
        assert_eq!(successors(&status, Duration::from_millis(LIVENESS_TIMEOUT_MS)), [4, 3, 2]);
    }
}
