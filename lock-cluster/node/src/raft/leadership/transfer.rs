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

/// The unit tests run on a real clock, and a busy machine must not end their transfer. The simulation tests
/// the real limits.
const TIME_FACTOR: u64 = if cfg!(test) { 60 } else { 1 };
/// The longest that a transfer delays the shutdown. A normal election would not take much longer.
const TRANSFER_MAX: Duration = Duration::from_secs(TIME_FACTOR);
/// A follower that has not responded for this long has probably stopped, too.
const SILENT_MS_MAX: u64 = 500 * TIME_FACTOR;
/// How long the leader waits before it asks the next follower. If it asked all at once, they would split the
/// votes. The first one must have time to write its vote to a slow disk.
const ATTEMPT_MAX: Duration = Duration::from_millis(400);

impl<R: ServiceRt> Consensus<R> {
    /// If this member leads, transfers leadership and waits for the successor or a timeout. The member must
    /// stop afterwards.
    #[doc(hidden)] // Public only for the simulation.
    pub async fn hand_over(&self, status: &ClusterStatus) {
        let round_trip = self.longest_round_trip().unwrap_or_default();
        // Two round trips carry the request, the election and the successor's first message.
        let attempt_max = self.timing.scale(ATTEMPT_MAX) + 2 * round_trip;
        let total_max = self.timing.scale(TRANSFER_MAX) + 2 * round_trip;
        // Silence is measured from when the last acknowledged heartbeat was sent.
        let silent_max = self.timing.scale(Duration::from_millis(SILENT_MS_MAX)) + 2 * round_trip;
        let successors = successors(status, silent_max);
        if successors.is_empty() {
            return;
        }
        let another_leads =
            |metrics: &RaftMetrics<Cfg<R>>| metrics.current_leader.is_some_and(|id| id != self.id);
        let transfer = async {
            for &successor in successors.iter().cycle() {
                // openraft ignores this if an earlier successor already has this member's vote.
                self.raft.trigger().transfer_leader(successor).await.ok()?;
                if self.raft.wait(Some(attempt_max)).metrics(another_leads, "a new leader").await.is_ok() {
                    break;
                }
            }
            Some(())
        };
        match R::timeout(total_max, transfer).await {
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
fn successors(status: &ClusterStatus, silent_max: Duration) -> Vec<u64> {
    let is_voter = |id| status.members.iter().any(|member| member.id == id && member.voter);
    let voters = status.replication.iter().filter(|follower| is_voter(follower.id));
    let running = voters
        .filter(|follower| follower.silent_ms.is_some_and(|ms| Duration::from_millis(ms) <= silent_max));
    let mut running = Vec::from_iter(running);
    running.sort_by_key(|follower| (follower.lag, follower.silent_ms));
    running.iter().map(|follower| follower.id).collect()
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
        for (id, voter, lag, silent_ms) in [
            (2, true, 9, Some(1)),
            (3, true, 0, Some(SILENT_MS_MAX)),
            (4, true, 0, Some(2)),
            (5, false, 0, Some(1)),
            (6, true, 0, Some(SILENT_MS_MAX + 1)),
            (7, true, 0, None),
        ] {
            let (peer_addr, client_url) = Default::default();
            status.members.push(MemberStatus { id, peer_addr, client_url, voter, disk_recorded: true });
            status.replication.push(Replication { id, matched_index: None, lag, silent_ms });
        }
        assert_eq!(successors(&status, Duration::from_millis(SILENT_MS_MAX)), [4, 3, 2]);
    }
}
