//! [`SoldOutQueue`]: forwards only a few requests for sold-out events at once.
//!
//! Checkout exempts these requests from its admission control, but each costs CPU time. Hundreds of them
//! would fill its scheduler's run queue, and a real purchase would wait behind them at each of its steps. So
//! they wait here in the box office, where waiting uses no CPU time.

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
/// After this wait, a request is forwarded without a permit, in case the holders are stuck on a lock.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(10);
/// How long an event counts as sold out after checkout last said so. The entry must expire, because the
/// database may be replaced.
pub(super) const SOLD_OUT_TTL: Duration = Duration::from_secs(10);

/// One queue for the requests of all sold-out events.
pub(super) struct SoldOutQueue {
    /// The hashes of checkout's admission queues whose event is sold out, and when each entry expires.
    sold_out: Mutex<HashMap<u64, Instant>>,
    /// Enforces [`FORWARDED_MAX`].
    permits: Semaphore,
    /// Enforces [`WAITING_MAX`].
    waiting_slots: Semaphore,
}

/// The error when [`WAITING_MAX`] requests are already waiting.
#[derive(Debug)]
pub(super) struct QueueFull;

impl SoldOutQueue {
    pub(super) fn new() -> Self {
        Self {
            sold_out: Mutex::default(),
            permits: Semaphore::new(FORWARDED_MAX),
            waiting_slots: Semaphore::new(WAITING_MAX),
        }
    }

    /// Marks the event of an admission queue as sold out for [`SOLD_OUT_TTL`].
    pub(super) fn note_sold_out(&self, queue_hash: u64) {
        let now = Instant::now();
        let mut sold_out = self.sold_out.lock();
        let is_new = sold_out.insert(queue_hash, now + SOLD_OUT_TTL).is_none();
        // Evict expired entries only when the map grows.
        if is_new {
            sold_out.retain(|_, expires_at| now < *expires_at);
        }
    }

    /// Waits for a permit in FIFO order, if the event is sold out. `None` means that the request may be
    /// forwarded without one: the event is not sold out, or [`WAIT_MAX`] has passed.
    pub(super) async fn acquire(&self, queue_hash: u64) -> Result<Option<SemaphorePermit<'_>>, QueueFull> {
        let is_sold_out =
            self.sold_out.lock().get(&queue_hash).is_some_and(|expires_at| Instant::now() < *expires_at);
        if !is_sold_out {
            return Ok(None);
        }

        let _slot = self.waiting_slots.try_acquire().map_err(|_| QueueFull)?;
        match timeout(WAIT_MAX, self.permits.acquire()).await {
            Ok(permit) => Ok(Some(permit.expect("the semaphore is never closed"))),
            Err(_elapsed) => Ok(None),
        }
    }
}
