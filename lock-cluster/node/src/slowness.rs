//! Notices a slow disk or member, and makes sure that the log reports it only once.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::timing::{SETTING, Timing};

/// After so many measurements in time, the next slow one is reported again.
const IN_TIME_IN_A_ROW: u32 = 30;
const DISK_CHECK_EVERY: Duration = Duration::from_secs(1);
/// A write may wait for the one before it, so this is twice the setting, and a margin.
const WRITE_SLOW: Duration = Duration::from_millis(750);
/// A member whose write has waited for so long is not ready.
const WRITE_STALLED: Duration = Duration::from_secs(3);

/// Turns a series of measurements into the beginning and the end of a slow period.
pub(crate) struct Slowness {
    slow_in_a_row: u32,
    is_slow: bool,
    /// The last measurements that all contradict `is_slow`.
    contrary: u32,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Began,
    Ended,
}

impl Slowness {
    /// A slow period begins after so many slow measurements in a row.
    pub(crate) fn after(slow_in_a_row: u32) -> Self {
        Self { slow_in_a_row, is_slow: false, contrary: 0 }
    }

    pub(crate) fn note(&mut self, is_slow: bool) -> Option<Change> {
        self.contrary = if is_slow == self.is_slow { 0 } else { self.contrary + 1 };
        let (needed, change) =
            if is_slow { (self.slow_in_a_row, Change::Began) } else { (IN_TIME_IN_A_ROW, Change::Ended) };
        if self.contrary < needed {
            return None;
        }
        (self.is_slow, self.contrary) = (is_slow, 0);
        Some(change)
    }
}

/// Measures how long the log's writes wait for the disk. Clones share the measurements.
#[derive(Clone, Default)]
pub(crate) struct DiskWatch(Arc<Mutex<Writes>>);

#[derive(Default)]
struct Writes {
    /// When each write in progress began. They end in this order.
    begun: VecDeque<Instant>,
    /// The longest one that has ended since the last check.
    longest: Option<Duration>,
}

impl DiskWatch {
    pub(crate) fn begin_write(&self) {
        self.writes().begun.push_back(Instant::now());
    }

    pub(crate) fn end_write(&self) {
        let mut writes = self.writes();
        let took = writes.begun.pop_front().map(|begun| begun.elapsed());
        writes.longest = writes.longest.max(took);
    }

    /// Returns for how long the oldest write in progress has waited.
    fn waiting(&self) -> Option<Duration> {
        self.writes().begun.front().map(Instant::elapsed)
    }

    /// Fails while the disk has stalled.
    pub(crate) fn check(&self, timing: Timing) -> Result<(), String> {
        match self.waiting().filter(|waiting| *waiting > timing.scale(WRITE_STALLED)) {
            Some(waiting) => Err(format!("a write has waited {} ms for the disk", waiting.as_millis())),
            None => Ok(()),
        }
    }

    /// Logs when the disk of the member `id` becomes slow, until it is dropped.
    pub(crate) async fn report(self, id: u64, timing: Timing) {
        let mut slowness = Slowness::after(1);
        loop {
            sleep(DISK_CHECK_EVERY).await;
            let ended = self.writes().longest.take();
            let Some(longest) = ended.max(self.waiting()) else { continue };
            match slowness.note(longest > timing.scale(WRITE_SLOW)) {
                Some(Change::Began) => tracing::warn!(
                    "the disk of member {id} is slow: a write has waited {} ms. The cluster may fail to grant \
                     locks. If this is usual for your disk, raise {SETTING} to that time on all members",
                    longest.as_millis()
                ),
                Some(Change::Ended) => tracing::info!("the disk of member {id} writes in time again"),
                None => {}
            }
        }
    }

    fn writes(&self) -> MutexGuard<'_, Writes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_period_is_reported_once_even_if_some_answers_are_in_time() {
        let mut slowness = Slowness::after(3);
        let mut note = |is_slow, times| Vec::from_iter((0..times).filter_map(|_| slowness.note(is_slow)));
        assert_eq!((note(true, 2), note(false, 1), note(true, 2)), (vec![], vec![], vec![]));
        assert_eq!(note(true, 100), [Change::Began]);
        assert_eq!((note(false, IN_TIME_IN_A_ROW - 1), note(true, 5)), (vec![], vec![]));
        assert_eq!(note(false, 100), [Change::Ended]);
        assert_eq!(note(true, 3), [Change::Began]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_disk_has_stalled_only_while_its_oldest_write_is_overdue() {
        let (disk, timing) = (DiskWatch::default(), Timing::default());
        disk.begin_write();
        sleep(WRITE_STALLED).await;
        disk.begin_write();
        assert_eq!(disk.check(timing), Ok(()));
        sleep(Duration::from_secs(1)).await;
        assert_eq!(disk.check(timing).unwrap_err(), "a write has waited 4000 ms for the disk");
        assert_eq!(disk.check("1s".parse().unwrap()), Ok(()));
        disk.end_write();
        assert_eq!(disk.check(timing), Ok(()));
    }
}
