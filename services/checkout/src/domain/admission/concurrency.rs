//! [`ConcurrencyLimit`]: caps the running purchases of an instance at 250, or at 36 if its CPU is saturated.
//!
//! A purchase that waits for a slow card costs nothing, so an instance needs room for hundreds. But if
//! hundreds compete for a weak CPU, their calls time out, and the retries leave no time for a sale.
//!
//! One monitor tells these cases apart by *scheduler lag*: how late short timers fire. A saturated CPU delays
//! them, and a slow card or lock cannot.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};

/// The limit while the CPU keeps up.
pub(super) const RUNNING_MAX: usize = 250;
/// The limit while the scheduler lags. It exceeds the permits of one event, to leave room for other events.
pub(super) const RUNNING_MAX_UNDER_LAG: usize = 36;

/// The pause between two measurements (*probes*) of the scheduler lag.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_millis(50);
/// A probe runs this many 1 ms timers in a row, because a single one may be on time by luck.
const PROBE_TIMERS: u32 = 4;
/// The scheduler lags if a probe takes longer.
const PROBE_TIME_MAX: Duration = Duration::from_millis(60);

/// A fair semaphore whose size can change.
#[derive(Debug)]
pub(super) struct ConcurrencyLimit {
    pub(super) semaphore: Arc<Semaphore>,
    size: Mutex<Size>,
}

#[derive(Debug)]
struct Size {
    /// The permits that exist, free or held. After the limit has dropped, held ones can exceed it.
    permits: usize,
    limit: usize,
}

/// Allows one purchase to run. When dropped, it returns to the semaphore, or is discarded if more permits
/// exist than the limit now allows.
#[derive(Debug)]
pub(super) struct InstancePermit {
    /// Always `Some` until `drop` takes it.
    permit: Option<OwnedSemaphorePermit>,
    owner: Arc<ConcurrencyLimit>,
}

impl ConcurrencyLimit {
    /// Starts with the lower limit, and spawns the lag monitor, which ends when this value is dropped.
    pub(super) fn start() -> Arc<Self> {
        let limit = RUNNING_MAX_UNDER_LAG;
        let semaphore = Arc::new(Semaphore::new(limit));
        let size = Mutex::new(Size { permits: limit, limit });
        let concurrency = Arc::new(Self { semaphore, size });
        tokio::spawn(monitor_lag(Arc::downgrade(&concurrency)));
        concurrency
    }

    pub(super) async fn acquire(self: &Arc<Self>) -> InstancePermit {
        let permit = self.semaphore.clone().acquire_owned().await.expect("the semaphore is never closed");
        InstancePermit { permit: Some(permit), owner: self.clone() }
    }

    /// Returns the number of permits that are held.
    pub(super) fn running(&self) -> usize {
        let size = self.size.lock();
        size.permits.saturating_sub(self.semaphore.available_permits())
    }

    fn set_limit(&self, limit: usize) {
        let mut size = self.size.lock();
        size.limit = limit;
        if size.permits < limit {
            self.semaphore.add_permits(limit - size.permits);
            size.permits = limit;
        } else {
            // Only free permits can be removed now. The rest are removed when their holders drop them.
            let excess = size.permits - limit;
            size.permits -= self.semaphore.forget_permits(excess);
        }
    }
}

impl Drop for InstancePermit {
    fn drop(&mut self) {
        let mut size = self.owner.size.lock();
        if let Some(permit) = self.permit.take()
            && size.permits > size.limit
        {
            permit.forget();
            size.permits -= 1;
        }
    }
}

/// Adjusts the limit to the scheduler lag. An idle instance returns to the lower limit without a probe.
async fn monitor_lag(concurrency: Weak<ConcurrencyLimit>) {
    while let Some(concurrency) = concurrency.upgrade() {
        let running = concurrency.running();
        if running == 0 || is_scheduler_lagging().await {
            concurrency.set_limit(RUNNING_MAX_UNDER_LAG);
        } else {
            // The probe shows only that the CPU copes with the present load, so the limit rises in steps.
            concurrency.set_limit(RUNNING_MAX.min(running + RUNNING_MAX_UNDER_LAG));
        }
        sleep(PROBE_INTERVAL).await;
    }
}

async fn is_scheduler_lagging() -> bool {
    let started = Instant::now();
    for _ in 0..PROBE_TIMERS {
        sleep(Duration::from_millis(1)).await;
    }
    started.elapsed() > PROBE_TIME_MAX
}
