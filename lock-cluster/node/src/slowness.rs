//! Notices a slow disk or member, and makes sure that the log reports it only once.
//!
//! The operator needs the time to choose a setting. So a time that has doubled is reported again.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::timing::{Timing, advice};

/// After so many measurements in time, the next slow one is reported again.
const IN_TIME_IN_A_ROW: u32 = 30;
const DISK_CHECK_EVERY: Duration = Duration::from_secs(1);
/// A write may wait for the one before it, so this is twice the setting, and a margin.
const WRITE_SLOW: Duration = Duration::from_millis(750);
/// A member whose write has waited for so long is not ready.
const WRITE_STALLED: Duration = Duration::from_secs(3);

/// Turns a series of measurements into the beginning and the end of a slow period.
pub(crate) struct Slowness {
    limit: Duration,
    slow_in_a_row: u32,
    /// The last time that was reported, during a slow period.
    reported: Option<Duration>,
    /// How many of the last measurements were slow enough for a report, and how many were in time.
    slow: u32,
    in_time: u32,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Slower,
    InTime,
}

impl Slowness {
    /// A slow period begins after so many measurements in a row above the limit.
    pub(crate) fn new(limit: Duration, slow_in_a_row: u32) -> Self {
        Self { limit, slow_in_a_row, reported: None, slow: 0, in_time: 0 }
    }

    pub(crate) fn note(&mut self, time: Duration) -> Option<Change> {
        let is_news = time > self.reported.map_or(self.limit, |reported| 2 * reported);
        self.slow = if is_news { self.slow + 1 } else { 0 };
        self.in_time = if time > self.limit { 0 } else { self.in_time.saturating_add(1) };
        if self.slow >= self.slow_in_a_row {
            (self.reported, self.slow) = (Some(time), 0);
            return Some(Change::Slower);
        }
        self.reported.take_if(|_| self.in_time >= IN_TIME_IN_A_ROW).map(|_| Change::InTime)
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
        let mut slowness = Slowness::new(timing.scale(WRITE_SLOW), 1);
        loop {
            sleep(DISK_CHECK_EVERY).await;
            let ended = self.writes().longest.take();
            // A write that does not end is reported once, and again with its whole time.
            let waiting = self.waiting().filter(|_| slowness.reported.is_none());
            let Some(longest) = ended.max(waiting) else { continue };
            match slowness.note(longest) {
                Some(Change::Slower) => tracing::warn!(
                    "the disk of member {id} is slow: a write has waited {} ms{}. The cluster may fail to grant locks. {}",
                    longest.as_millis(),
                    if waiting > ended { " so far" } else { "" },
                    // The wait may include the write before it.
                    advice(longest / 2)
                ),
                Some(Change::InTime) => tracing::info!("the disk of member {id} writes in time again"),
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
        let mut slowness = Slowness::new(Duration::from_millis(300), 3);
        let mut note =
            |ms, times| Vec::from_iter((0..times).filter_map(|_| slowness.note(Duration::from_millis(ms))));
        assert_eq!((note(400, 2), note(300, 1), note(400, 2)), (vec![], vec![], vec![]));
        assert_eq!(note(400, 100), [Change::Slower]);
        assert_eq!((note(300, IN_TIME_IN_A_ROW - 1), note(400, 5)), (vec![], vec![]));
        assert_eq!(note(300, 100), [Change::InTime]);
        assert_eq!(note(400, 3), [Change::Slower]);
        assert_eq!((note(800, 9), note(801, 9)), (vec![], vec![Change::Slower]));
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
