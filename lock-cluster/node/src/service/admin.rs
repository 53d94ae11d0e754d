//! Administrative operations: the status, membership changes, and the fencing token counter.
//!
//! Databases reject writes with a lower fencing token than the highest that they have seen. A cluster that
//! has lost its data must therefore continue above its old tokens. It learns of them from a backup, and from
//! clients that remember the highest token they have seen. The counter can only be raised: doing so twice, or
//! by mistake, is safe.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lock_api::{ClusterStatus, LogTail, Problem, Reason};
use lock_core::limits::CLIENT_TOKEN_FLOOR_MAX;
use lock_core::{Command, FencingToken, LockState, Reply};
use tokio_util::sync::CancellationToken;

use super::{Batching, LockService, error_for_reply};
use crate::config::Member;
use crate::raft::Consensus;
use crate::runtime::ServiceRt;
use crate::timing::Timing;

/// The interval between checks for an unfinished membership change.
const MEMBERSHIP_POLL_INTERVAL: Duration = Duration::from_millis(500);

impl<R: ServiceRt> LockService<R> {
    /// Returns this member's local view of the cluster, which may be stale.
    pub fn status(&self) -> ClusterStatus {
        self.inner.consensus.status(&self.inner.replica, self.inner.queue.len())
    }

    /// Returns why this member, the only voter of its cluster, must not serve requests now.
    pub(crate) fn suspension(&self) -> Option<&'static str> {
        self.inner.consensus.suspension()
    }

    /// The latest round-trip time to each reachable peer.
    pub(crate) fn round_trips(&self) -> BTreeMap<u64, Duration> {
        self.inner.consensus.round_trips()
    }

    pub(crate) fn timing(&self) -> Timing {
        self.inner.consensus.timing
    }

    /// Returns this member's most recent log entries, and some starting at index `from`.
    pub(crate) fn log_tail(&self, from: Option<u64>) -> Result<LogTail, Problem> {
        // A read fails only if the log is closed or has failed. Either way, the member is stopping.
        let tail = self.inner.consensus.tail(&self.inner.replica, from);
        tail.map_err(|error| Problem::new(Reason::ShuttingDown, format!("the log cannot be read: {error}")))
    }

    /// How many times the log has called fdatasync since this member's start.
    pub(crate) fn log_syncs(&self) -> u64 {
        self.inner.consensus.log_syncs()
    }

    /// Adds a member that receives the log without voting.
    pub async fn add_learner(&self, member: Member) -> Result<(), Problem> {
        self.inner.consensus.add_learner(&member).await
    }

    /// Promotes a learner to a voter once it has caught up. Rejects a learner that is too slow.
    pub async fn promote(&self, id: u64) -> Result<(), Problem> {
        // The learner is tested on new entries. `Expire` is harmless: it ends only what is due anyway.
        let propose_entry = || drop(self.inner.queue.push_reserved(Command::Expire));
        self.inner.consensus.promote(id, propose_entry).await
    }

    /// Removes a member. A leader may remove itself: it transfers leadership when that is committed.
    pub async fn remove_member(&self, id: u64) -> Result<(), Problem> {
        self.inner.consensus.remove(id).await
    }

    /// Makes exactly these members the voters. Each must be a member already; a voter that is left out is
    /// removed.
    pub async fn change_members(&self, voters: BTreeSet<u64>) -> Result<(), Problem> {
        self.inner.consensus.change_members(voters).await
    }

    /// The highest fencing token that was granted before this call.
    pub async fn last_token(&self) -> Result<FencingToken, Problem> {
        self.read(LockState::last_token).await
    }

    /// Makes all later tokens higher than those of a lost cluster, whose backup ends at `last`. Returns the
    /// new floor.
    pub(crate) async fn restore_tokens(&self, last: u64, floor: u64) -> Result<FencingToken, Problem> {
        if floor < last {
            let detail = format!("token_floor must be {last} or higher (the backup's last token)");
            return Err(Problem::new(Reason::InvalidRequest, detail));
        }
        self.raise_token_floor(FencingToken::new(floor)).await
    }

    /// Makes all later tokens higher than one that a client has seen. A cluster that has lost its data
    /// needs this. Rejects a raise above [`CLIENT_TOKEN_FLOOR_MAX`] before anything enters the log.
    pub(super) async fn ensure_tokens_above(&self, floor: FencingToken) -> Result<(), Problem> {
        if floor <= self.inner.replica.look(LockState::last_token) {
            return Ok(());
        }

        // The local state can be stale, for example after a restart. Only a linearizable read proves data
        // loss.
        let last = self.last_token().await?;
        if floor <= last {
            return Ok(());
        }
        if floor.get() > CLIENT_TOKEN_FLOOR_MAX {
            let detail =
                format!("token_floor {floor} exceeds both the limit of 2^61 and the cluster's tokens");
            return Err(Problem::new(Reason::InvalidRequest, detail));
        }
        tracing::warn!(%last, %floor, "a client has seen higher fencing tokens: continuing above them");
        self.raise_token_floor(floor).await.map(drop)
    }

    async fn raise_token_floor(&self, floor: FencingToken) -> Result<FencingToken, Problem> {
        match self.propose(Batching::AtOnce, Command::RaiseTokenFloor { floor }).await? {
            Reply::TokenFloor { floor } => Ok(floor),
            reply => Err(error_for_reply(reply)),
        }
    }
}

/// Completes any joint consensus change whose leader died halfway. Until then, every commit needs majorities
/// of both the old and the new voters.
pub(super) async fn maintain_membership<R: ServiceRt>(consensus: Consensus<R>, stopped: CancellationToken) {
    while !stopped.is_cancelled() {
        consensus.finish_joint_consensus().await;
        R::sleep(MEMBERSHIP_POLL_INTERVAL).await;
    }
}
