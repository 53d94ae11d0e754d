//! [`Queues`]: a bounded FIFO queue for each event, and the event permits that it hands out.
//!
//! The order is that of tokio's fair semaphore. This file counts the waiters, and limits their number.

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
/// The allowance is renewed when the queue is half empty.
pub(super) const BURST_ALLOWANCE: usize = 512;
/// The limit on waiters across all queues.
pub(super) const WAITING_MAX: i64 = 1280;
/// Long queues stop growing at this total, or two stuck events would keep out the buyers of all others.
const WAITING_MAX_FOR_LONG_QUEUES: i64 = 1024;
pub(super) const LONG_QUEUE: usize = 64;

/// Each strategy has its own queue for an event. So `atomic` still sells while the lock cluster is down.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct QueueName(pub(super) EventId, Strategy, ChargeStrategy);

impl QueueName {
    /// A cart uses the queue of its first event.
    pub(super) fn of(purchase: &Purchase) -> Self {
        let event = purchase.order.items.lines()[0].event_id.clone();
        Self(event, purchase.terms.strategy, purchase.terms.charge_strategy)
    }
}

#[derive(Debug, Default)]
pub(super) struct Queues {
    pub(super) by_name: Mutex<HashMap<QueueName, Queue>>,
    pub(super) waiting: Gauge,
}

#[derive(Debug)]
pub(super) struct Queue {
    permits: Arc<Semaphore>,
    guards: usize,
    waiting: usize,
    /// What is left of [`BURST_ALLOWANCE`].
    allowance: usize,
}

/// Keeps a queue in the map. Dropping the last guard removes the queue.
#[derive(Debug)]
pub(super) struct QueueGuard {
    queues: Arc<Queues>,
    name: QueueName,
}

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
            guards: 0,
            waiting: 0,
            allowance: BURST_ALLOWANCE,
        });
        queue.guards += 1;
        Arc::new(QueueGuard { queues: self.clone(), name: name.clone() })
    }
}

impl QueueGuard {
    pub(super) async fn acquire(self: &Arc<Self>) -> EventPermit {
        let permits = self.lock().permits.clone();
        let permit = permits.acquire_owned().await.expect("the semaphore is never closed");
        EventPermit { _permit: permit, _queue: self.clone() }
    }

    /// Returns `None` if the queue is full.
    pub(super) fn add_waiter(&self) -> Option<Waiter<'_>> {
        let mut queue = self.lock();
        let position = queue.waiting;
        let total_max = if position < LONG_QUEUE { WAITING_MAX } else { WAITING_MAX_FOR_LONG_QUEUES };
        if self.queues.waiting.get() >= total_max {
            return None;
        }
        if position >= QUEUE_MAX {
            queue.allowance = queue.allowance.checked_sub(1)?;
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
        queue.guards -= 1;
        if queue.guards == 0 {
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
            queue.allowance = BURST_ALLOWANCE;
        }
    }
}
