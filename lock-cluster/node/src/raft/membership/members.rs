//! Reads the membership from the log, and records the members' disk ids and addresses there.
//!
//! A member learns of its removal from its own log, or from a peer that has the entry (`bootstrap.rs`). It
//! believes the peer until its own log has a newer membership. Meanwhile it does not campaign, because it
//! could not win.

use std::collections::BTreeMap;
use std::sync::PoisonError;

use openraft::async_runtime::WatchReceiver;
use openraft::{ChangeMembers, RaftMetrics};

use crate::raft::address_book::{Members, members_of};
use crate::raft::consensus::Consensus;
use crate::raft::ids::{ClusterId, DiskId};
use crate::raft::types::{Cfg, PeerNode, Position};
use crate::runtime::ServiceRt;

impl<R: ServiceRt> Consensus<R> {
    /// Records a peer's report that the membership at `position` excludes this member.
    pub(crate) fn learn_removal(&self, position: Position) {
        let mut removal = self.reported_removal.lock().unwrap_or_else(PoisonError::into_inner);
        *removal = (*removal).max(Some(position));
    }

    /// Whether this process was a member and has been removed.
    pub(in crate::raft) fn is_removed(&self, metrics: &RaftMetrics<Cfg<R>>) -> bool {
        let committed = &metrics.committed_membership_config;
        let is_removal_committed =
            committed.log_id().is_some() && committed.membership().get_node(&self.id).is_none();
        let is_in_newest = metrics.membership_config.membership().get_node(&self.id).is_some();
        (is_removal_committed && !is_in_newest) || self.is_reported_removed(metrics)
    }

    /// Whether a peer has reported a removal that is newer than the membership in this member's log.
    pub(in crate::raft) fn is_reported_removed(&self, metrics: &RaftMetrics<Cfg<R>>) -> bool {
        let removal = self.reported_removal.lock().unwrap_or_else(PoisonError::into_inner);
        removal.is_some() && *removal > *metrics.membership_config.log_id()
    }

    /// The position of the newest membership in this member's log.
    pub(crate) fn membership_position(&self) -> Option<Position> {
        *self.raft.metrics().borrow_watched().membership_config.log_id()
    }

    /// All other members, from this member's log and its configuration.
    pub(crate) fn peers(&self) -> BTreeMap<u64, PeerNode> {
        let mut peers = (*self.configured).clone();
        peers.extend(self.logged_members());
        peers.remove(&self.id);
        peers
    }

    /// All members in this member's log.
    pub(crate) fn logged_members(&self) -> BTreeMap<u64, PeerNode> {
        members_of(&self.raft.metrics().borrow_watched())
    }

    /// The other members in this member's log; none if this member was removed.
    pub(crate) fn other_members(&self) -> BTreeMap<u64, PeerNode> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        if self.is_removed(&metrics) {
            return BTreeMap::new();
        }
        let others = metrics.membership_config.nodes().filter(|(id, _)| **id != self.id);
        others.map(|(id, node)| (*id, node.clone())).collect()
    }

    /// Explains why a member that [bootstraps alone](Consensus::bootstraps_alone) cannot have peers.
    pub(in crate::raft) fn lone_bootstrap_error(&self) -> String {
        format!(
            "member {} has --bootstrap (LOCK_NODE_BOOTSTRAP) and lists only itself, so it cannot be part of \
             a larger cluster: if it lost its data, it would create a second one. Restart it without \
             --bootstrap, or with all members in --member",
            self.id
        )
    }

    /// Starts an election now, instead of after an election timeout: a new cluster has no leader.
    pub(crate) async fn campaign(&self) {
        let with_pre_vote = true;
        // An error means that the node has stopped, which is reported elsewhere.
        let _ = self.raft.trigger().elect(with_pre_vote).await;
    }

    /// The cluster that this member's log belongs to; `None` while the log is empty.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        cluster_of(&self.raft.metrics().borrow_watched())
    }

    /// Returns the disk id that `member` must present. `None` if this member has no record of it, or if the
    /// record may be stale: `member` knows a newer membership, or this member was removed and receives no
    /// entries.
    pub(crate) fn recorded_disk(&self, member: u64, peer_membership: Option<Position>) -> Option<DiskId> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let newest = &metrics.membership_config;
        let is_outdated = peer_membership > *newest.log_id() || self.is_removed(&metrics);
        if is_outdated {
            return None;
        }
        newest.membership().get_node(&member)?.disk
    }

    /// On the leader: records the disk ids in `disks` for the members that have none in the log.
    pub(crate) async fn record_disks(&self, disks: &BTreeMap<u64, DiskId>) {
        let with_disk = |(id, node): (&u64, &PeerNode)| {
            if node.disk.is_some() {
                return None;
            }
            let disk = *disks.get(id)?;
            Some((*id, PeerNode { disk: Some(disk), ..node.clone() }))
        };
        self.update_records(|log| log.iter().filter_map(with_disk).collect()).await;
    }

    /// On the leader: records the addresses that have changed.
    pub(crate) async fn record_addresses(&self) {
        self.update_records(|log| self.addresses.to_record(log)).await;
    }

    /// On the leader: writes the records that `changed_records` returns, given those in the log.
    async fn update_records(&self, changed_records: impl Fn(&Members) -> Members + Sync) {
        let pending_records = |metrics: &RaftMetrics<Cfg<R>>| {
            let records = changed_records(&members_of(metrics));
            (!records.is_empty()).then_some(records)
        };
        if pending_records(&self.raft.metrics().borrow_watched()).is_none() {
            return;
        }

        // Recompute under the membership lock, because writing the record of a member that was just removed
        // would add it again.
        let result =
            self.change(|view| Ok(pending_records(&view.metrics).map(ChangeMembers::SetNodes))).await;
        if let Err(error) = result {
            tracing::debug!(%error, "the disks or addresses of members are not recorded yet");
        }
    }
}

/// The cluster that a log belongs to.
pub(in crate::raft) fn cluster_of<R: ServiceRt>(metrics: &RaftMetrics<Cfg<R>>) -> Option<ClusterId> {
    metrics.membership_config.membership().nodes().find_map(|(_, node)| node.cluster)
}
