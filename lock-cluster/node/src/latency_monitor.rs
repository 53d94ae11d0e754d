//! Monitors disk and peer latency, and logs each slow period once instead of at every sample.
//!
//! The operator needs the latency to choose `--max-round-trip`, so it is reported again if it more than
//! doubles.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster_log::log_cluster;
use crate::timing::{ROUND_TRIP_FLAG, Timing, advice};

/// Consecutive samples within the limit needed to end a slow period and re-arm the warning.
const RECOVERY_SAMPLES: u32 = 30;
const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The default `--max-round-trip` plus a wide margin, because even a single slow write is reported.
const SLOW_WRITE_THRESHOLD: Duration = Duration::from_millis(500);
/// A member fails its readiness check once a write has been pending for this long.
const STALLED_WRITE_THRESHOLD: Duration = Duration::from_secs(3);

/// A latency alarm with hysteresis: detects the start and end of a slow period in a series of samples.
pub(crate) struct LatencyMonitor {
    limit: Duration,
    samples_to_report: u32,
    /// The last reported latency; `None` outside a slow period.
    reported: Option<Duration>,
    /// Consecutive samples that were slow enough to report.
    slow_streak: u32,
    /// Consecutive samples within the limit.
    healthy_streak: u32,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LatencyChange {
    /// A slow period has begun, or the latency has more than doubled since the last report.
    Slower,
    /// The slow period has ended.
    Recovered,
}

impl LatencyMonitor {
    /// A slow period begins after `samples_to_report` consecutive samples above `limit`.
    pub(crate) fn new(limit: Duration, samples_to_report: u32) -> Self {
        Self { limit, samples_to_report, reported: None, slow_streak: 0, healthy_streak: 0 }
    }

    /// Records a sample, and returns the change to report, if any.
    pub(crate) fn observe(&mut self, latency: Duration) -> Option<LatencyChange> {
        let report_threshold = self.reported.map_or(self.limit, |reported| 2 * reported);
        self.slow_streak = if latency > report_threshold { self.slow_streak + 1 } else { 0 };
        self.healthy_streak = if latency > self.limit { 0 } else { self.healthy_streak.saturating_add(1) };

        if self.slow_streak >= self.samples_to_report {
            self.reported = Some(latency);
            self.slow_streak = 0;
            return Some(LatencyChange::Slower);
        }
        if self.reported.is_some() && self.healthy_streak >= RECOVERY_SAMPLES {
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
    started_at: Option<Instant>,
    /// The longest write completed since the last check.
    longest: Option<Duration>,
}

impl DiskMonitor {
    pub(crate) fn begin_write(&self) {
        self.writes().started_at = Some(Instant::now());
    }

    pub(crate) fn end_write(&self) {
        let mut writes = self.writes();
        let latency = writes.started_at.take().map(|started_at| started_at.elapsed());
        writes.longest = writes.longest.max(latency);
    }

    /// Fails while the disk is stalled.
    pub(crate) fn check(&self, timing: Timing) -> Result<(), String> {
        let Some(started_at) = self.writes().started_at else { return Ok(()) };
        let elapsed = started_at.elapsed();
        if elapsed > timing.scale(STALLED_WRITE_THRESHOLD) {
            return Err(format!("a write has waited {} ms for the disk", elapsed.as_millis()));
        }
        Ok(())
    }

    /// Logs when the disk of the member `id` becomes slow or stalls, until the future is dropped.
    pub(crate) async fn report(self, id: u64, timing: Timing) {
        let mut latency = LatencyMonitor::new(timing.scale(SLOW_WRITE_THRESHOLD), 1);
        let mut was_stalled = false;
        // Elapsed time cannot distinguish a slow disk from a paused process.
        let or_paused = "or its process was paused";
        loop {
            sleep(DISK_CHECK_INTERVAL).await;

            let stall = self.check(timing).err();
            if !was_stalled && let Some(stall) = &stall {
                log_cluster!(
                    WARN,
                    id,
                    "the disk of member {id} has stalled, {or_paused}: {stall}. The member is not ready \
                     until that write ends. Check the disk; a higher {ROUND_TRIP_FLAG} does not help"
                );
            }
            was_stalled = stall.is_some();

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
    fn a_slow_period_is_reported_once_even_if_some_responses_are_in_time() {
        let mut latency = LatencyMonitor::new(Duration::from_millis(300), 3);
        // Feeds in the same sample several times, and returns the reported changes.
        let mut observe =
            |ms, times| Vec::from_iter((0..times).filter_map(|_| latency.observe(Duration::from_millis(ms))));

        // A sample within the limit restarts the count of three slow ones.
        assert_eq!(observe(400, 2), []);
        assert_eq!(observe(300, 1), []);
        assert_eq!(observe(400, 2), []);
        assert_eq!(observe(400, 100), [LatencyChange::Slower]);

        // Likewise, a slow sample restarts the recovery.
        assert_eq!(observe(300, RECOVERY_SAMPLES - 1), []);
        assert_eq!(observe(400, 5), []);
        assert_eq!(observe(300, 100), [LatencyChange::Recovered]);

        // The next slow period is reported, and again once its latency has more than doubled.
        assert_eq!(observe(400, 3), [LatencyChange::Slower]);
        assert_eq!(observe(800, 9), []);
        assert_eq!(observe(801, 9), [LatencyChange::Slower]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_disk_has_stalled_only_while_its_write_is_overdue() {
        let disk = DiskMonitor::default();
        let timing = Timing::default();

        disk.begin_write();
        sleep(STALLED_WRITE_THRESHOLD).await;
        assert_eq!(disk.check(timing), Ok(()));

        sleep(Duration::from_secs(1)).await;
        assert_eq!(disk.check(timing).unwrap_err(), "a write has waited 4000 ms for the disk");
        let relaxed_timing: Timing = "1s".parse().unwrap();
        assert_eq!(disk.check(relaxed_timing), Ok(()));

        disk.end_write();
        assert_eq!(disk.check(timing), Ok(()));
    }
}
