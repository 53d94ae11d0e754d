//! Tracks a session's acquire ids: assigned in order, finished in any order, and acknowledged cumulatively.
//!
//! The cluster stores each id's result until the client acknowledges it, up to 1,024 per session. An
//! acknowledgement covers all ids up to a given one, so a long-held lock blocks the acknowledgement of all
//! later ids. A session therefore assigns at most [`Ids::UNACKNOWLEDGED_MAX`] ids beyond the last
//! acknowledged one. After that, the client opens a new session.

use std::collections::BTreeSet;

/// Which attempts of a session are in progress, finished and acknowledged.
#[derive(Debug, Default)]
pub(super) struct Ids {
    /// The last assigned id; 0 before the first.
    last_assigned: u64,
    /// All ids up to this one are finished.
    finished_up_to: u64,
    /// The finished ids above `finished_up_to`.
    finished_out_of_order: BTreeSet<u64>,
    /// The highest finished id that the cluster is known to have seen. Acknowledging a higher one could be
    /// rejected.
    highest_seen: u64,
    /// The cluster has confirmed the acknowledgement of all ids up to this one.
    acknowledged_up_to: u64,
}

/// Whether the cluster has recorded the id of a finished attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SeenByCluster {
    Yes,
    /// The cluster rejected the request, possibly without recording its id.
    Unconfirmed,
}

impl Ids {
    /// Well below the cluster's limit of 1,024.
    const UNACKNOWLEDGED_MAX: u64 = 768;
    /// A keep-alive is sent early once this many ids are ready to acknowledge.
    const EARLY_KEEP_ALIVE_THRESHOLD: u64 = 128;

    /// Assigns the next id, unless the session is full.
    pub(super) fn begin(&mut self) -> Option<u64> {
        if self.last_assigned - self.acknowledged_up_to >= Self::UNACKNOWLEDGED_MAX {
            return None;
        }
        self.last_assigned += 1;
        Some(self.last_assigned)
    }

    /// Marks an attempt as no longer holding or waiting for a lock.
    pub(super) fn finish(&mut self, id: u64, seen: SeenByCluster) {
        debug_assert!(id <= self.last_assigned && id > 0, "only an assigned id can be finished");
        if seen == SeenByCluster::Yes {
            self.highest_seen = self.highest_seen.max(id);
        }
        if id > self.finished_up_to {
            self.finished_out_of_order.insert(id);
        }

        // Advance over the finished ids that now follow without a gap.
        while self.finished_out_of_order.remove(&(self.finished_up_to + 1)) {
            self.finished_up_to += 1;
        }
    }

    pub(super) fn is_finished(&self, id: u64) -> bool {
        id <= self.finished_up_to || self.finished_out_of_order.contains(&id)
    }

    pub(super) fn all_are_finished(&self) -> bool {
        self.finished_up_to == self.last_assigned
    }

    /// The id to acknowledge with the next keep-alive.
    pub(super) fn to_acknowledge(&self) -> Option<u64> {
        let up_to = self.finished_up_to.min(self.highest_seen);
        (up_to > 0).then_some(up_to)
    }

    /// Whether enough ids are ready to acknowledge to justify an early keep-alive.
    pub(super) fn should_acknowledge_early(&self) -> bool {
        self.to_acknowledge()
            .is_some_and(|id| id >= self.acknowledged_up_to + Self::EARLY_KEEP_ALIVE_THRESHOLD)
    }

    /// Records that a keep-alive which acknowledged `id` has succeeded.
    pub(super) fn acknowledge(&mut self, id: u64) {
        self.acknowledged_up_to = self.acknowledged_up_to.max(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unfinished_attempt_delays_the_acknowledgement_of_later_ones() {
        let mut ids = Ids::default();
        let [first, second, third] = [(); 3].map(|()| ids.begin().unwrap());

        ids.finish(third, SeenByCluster::Yes);
        ids.finish(second, SeenByCluster::Yes);
        assert_eq!(ids.to_acknowledge(), None);
        assert!(!ids.all_are_finished());

        ids.finish(first, SeenByCluster::Yes);
        assert_eq!(ids.to_acknowledge(), Some(third));
        assert!(ids.all_are_finished());
    }

    #[test]
    fn an_id_that_the_cluster_never_saw_is_not_acknowledged() {
        let mut ids = Ids::default();
        let [first, second, third] = [(); 3].map(|()| ids.begin().unwrap());

        ids.finish(first, SeenByCluster::Unconfirmed);
        assert_eq!(ids.to_acknowledge(), None);
        ids.finish(second, SeenByCluster::Yes);
        ids.finish(third, SeenByCluster::Unconfirmed);
        assert_eq!(ids.to_acknowledge(), Some(second));
    }

    #[test]
    fn a_session_is_full_before_the_cluster_rejects_its_ids() {
        let mut ids = Ids::default();

        // One long-held lock keeps all later ids unacknowledged.
        let held = ids.begin().unwrap();
        while let Some(id) = ids.begin() {
            ids.finish(id, SeenByCluster::Yes);
        }
        assert_eq!(ids.last_assigned, Ids::UNACKNOWLEDGED_MAX);

        ids.finish(held, SeenByCluster::Yes);
        assert!(ids.should_acknowledge_early());

        ids.acknowledge(ids.to_acknowledge().unwrap());
        assert!(ids.begin().is_some());
        assert!(!ids.should_acknowledge_early());
    }
}
