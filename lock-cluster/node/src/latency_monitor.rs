//! Notices a slow disk or member, and makes sure that the log reports it only once.
//!
//! The operator needs the time to choose a setting. So a time that has doubled is reported again.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster_log::log_cluster;
use crate::timing::{SETTING, Timing, advice};

/// After so many measurements in time, the next slow one is reported again.
const IN_TIME_IN_A_ROW: u32 = 30;
const DISK_CHECK_EVERY: Duration = Duration::from_secs(1);
/// The setting, and a wide margin, because a single slow write is reported.
const WRITE_SLOW: Duration = Duration::from_millis(500);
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
            self.reported = Some(time);
            self.slow = 0;
            return Some(Change::Slower);
        }
        if self.reported.is_some() && self.in_time >= IN_TIME_IN_A_ROW {
            self.reported = None;
            return Some(Change::InTime);
        }
        None
    }
}

/// Measures the log's writes to the disk, of which one runs at a time. Clones share the measurements.
#[derive(Clone, Default)]
pub(crate) struct DiskWatch(Arc<Mutex<Writes>>);

#[derive(Default)]
struct Writes {
    /// When the write in progress began.
    begun: Option<Instant>,
    /// The longest one that has ended since the last check.
    longest: Option<Duration>,
}

impl DiskWatch {
    pub(crate) fn begin_write(&self) {
        self.writes().begun = Some(Instant::now());
    }

    pub(crate) fn end_write(&self) {
        let mut writes = self.writes();
        let took = writes.begun.take().map(|begun| begun.elapsed());
        writes.longest = writes.longest.max(took);
    }

    /// Fails while the disk has stalled.
    pub(crate) fn check(&self, timing: Timing) -> Result<(), String> {
        let waiting = self.writes().begun.map(|begun| begun.elapsed());
        match waiting.filter(|waiting| *waiting > timing.scale(WRITE_STALLED)) {
            Some(waiting) => Err(format!("a write has waited {} ms for the disk", waiting.as_millis())),
            None => Ok(()),
        }
    }

    /// Logs when the disk of the member `id` becomes slow or stalls, until it is dropped.
    pub(crate) async fn report(self, id: u64, timing: Timing) {
        let mut slowness = Slowness::new(timing.scale(WRITE_SLOW), 1);
        let mut has_stalled = false;
        // A clock cannot tell these two causes apart.
        let or_paused = "or its process was paused";
        loop {
            sleep(DISK_CHECK_EVERY).await;
            let stall = self.check(timing).err();
            if !has_stalled && let Some(stall) = &stall {
                log_cluster!(
                    WARN,
                    id,
                    "the disk of member {id} has stalled, {or_paused}: {stall}. The member is not ready \
                     until that write ends. Check the disk; a higher {SETTING} does not help"
                );
            }
            has_stalled = stall.is_some();
            let Some(longest) = self.writes().longest.take() else { continue };
            match slowness.note(longest) {
                Some(Change::Slower) => log_cluster!(
                    WARN,
                    id,
                    "the disk of member {id} is slow, {or_paused}: a write took {} ms. The cluster may fail \
                     to grant locks. {}",
                    longest.as_millis(),
                    advice(longest)
                ),
                Some(Change::InTime) => {
                    log_cluster!(RECOVERY, id, "the disk of member {id} writes in time again")
                }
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
    async fn a_disk_has_stalled_only_while_its_write_is_overdue() {
        let (disk, timing) = (DiskWatch::default(), Timing::default());
        disk.begin_write();
        sleep(WRITE_STALLED).await;
        assert_eq!(disk.check(timing), Ok(()));
        sleep(Duration::from_secs(1)).await;
        assert_eq!(disk.check(timing).unwrap_err(), "a write has waited 4000 ms for the disk");
        assert_eq!(disk.check("1s".parse().unwrap()), Ok(()));
        disk.end_write();
        assert_eq!(disk.check(timing), Ok(()));
    }
}
