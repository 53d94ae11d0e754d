//! Cluster time: the clock by which sessions and waits expire.
//!
//! All replicas must agree on the time, and wall clocks jump and differ. So the leader of a term stamps each
//! batch with
//!
//! > the cluster time at which the first entry of its term was applied
//! > + the time that has passed since then on its own monotonic clock
//!
//! and applying the batch keeps the later of that and the time in the state. Therefore time never goes back.
//! During an election it stands still, which makes sessions live longer and never shorter. A leader that was
//! replaced during a pause cannot expire sessions when it resumes: the other members have a higher term, and
//! reject its entries.
//!
//! Before its first entry is applied, a new leader does not know the time. Its batches carry zero, "no time
//! has passed".

use std::sync::{Mutex, PoisonError};

use lock_core::ClusterTime;

use crate::runtime::ServiceRt;

/// The clock of one member. It also runs on followers, because any of them may lead next.
pub struct ClusterClock<R: ServiceRt> {
    start: Mutex<Option<TermStart<R>>>,
}

/// When a term's first entry was applied, in cluster time and in local time.
struct TermStart<R: ServiceRt> {
    term: u64,
    cluster_time: ClusterTime,
    applied_at: R::Instant,
}

impl<R: ServiceRt> Default for ClusterClock<R> {
    fn default() -> Self {
        Self { start: Mutex::new(None) }
    }
}

impl<R: ServiceRt> ClusterClock<R> {
    /// Records that an entry of `term` was applied. The first one of a term sets the clock to `cluster_time`.
    pub(crate) fn on_entry_applied(&self, term: u64, cluster_time: impl FnOnce() -> ClusterTime) {
        let mut start = self.start.lock().unwrap_or_else(PoisonError::into_inner);
        if start.as_ref().is_none_or(|start| start.term < term) {
            *start = Some(TermStart { term, cluster_time: cluster_time(), applied_at: R::now() });
        }
    }

    /// The time for the leader of `term`; `None` before an entry of that term was applied.
    pub(crate) fn now(&self, term: u64) -> Option<ClusterTime> {
        let start = self.start.lock().unwrap_or_else(PoisonError::into_inner);
        let start = start.as_ref().filter(|start| start.term == term)?;
        let elapsed_ms = u64::try_from(R::since(start.applied_at).as_millis()).unwrap_or(u64::MAX);
        Some(start.cluster_time.plus_ms(elapsed_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Tokio;

    fn at(ms: u64) -> ClusterTime {
        ClusterTime::from_ms(ms)
    }

    #[test]
    fn a_new_leader_continues_from_the_applied_cluster_time() {
        let clock = ClusterClock::<Tokio>::default();
        assert_eq!(clock.now(1), None, "nothing applied yet");
        clock.on_entry_applied(1, || at(5_000));
        let now = clock.now(1).unwrap();
        // The clock runs in real time, so allow a minute for a slow machine.
        assert!((at(5_000)..at(65_000)).contains(&now), "{now}");
        assert_eq!(clock.now(2), None, "the next term's leader has not applied anything");
    }

    #[test]
    fn only_the_first_entry_of_a_term_sets_the_clock() {
        let clock = ClusterClock::<Tokio>::default();
        clock.on_entry_applied(3, || at(1_000_000));
        clock.on_entry_applied(3, || at(9_000_000));
        clock.on_entry_applied(2, || at(8_000_000));
        assert!(clock.now(3).unwrap() < at(2_000_000));
        assert_eq!(clock.now(2), None);
    }
}
