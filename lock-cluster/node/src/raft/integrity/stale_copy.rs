//! Detects that this member runs on a stale copy of its data directory, for example after a virtual machine
//! was restored.
//!
//! Such a copy has the right disk id, but lacks votes and entries that the cluster relies on (decision 0016).
//! So each member tracks its peers' durable progress, and reports it in each handshake. A member whose disk
//! is behind what a peer has observed must halt, and `stale_marker.rs` blocks its restart.
//!
//! A member checks only itself, and only against progress that was durable. It reads its own progress after
//! the handshake has arrived, so a delayed message cannot make it look stale.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use openraft::RaftMetrics;
use serde::{Deserialize, Serialize};

use crate::raft::consensus::Consensus;
use crate::raft::ids::DiskId;
use crate::raft::storage::log::device::DeviceState;
use crate::raft::types::{C, Position};
use crate::runtime::Tokio;

/// A term, and the last entry that a member has from the leader of that term.
///
/// Only a later leader can remove such an entry. So an intact disk's progress never decreases, provided that
/// terms are compared first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(in crate::raft) struct Progress {
    pub(in crate::raft) term: u64,
    pub(in crate::raft) last: Option<Position>,
}

impl Progress {
    /// Returns what this member has written durably.
    pub(in crate::raft) fn durable(consensus: &Consensus<Tokio>) -> Option<Self> {
        let flushed = consensus.raft().watch_log_progress().get()?;
        Some(Self { term: flushed.vote.leader_id.term, last: flushed.last_log_id })
    }
}

/// The progress that one member has observed on another's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct ObservedProgress {
    pub(in crate::raft) disk: DiskId,
    pub(in crate::raft) progress: Progress,
}

/// Tracks the members' durable progress, in memory only.
#[derive(Default)]
pub(in crate::raft) struct ProgressTracker {
    /// The highest progress that each other member has reported.
    reported: Mutex<BTreeMap<u64, ObservedProgress>>,
    /// The last entry of the newest snapshot that this member has received. openraft may acknowledge a
    /// snapshot before the log reflects it.
    snapshot: Mutex<Option<Position>>,
}

impl ProgressTracker {
    pub(in crate::raft) fn record(&self, member: u64, report: ObservedProgress) {
        let mut reported = lock(&self.reported);
        let known = reported.entry(member).or_insert(report);
        if known.disk != report.disk || known.progress < report.progress {
            *known = report;
        }
    }

    pub(in crate::raft) fn record_snapshot(&self, last: Option<Position>) {
        let mut snapshot = lock(&self.snapshot);
        *snapshot = last.max(*snapshot);
    }

    /// Returns the highest progress that is known of a member. Its last report is up to a second
    /// old, but a leader also knows each entry that the member has acknowledged since.
    pub(in crate::raft) fn seen(
        &self,
        member: u64,
        metrics: Option<&RaftMetrics<C>>,
    ) -> Option<ObservedProgress> {
        if let Some(acknowledged) = metrics.and_then(|metrics| acknowledged(metrics, member)) {
            self.record(member, acknowledged);
        }
        lock(&self.reported).get(&member).copied()
    }

    /// Whether this member, with this disk and this log, has lost something that was seen on it.
    pub(in crate::raft) fn is_behind(&self, seen: ObservedProgress, disk: DiskId, log: DeviceState) -> bool {
        let term = log.vote.map_or(0, |vote| vote.leader_id.term);
        seen.disk == disk && Progress { term, last: log.last.max(*lock(&self.snapshot)) } < seen.progress
    }
}

fn acknowledged(metrics: &RaftMetrics<C>, member: u64) -> Option<ObservedProgress> {
    let last = (*metrics.replication.as_ref()?.get(&member)?)?;
    let disk = metrics.membership_config.membership().get_node(&member)?.disk?;
    Some(ObservedProgress { disk, progress: Progress { term: metrics.current_term, last: Some(last) } })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{CommittedLeaderId, Vote};

    fn at(term: u64, index: u64) -> Option<Position> {
        Some(Position { leader_id: CommittedLeaderId::new(term), index })
    }

    fn log(term: u64, last: Option<Position>) -> DeviceState {
        DeviceState { vote: Some(Vote::new(term, 1)), last, ..DeviceState::default() }
    }

    #[test]
    fn a_disk_is_behind_if_it_lacks_a_vote_or_an_entry_that_no_later_leader_has_removed() {
        let (tracker, disk) = (ProgressTracker::default(), DiskId::new());
        let seen = ObservedProgress { disk, progress: Progress { term: 3, last: at(3, 10) } };
        for (own, is_behind) in [
            (log(3, at(3, 10)), false),
            (log(3, at(3, 11)), false),
            (log(4, at(2, 5)), false),
            (log(3, at(3, 9)), true),
            (log(3, at(2, 20)), true),
            (log(2, at(2, 20)), true),
            (DeviceState::default(), true),
        ] {
            assert_eq!(tracker.is_behind(seen, disk, own), is_behind, "{own:?}");
            assert!(!tracker.is_behind(seen, DiskId::new(), own), "that was seen on its earlier disk");
        }
        tracker.record_snapshot(at(3, 10));
        assert!(!tracker.is_behind(seen, disk, log(3, at(3, 2))));
    }

    #[test]
    fn a_lower_report_counts_only_for_a_new_disk() {
        let (tracker, disk) = (ProgressTracker::default(), DiskId::new());
        let seen =
            |disk, index| ObservedProgress { disk, progress: Progress { term: 3, last: at(3, index) } };
        tracker.record(2, seen(disk, 10));
        tracker.record(2, seen(disk, 4));
        assert_eq!(tracker.seen(2, None), Some(seen(disk, 10)));
        assert_eq!(tracker.seen(3, None), None);
        let replaced = seen(DiskId::new(), 1);
        tracker.record(2, replaced);
        assert_eq!(tracker.seen(2, None), Some(replaced));
    }
}
