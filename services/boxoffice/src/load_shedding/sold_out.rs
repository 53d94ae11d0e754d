//! [`SoldOutQueue`]: forwards only a few requests for sold-out events at once.
//!
//! Checkout answers these requests without a permit, but each costs CPU time. Hundreds of them would fill its
//! scheduler's run queue, and a real purchase would wait behind them at each of its steps. So they wait here,
//! where waiting costs nothing.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

/// The concurrency limit for all sold-out events together. Doubling it doubles the latency of other events'
/// purchases.
pub(super) const FORWARDED_MAX: usize = 16;
/// The maximum queue length. A burst of 1,000 must fit.
pub(super) const WAITING_MAX: usize = 1024;
/// After this wait, a request is forwarded without a permit. The permit holders may be stuck behind a lock.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(10);
/// How long an event counts as sold out after checkout last said so. Its database may have been replaced.
pub(super) const SOLD_OUT_FOR: Duration = Duration::from_secs(10);

pub(super) struct SoldOutQueue {
    /// The admission queues whose event is sold out, and when each entry expires.
    sold_out: Mutex<HashMap<u64, Instant>>,
    permits: Semaphore,
    waiting: Semaphore,
}

#[derive(Debug)]
pub(super) struct QueueFull;

impl SoldOutQueue {
    pub(super) fn new() -> Self {
        Self {
            sold_out: Mutex::default(),
            permits: Semaphore::new(FORWARDED_MAX),
            waiting: Semaphore::new(WAITING_MAX),
        }
    }

    pub(super) fn note_sold_out(&self, queue: u64) {
        let now = Instant::now();
        let mut sold_out = self.sold_out.lock();
        let is_new = sold_out.insert(queue, now + SOLD_OUT_FOR).is_none();
        if is_new {
            sold_out.retain(|_, until| now < *until);
        }
    }

    /// Waits for a permit in FIFO order, if the event is sold out. `None` means that none is needed.
    pub(super) async fn acquire(&self, queue: u64) -> Result<Option<SemaphorePermit<'_>>, QueueFull> {
        let is_sold_out = self.sold_out.lock().get(&queue).is_some_and(|until| Instant::now() < *until);
        if !is_sold_out {
            return Ok(None);
        }
        let _waiting = self.waiting.try_acquire().map_err(|_| QueueFull)?;
        let permit = timeout(WAIT_MAX, self.permits.acquire()).await.ok();
        Ok(permit.map(|permit| permit.expect("the semaphore is never closed")))
    }
}
