//! Each lock's FIFO queue of acquisitions (requests for locks).
//!
//! The first acquisition in a queue holds the lock, or still waits for another of its names. An acquisition
//! gets all its locks when it is first in all its queues. It enters all of them at the same moment and with
//! the same number, so two acquisitions have the same order in every queue. Two waiting acquisitions
//! therefore cannot deadlock.
//!
//! Queues are sorted maps, because a waiter that times out or disconnects can leave from the middle.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use serde::{Deserialize, Serialize};

use crate::id::{AcquireId, SessionId};
use crate::name::LockName;

/// An acquisition's sequence number, which determines its position in every queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Arrival(u64);

impl Arrival {
    pub(super) const ZERO: Self = Self(0);

    pub(super) fn next(self) -> Self {
        Self(self.0.checked_add(1).expect("there are less than 2^64 acquisitions"))
    }
}

/// Identifies an acquisition across all sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AcquisitionKey {
    pub(super) session_id: SessionId,
    pub(super) acquire_id: AcquireId,
}

/// A queue with at least one acquisition. The first one is stored separately, so that a lock without waiters
/// needs no map.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Queue {
    first: (Arrival, AcquisitionKey),
    rest: BTreeMap<Arrival, AcquisitionKey>,
}

impl Queue {
    pub(super) fn first(&self) -> (Arrival, AcquisitionKey) {
        self.first
    }

    fn first_arrival(&self) -> Arrival {
        let (arrival, _) = self.first;
        arrival
    }

    /// Returns the number of acquisitions behind the first one.
    pub(super) fn len_behind_first(&self) -> usize {
        self.rest.len()
    }

    /// Iterates over the whole queue in arrival order.
    pub(super) fn iter(&self) -> impl Iterator<Item = AcquisitionKey> + '_ {
        let (_, first_key) = self.first;
        std::iter::once(first_key).chain(self.rest.values().copied())
    }
}

/// The queues of the locks that have a holder or waiters.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Queues {
    by_name: BTreeMap<LockName, Queue>,
}

impl Queues {
    pub(super) fn get(&self, name: &str) -> Option<&Queue> {
        self.by_name.get(name)
    }

    /// Iterates over the queues in name order, starting at `name`.
    pub(super) fn iter_from<'a>(&'a self, name: &str) -> impl Iterator<Item = (&'a LockName, &'a Queue)> {
        use std::ops::Bound::{Included, Unbounded};
        self.by_name.range::<str, _>((Included(name), Unbounded))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&LockName, &Queue)> {
        self.by_name.iter()
    }

    pub(super) fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Returns whether this acquisition is first in the queue of `name`.
    pub(super) fn is_first(&self, name: &LockName, arrival: Arrival) -> bool {
        self.by_name.get(name).is_some_and(|queue| queue.first_arrival() == arrival)
    }

    /// Inserts an acquisition into the queue of `name`, sorted by arrival. A restore inserts them out of
    /// order.
    pub(super) fn enter(&mut self, name: &LockName, arrival: Arrival, key: AcquisitionKey) {
        match self.by_name.entry(name.clone()) {
            Entry::Vacant(entry) => {
                entry.insert(Queue { first: (arrival, key), rest: BTreeMap::new() });
            }
            Entry::Occupied(entry) => {
                let queue = entry.into_mut();
                let (later_arrival, later_key) = if arrival < queue.first_arrival() {
                    std::mem::replace(&mut queue.first, (arrival, key))
                } else {
                    (arrival, key)
                };
                let duplicate = queue.rest.insert(later_arrival, later_key);
                assert!(duplicate.is_none(), "two acquisitions in the queue of {name} have the same number");
            }
        }
    }

    /// Removes an acquisition from the queue of `name`. Returns true if the queue has a new first
    /// acquisition.
    pub(super) fn leave(&mut self, name: &LockName, arrival: Arrival) -> bool {
        let queue = self.by_name.get_mut(name).expect("a name that is not free has a queue");
        if queue.first_arrival() != arrival {
            let removed = queue.rest.remove(&arrival);
            assert!(removed.is_some(), "the acquisition is not in the queue of {name}");
            return false;
        }

        match queue.rest.pop_first() {
            Some(next) => {
                queue.first = next;
                true
            }
            None => {
                self.by_name.remove(name);
                false
            }
        }
    }
}
