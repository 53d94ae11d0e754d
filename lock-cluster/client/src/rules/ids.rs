//! The ids of one session's attempts: assigned in order, finished in any order, acknowledged up to one
//! number.
//!
//! The cluster remembers the answer to every id until the client acknowledges it, and at most 1,024 of them
//! per session. An acknowledgement covers all ids up to one number, so a lock that is held for long keeps all
//! later answers remembered. A session therefore assigns at most [`Ids::SPAN_MAX`] ids beyond the last
//! acknowledged one. Then the client continues with a new session.

use std::collections::BTreeSet;

/// Which attempts of a session are in progress, finished and acknowledged.
#[derive(Debug, Default)]
pub(super) struct Ids {
    /// The last assigned id; 0 before the first.
    last: u64,
    /// All ids up to this one are finished.
    finished_up_to: u64,
    /// The finished ids above it.
    finished: BTreeSet<u64>,
    /// The highest id that the cluster has answered. It rejects an acknowledgement above that.
    answered: u64,
    acknowledged: u64,
}

impl Ids {
    /// Well below the cluster's limit of 1,024.
    const SPAN_MAX: u64 = 768;
    /// So many finished ids are worth a keep-alive before its time.
    const UNACKNOWLEDGED_MAX: u64 = 128;

    /// Assigns the next id, unless the session is full.
    pub(super) fn begin(&mut self) -> Option<u64> {
        if self.last - self.acknowledged >= Self::SPAN_MAX {
            return None;
        }
        self.last += 1;
        Some(self.last)
    }

    /// Marks an attempt that holds nothing and waits for nothing any more. `answered`: the cluster knows the
    /// id.
    pub(super) fn finish(&mut self, id: u64, answered: bool) {
        debug_assert!(id <= self.last && id > 0, "only an assigned id can be finished");
        if answered {
            self.answered = self.answered.max(id);
        }
        if id > self.finished_up_to {
            self.finished.insert(id);
        }
        while self.finished.remove(&(self.finished_up_to + 1)) {
            self.finished_up_to += 1;
        }
    }

    pub(super) fn is_finished(&self, id: u64) -> bool {
        id <= self.finished_up_to || self.finished.contains(&id)
    }

    pub(super) fn all_are_finished(&self) -> bool {
        self.finished_up_to == self.last
    }

    /// The id to acknowledge with the next keep-alive.
    pub(super) fn to_acknowledge(&self) -> Option<u64> {
        let up_to = self.finished_up_to.min(self.answered);
        (up_to > 0).then_some(up_to)
    }

    /// Whether so many are unacknowledged that a keep-alive should be sent soon.
    pub(super) fn are_piling_up(&self) -> bool {
        self.to_acknowledge() >= Some(self.acknowledged + Self::UNACKNOWLEDGED_MAX)
    }

    pub(super) fn acknowledge(&mut self, id: u64) {
        self.acknowledged = self.acknowledged.max(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unfinished_attempt_delays_the_acknowledgement_of_later_ones() {
        let mut ids = Ids::default();
        let [first, second, third] = [(); 3].map(|()| ids.begin().unwrap());
        ids.finish(third, true);
        ids.finish(second, true);
        assert_eq!(ids.to_acknowledge(), None);
        assert!(!ids.all_are_finished());
        ids.finish(first, true);
        assert_eq!(ids.to_acknowledge(), Some(third));
        assert!(ids.all_are_finished());
    }

    #[test]
    fn an_id_that_the_cluster_never_saw_is_not_acknowledged() {
        let mut ids = Ids::default();
        let [first, second, third] = [(); 3].map(|()| ids.begin().unwrap());
        ids.finish(first, false);
        assert_eq!(ids.to_acknowledge(), None);
        ids.finish(second, true);
        ids.finish(third, false);
        assert_eq!(ids.to_acknowledge(), Some(second));
    }

    #[test]
    fn a_session_is_full_before_the_cluster_rejects_its_ids() {
        let mut ids = Ids::default();
        let held = ids.begin().unwrap();
        while let Some(id) = ids.begin() {
            ids.finish(id, true);
        }
        assert_eq!(ids.last, Ids::SPAN_MAX);
        ids.finish(held, true);
        assert!(ids.are_piling_up());
        ids.acknowledge(ids.to_acknowledge().unwrap());
        assert!(ids.begin().is_some() && !ids.are_piling_up());
    }
}
