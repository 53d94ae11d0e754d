//! Load shedding helpers for checkout and the box office: computes `Retry-After`, and logs overloads.

use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::metrics::{counter::Counter, gauge::Gauge};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

const REPORT_INTERVAL: Duration = Duration::from_secs(5);
const RETRY_AFTER_MIN: Duration = Duration::from_secs(1);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);
/// An overload counts as over after this time without a rejection.
const OVERLOAD_ENDS_AFTER: Duration = Duration::from_secs(5);

/// Measures how long an overload has lasted. A rejected client should wait equally long, within limits.
///
/// If all clients came back after a second, their number would grow until the shop did nothing but reject
/// them.
#[derive(Debug, Default)]
pub struct OverloadClock(Mutex<Option<Overload>>);

/// A series of rejections that are less than [`OVERLOAD_ENDS_AFTER`] apart.
#[derive(Debug, Clone, Copy)]
struct Overload {
    first_rejection: Instant,
    last_rejection: Instant,
}

impl OverloadClock {
    /// Records a rejection, and returns its `Retry-After`.
    pub fn reject(&self) -> Duration {
        let mut overload = self.0.lock();
        let now = Instant::now();
        let first_rejection = match *overload {
            Some(ongoing) if now - ongoing.last_rejection < OVERLOAD_ENDS_AFTER => ongoing.first_rejection,
            _ => now,
        };
        *overload = Some(Overload { first_rejection, last_rejection: now });

        let overload_duration = now - first_rejection;
        overload_duration.clamp(RETRY_AFTER_MIN, RETRY_AFTER_MAX)
    }
}

/// Logs a warning every few seconds while `rejected` grows, until the shutdown. `waiting` is the length of
/// the instance's queue, if it has one.
///
/// A line for each rejection would flood the log, and take CPU time from the requests that were admitted.
pub async fn report_overload(
    instance: &str,
    rejected: &Counter,
    waiting: Option<&Gauge>,
    shutdown: &CancellationToken,
) {
    let mut reported = 0;
    while shutdown.run_until_cancelled(sleep(REPORT_INTERVAL)).await.is_some() {
        let newly_rejected = rejected.get() - reported;
        reported += newly_rejected;
        if newly_rejected > 0 {
            tracing::warn!(
                service.instance = %instance,
                waiting = waiting.map(Gauge::get),
                refused = newly_rejected,
                "overloaded: requests were rejected with 503, and their clients must retry"
            );
        }
    }
}
