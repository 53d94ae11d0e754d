//! Limits a port's connections, evicting idle ones when it is full.
//!
//! Each connection costs a file descriptor and some memory, so a port has a limited number of slots. When all
//! slots are taken, a new connection evicts **the one that has been idle for the longest time**. A connection
//! with a request in progress is never evicted; if all have one, the new connection waits. So clients that
//! connect and send nothing cannot lock others out.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio_util::sync::CancellationToken;

/// How long a connection must be idle before [`Slots::wait`] evicts it. During a burst, a new connection's
/// request may simply not have been read yet. A longer time would let silent connections delay all others.
const IDLE_MIN: Duration = Duration::from_millis(250);
/// How often a waiting connection polls for a slot.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The slots of one port. Clones share them.
#[derive(Clone, Debug)]
pub struct Slots(Arc<Mutex<Table>>);

#[derive(Debug)]
struct Table {
    capacity: usize,
    taken: usize,
    /// The keys only grow, so the first entry has been idle for the longest time.
    idle: BTreeMap<u64, IdleConnection>,
    next_key: u64,
}

#[derive(Debug)]
struct IdleConnection {
    /// Cancelling this token makes the connection close.
    evicted: CancellationToken,
    since: Instant,
}

/// The slot of one connection, released when dropped. A new connection is idle.
#[derive(Debug)]
pub struct Slot {
    slots: Slots,
    /// Its key in [`Table::idle`], or [`BUSY`] while a request is in progress.
    idle_key: AtomicU64,
    /// Cancelled when a new connection takes this slot.
    evicted: CancellationToken,
}

/// The [`Slot::idle_key`] of a busy connection. Real keys start above it.
const BUSY: u64 = 0;

impl Slots {
    /// Slots for `capacity` connections.
    pub fn new(capacity: usize) -> Self {
        Self(Arc::new(Mutex::new(Table { capacity, taken: 0, idle: BTreeMap::new(), next_key: BUSY + 1 })))
    }

    /// Takes a slot for a new connection. Returns `None` if all connections have requests in progress.
    pub fn take(&self) -> Option<Slot> {
        self.take_or_evict(Duration::ZERO)
    }

    /// Waits for a slot that is free, or whose connection has been idle for a while.
    pub async fn wait(&self) -> Slot {
        loop {
            if let Some(slot) = self.take_or_evict(IDLE_MIN) {
                return slot;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Takes a free slot, or evicts the longest-idle connection if it has been idle for at least `idle_min`.
    fn take_or_evict(&self, idle_min: Duration) -> Option<Slot> {
        let mut table = self.table();
        if table.taken >= table.capacity {
            let oldest = table.idle.first_entry()?;
            if oldest.get().since.elapsed() < idle_min {
                return None;
            }
            oldest.remove().evicted.cancel();
        } else {
            table.taken += 1;
        }

        let evicted = CancellationToken::new();
        let key = table.add_idle(evicted.clone());
        Some(Slot { slots: self.clone(), idle_key: AtomicU64::new(key), evicted })
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock()
    }
}

impl Table {
    /// Records a connection as idle from now on, and returns its key.
    fn add_idle(&mut self, evicted: CancellationToken) -> u64 {
        let key = self.next_key;
        self.next_key += 1;
        self.idle.insert(key, IdleConnection { evicted, since: Instant::now() });
        key
    }
}

impl Slot {
    /// Marks the connection as busy, so that it cannot be evicted until [`Self::rest`].
    pub fn work(&self) {
        let mut table = self.slots.table();
        let key = self.idle_key.load(Ordering::Relaxed);
        // An evicted connection is no longer in the table, and must not get its slot back.
        if table.idle.remove(&key).is_some() {
            self.idle_key.store(BUSY, Ordering::Relaxed);
        }
    }

    /// Marks the connection as idle again.
    pub fn rest(&self) {
        let mut table = self.slots.table();
        if self.idle_key.load(Ordering::Relaxed) == BUSY {
            let key = table.add_idle(self.evicted.clone());
            self.idle_key.store(key, Ordering::Relaxed);
        }
    }

    /// Waits until this connection is evicted. The caller must then close it.
    pub async fn lost(&self) {
        self.evicted.cancelled().await;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut table = self.slots.table();
        let key = self.idle_key.load(Ordering::Relaxed);
        // An evicted connection's slot already belongs to another one.
        if key == BUSY || table.idle.remove(&key).is_some() {
            table.taken -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_evicted(slot: &Slot) -> bool {
        slot.evicted.is_cancelled()
    }

    #[test]
    fn the_longest_idle_connection_is_replaced_and_a_busy_one_never() {
        let slots = Slots::new(3);
        let [first, second, third] = [(); 3].map(|()| slots.take().expect("a slot is free"));
        first.work();
        let fourth = slots.take().expect("the longest-idle connection is evicted");
        assert!(is_evicted(&second));
        assert!(!is_evicted(&first));
        assert!(!is_evicted(&third));
        drop(second);

        first.rest();
        let fifth = slots.take().expect("the third is evicted, because the first was busy just now");
        assert!(is_evicted(&third));
        assert!(!is_evicted(&first));

        for slot in [&first, &fourth, &fifth] {
            slot.work();
        }
        assert!(slots.take().is_none(), "all connections are busy");
    }

    #[tokio::test]
    async fn a_connection_that_can_wait_does_not_replace_one_that_has_just_arrived() {
        let slots = Slots::new(1);
        let first = slots.wait().await;
        let set_idle_since = |time| {
            for connection in slots.table().idle.values_mut() {
                connection.since = time;
            }
        };

        // A time in the future keeps the first connection below `IDLE_MIN`, however slow the machine is.
        set_idle_since(Instant::now() + Duration::from_secs(3600));
        let mut second = Box::pin(slots.wait());
        assert!(futures::poll!(&mut second).is_pending());
        assert!(!is_evicted(&first));

        set_idle_since(Instant::now());
        let _second = second.await;
        assert!(is_evicted(&first), "a connection that has sent nothing is evicted");
    }

    #[test]
    fn every_slot_is_released_once() {
        let slots = Slots::new(2);
        for _ in 0..10 {
            let idle = slots.take().expect("a slot is free");
            let busy = slots.take().expect("a slot is free");
            busy.work();
            let evicting = slots.take().expect("the idle connection is evicted");

            // These calls have no effect on an evicted connection.
            idle.work();
            idle.rest();
            evicting.work();
            assert!(slots.take().is_none());
        }
        assert_eq!(slots.table().taken, 0);
    }
}
