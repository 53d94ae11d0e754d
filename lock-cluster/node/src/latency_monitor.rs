//! Monitors disk and peer latency, and logs each slow period once instead of at every sample.
//!
//! The operator needs the latency to choose `--max-round-trip`, so it is reported again whenever it doubles.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster_log::log_cluster;
use crate::timing::{SETTING, Timing, advice};

/// Consecutive samples within the limit needed to end a slow period and re-arm the warning.
const RECOVERY_SAMPLES: u32 = 30;
const DISK_CHECK_EVERY: Duration = Duration::from_secs(1);
/// The default `--max-round-trip` plus a wide margin, because even a single slow write is reported.
const WRITE_SLOW: Duration = Duration::from_millis(500);
/// A member fails its readiness check once a write has been pending for this long.
const WRITE_STALLED: Duration = Duration::from_secs(3);

/// A latency alarm with hysteresis: detects the start and end of a slow period in a series of samples.
pub(crate) struct LatencyMonitor {
    limit: Duration,
    slow_in_a_row: u32,
    /// The last reported latency; `None` outside a slow period.
    reported: Option<Duration>,
    /// Consecutive samples that were slow enough to report, and consecutive samples within the limit.
    slow: u32,
    in_time: u32,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LatencyChange {
    Slower,
    Recovered,
}

impl LatencyMonitor {
    /// A slow period begins after `slow_in_a_row` consecutive samples above `limit`.
    pub(crate) fn new(limit: Duration, slow_in_a_row: u32) -> Self {
        Self { limit, slow_in_a_row, reported: None, slow: 0, in_time: 0 }
    }

    pub(crate) fn observe(&mut self, time: Duration) -> Option<LatencyChange> {
        let is_reportable = time > self.reported.map_or(self.limit, |reported| 2 * reported);
        self.slow = if is_reportable { self.slow + 1 } else { 0 };
        self.in_time = if time > self.limit { 0 } else { self.in_time.saturating_add(1) };
        if self.slow >= self.slow_in_a_row {
            self.reported = Some(time);
            self.slow = 0;
            return Some(LatencyChange::Slower);
        }
        if self.reported.is_some() && self.in_time >= RECOVERY_SAMPLES {
            self.reported = None;
            return Some(LatencyChange::Recovered);
        }
        None
    }
}

/// Measures the latency of log flushes, which run one at a time. Clones share the measurements.
#[derive(Clone, Default)]
pub(crate) struct DiskMonitor(Arc<Mutex<Writes>>);

#[derive(Default)]
struct Writes {
    /// When the write in progress began.
    begun: Option<Instant>,
    /// The longest write completed since the last check.
    longest: Option<Duration>,
}

impl DiskMonitor {
    pub(crate) fn begin_write(&self) {
        self.writes().begun = Some(Instant::now());
    }

    pub(crate) fn end_write(&self) {
        let mut writes = self.writes();
        let took = writes.begun.take().map(|begun| begun.elapsed());
        writes.longest = writes.longest.max(took);
    }

    /// Fails while the disk is stalled.
    pub(crate) fn check(&self, timing: Timing) -> Result<(), String> {
        let waiting = self.writes().begun.map(|begun| begun.elapsed());
        match waiting.filter(|waiting| *waiting > timing.scale(WRITE_STALLED)) {
            Some(waiting) => Err(format!("a write has waited {} ms for the disk", waiting.as_millis())),
            None => Ok(()),
        }
    }

    /// Logs when the disk of the member `id` becomes slow or stalls, until it is dropped.
    pub(crate) async fn report(self, id: u64, timing: Timing) {
        let mut latency = LatencyMonitor::new(timing.scale(WRITE_SLOW), 1);
        let mut has_stalled = false;
        // Elapsed time cannot distinguish a slow disk from a paused process.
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
            match latency.observe(longest) {
                Some(LatencyChange::Slower) => log_cluster!(
                    WARN,
                    id,
                    "the disk of member {id} is slow, {or_paused}: a write took {} ms. The cluster may fail \
                     to grant locks. {}",
                    longest.as_millis(),
                    advice(longest)
                ),
                Some(LatencyChange::Recovered) => {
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
        let mut latency = LatencyMonitor::new(Duration::from_millis(300), 3);
        let mut observe =
            |ms, times| Vec::from_iter((0..times).filter_map(|_| latency.observe(Duration::from_millis(ms))));
        assert_eq!(observe(400, 2), []);
        assert_eq!(observe(300, 1), []);
        assert_eq!(observe(400, 2), []);
        assert_eq!(observe(400, 100), [LatencyChange::Slower]);
        assert_eq!(observe(300, RECOVERY_SAMPLES - 1), []);
        assert_eq!(observe(400, 5), []);
        assert_eq!(observe(300, 100), [LatencyChange::Recovered]);
        assert_eq!(observe(400, 3), [LatencyChange::Slower]);
        assert_eq!(observe(800, 9), []);
        assert_eq!(observe(801, 9), [LatencyChange::Slower]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_disk_has_stalled_only_while_its_write_is_overdue() {
        let (disk, timing) = (DiskMonitor::default(), Timing::default());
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
