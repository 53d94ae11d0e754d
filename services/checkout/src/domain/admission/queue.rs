//! [`Queues`]: a bounded FIFO queue for each event, and the event permits that it hands out.
//!
//! Admission control lets a purchase start only with one of its event's permits. Purchases wait for them in
//! tokio's fair semaphore, which keeps the order. This file counts the waiters, and limits their number.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use prometheus_client::metrics::gauge::Gauge;
use ticketing_types::checkout::EVENT_PERMITS;
use ticketing_types::{ChargeStrategy, EventId, Strategy};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::domain::purchase::Purchase;

/// The length of a queue under sustained overload.
pub(super) const QUEUE_MAX: usize = 512;
/// A queue accepts this many more waiters once, so that a burst of 1,000 is served however slowly it arrives.
/// The allowance is renewed when the queue shrinks to half of [`QUEUE_MAX`].
pub(super) const BURST_ALLOWANCE: usize = 512;
/// The limit on waiters across all queues.
pub(super) const WAITING_MAX: i64 = 1280;
/// Long queues stop growing at this total, or two stuck events would keep out the buyers of all others.
const WAITING_MAX_FOR_LONG_QUEUES: i64 = 1024;
/// A queue with at least this many waiters counts as long.
pub(super) const LONG_QUEUE_MIN: usize = 64;

/// Identifies a queue. An event has one per combination of locking strategies, so that `atomic` still sells
/// while the lock cluster is down.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct QueueName {
    pub(super) event_id: EventId,
    strategy: Strategy,
    charge_strategy: ChargeStrategy,
}

impl QueueName {
    /// A cart uses the queue of its first event.
    pub(super) fn for_purchase(purchase: &Purchase) -> Self {
        Self {
            event_id: purchase.order.items.lines()[0].event_id.clone(),
            strategy: purchase.terms.strategy,
            charge_strategy: purchase.terms.charge_strategy,
        }
    }
}

/// The queues that are in use.
#[derive(Debug, Default)]
pub(super) struct Queues {
    pub(super) by_name: Mutex<HashMap<QueueName, Queue>>,
    /// The number of waiters in all queues.
    pub(super) waiting: Gauge,
}

#[derive(Debug)]
pub(super) struct Queue {
    permits: Arc<Semaphore>,
    guard_count: usize,
    waiting: usize,
    /// What is left of [`BURST_ALLOWANCE`].
    burst_allowance: usize,
}

/// Keeps a queue in the map. Dropping the last guard removes the queue.
#[derive(Debug)]
pub(super) struct QueueGuard {
    queues: Arc<Queues>,
    name: QueueName,
}

/// Allows one purchase of the event to start, and keeps the queue in the map until it is dropped.
#[derive(Debug)]
pub(crate) struct EventPermit {
    _permit: OwnedSemaphorePermit,
    _queue: Arc<QueueGuard>,
}

/// Counts a purchase as waiting, until it is dropped.
pub(super) struct Waiter<'a> {
    queue: &'a QueueGuard,
    /// The number of waiters that were ahead of this one when it arrived.
    pub(super) position: usize,
}

impl Queues {
    pub(super) fn get_or_create(self: &Arc<Self>, name: &QueueName) -> Arc<QueueGuard> {
        let mut queues = self.by_name.lock();
        let queue = queues.entry(name.clone()).or_insert_with(|| Queue {
            permits: Arc::new(Semaphore::new(EVENT_PERMITS)),
            guard_count: 0,
            waiting: 0,
            burst_allowance: BURST_ALLOWANCE,
        });
        queue.guard_count += 1;
        Arc::new(QueueGuard { queues: self.clone(), name: name.clone() })
    }
}

impl QueueGuard {
    pub(super) async fn acquire(self: &Arc<Self>) -> EventPermit {
        let permits = self.lock().permits.clone();
        let permit = permits.acquire_owned().await.expect("the semaphore is never closed");
        EventPermit { _permit: permit, _queue: self.clone() }
    }

    /// Counts one more waiter. Returns `None` if this queue is full, or if all queues together are.
    pub(super) fn add_waiter(&self) -> Option<Waiter<'_>> {
        let mut queue = self.lock();
        let position = queue.waiting;

        let total_max = if position < LONG_QUEUE_MIN { WAITING_MAX } else { WAITING_MAX_FOR_LONG_QUEUES };
        if self.queues.waiting.get() >= total_max {
            return None;
        }
        if position >= QUEUE_MAX {
            queue.burst_allowance = queue.burst_allowance.checked_sub(1)?;
        }

        queue.waiting += 1;
        self.queues.waiting.inc();
        Some(Waiter { queue: self, position })
    }

    fn lock(&self) -> MappedMutexGuard<'_, Queue> {
        let queues = self.queues.by_name.lock();
        MutexGuard::map(queues, |queues| queues.get_mut(&self.name).expect("a guard keeps its queue"))
    }
}

impl Drop for QueueGuard {
    fn drop(&mut self) {
        let mut queues = self.queues.by_name.lock();
        let queue = queues.get_mut(&self.name).expect("a guard keeps its queue");
        queue.guard_count -= 1;
        if queue.guard_count == 0 {
            queues.remove(&self.name);
        }
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let mut queue = self.queue.lock();
        queue.waiting -= 1;
        self.queue.queues.waiting.dec();
        if queue.waiting <= QUEUE_MAX / 2 {
            queue.burst_allowance = BURST_ALLOWANCE;
        }
    }
}
