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
    /// Records a member's progress, unless a higher one is known for the same disk.
    pub(in crate::raft) fn record(&self, member: u64, report: ObservedProgress) {
        let mut reported = lock(&self.reported);
        let highest = reported.entry(member).or_insert(report);
        if highest.disk != report.disk || highest.progress < report.progress {
            *highest = report;
        }
    }

    /// Records that this member has received a snapshot that ends at `last`.
    pub(in crate::raft) fn record_snapshot(&self, last: Option<Position>) {
        let mut snapshot = lock(&self.snapshot);
        *snapshot = last.max(*snapshot);
    }

    /// Returns the highest progress that is known of a member. Its last report is up to a second
    /// old, but a leader also knows each entry that the member has acknowledged since.
    pub(in crate::raft) fn highest_observed(
        &self,
        member: u64,
        metrics: Option<&RaftMetrics<C>>,
    ) -> Option<ObservedProgress> {
        if let Some(acknowledged) = metrics.and_then(|metrics| acknowledged_progress(metrics, member)) {
            self.record(member, acknowledged);
        }
        lock(&self.reported).get(&member).copied()
    }

    /// Whether this member, with this disk and this log, has lost progress that a peer observed on it.
    pub(in crate::raft) fn is_behind(
        &self,
        observed: ObservedProgress,
        disk: DiskId,
        log: DeviceState,
    ) -> bool {
        if observed.disk != disk {
            return false;
        }
        let term = log.vote.map_or(0, |vote| vote.leader_id.term);
        let last = log.last.max(*lock(&self.snapshot));
        let own = Progress { term, last };
        own < observed.progress
    }
}

/// Returns what a member has acknowledged to this leader. `None` if this member does not lead, or does not
/// know.
fn acknowledged_progress(metrics: &RaftMetrics<C>, member: u64) -> Option<ObservedProgress> {
    let matched_by_member = metrics.replication.as_ref()?;
    let last = matched_by_member.get(&member).copied().flatten()?;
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
        let tracker = ProgressTracker::default();
        let disk = DiskId::new();
        let observed = ObservedProgress { disk, progress: Progress { term: 3, last: at(3, 10) } };

        // (the member's own log, whether it is behind)
        let cases = [
            (log(3, at(3, 10)), false),
            (log(3, at(3, 11)), false),
            // The leader of term 4 may have removed the entry.
            (log(4, at(2, 5)), false),
            (log(3, at(3, 9)), true),
            // A longer log does not help if it ends in an older term.
            (log(3, at(2, 20)), true),
            (log(2, at(2, 20)), true),
            (DeviceState::default(), true),
        ];
        for (own, is_behind) in cases {
            assert_eq!(tracker.is_behind(observed, disk, own), is_behind, "{own:?}");
            assert!(!tracker.is_behind(observed, DiskId::new(), own), "progress on another disk is ignored");
        }

        // A received snapshot makes up for the entries that the log lacks.
        tracker.record_snapshot(at(3, 10));
        assert!(!tracker.is_behind(observed, disk, log(3, at(3, 2))));
    }

    #[test]
    fn a_lower_report_counts_only_for_a_new_disk() {
        let tracker = ProgressTracker::default();
        let disk = DiskId::new();
        let observed =
            |disk, index| ObservedProgress { disk, progress: Progress { term: 3, last: at(3, index) } };

        tracker.record(2, observed(disk, 10));
        tracker.record(2, observed(disk, 4));
        assert_eq!(tracker.highest_observed(2, None), Some(observed(disk, 10)));
        assert_eq!(tracker.highest_observed(3, None), None);

        let replaced = observed(DiskId::new(), 1);
        tracker.record(2, replaced);
        assert_eq!(tracker.highest_observed(2, None), Some(replaced));
    }
}
