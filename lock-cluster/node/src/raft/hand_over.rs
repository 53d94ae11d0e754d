//! Passes the leadership to another member before the leader stops.
//!
//! Otherwise the followers would notice only after about a second of silence, and no lock would be
//! granted in that time. The leader stops accepting commands, and asks one follower to begin an
//! election at once (Ongaro's dissertation, section 3.10). If that fails, the usual election follows.

use std::time::Duration;

use lock_api::ClusterStatus;
use openraft::RaftMetrics;

use super::consensus::Consensus;
use super::types::Cfg;
use crate::runtime::ServiceRt;

/// How long a leader delays its stop. The usual election would not take much longer.
const HAND_OVER_MAX: Duration = Duration::from_secs(1);
/// A follower that has not answered for so long has probably stopped, too.
const SILENT_MS_MAX: u64 = 500;

impl<R: ServiceRt> Consensus<R> {
    /// Waits until another member leads, if this one does. The node must stop afterwards.
    pub(crate) async fn hand_over(&self, status: &ClusterStatus) {
        let Some(successor) = successor(status) else { return };
        let another_leads =
            |metrics: &RaftMetrics<Cfg<R>>| metrics.current_leader.is_some_and(|id| id != self.id);
        let handing_over = async {
            self.raft.trigger().transfer_leader(successor).await.ok()?;
            self.raft.wait(Some(HAND_OVER_MAX)).metrics(another_leads, "a new leader").await.ok()
        };
        match R::timeout(HAND_OVER_MAX, handing_over).await {
            Ok(Some(_)) => tracing::info!("another member has taken over as the leader"),
            _ => tracing::info!(successor, "the leader stops before another member has taken over"),
        }
    }
}

/// Returns the running voter that lacks the fewest entries. Only a leader's status lists any.
fn successor(status: &ClusterStatus) -> Option<u64> {
    let is_voter = |id| status.members.iter().any(|member| member.id == id && member.voter);
    let voters = status.replication.iter().filter(|follower| is_voter(follower.id));
    let running = voters.filter(|follower| follower.silent_ms.is_some_and(|ms| ms <= SILENT_MS_MAX));
    running.min_by_key(|follower| (follower.lag, follower.silent_ms)).map(|follower| follower.id)
}
