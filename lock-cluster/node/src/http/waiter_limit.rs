//! Limits how many connections wait for locks.
//!
//! A port has a limited number of connection slots, and a connection with a request in progress keeps its
//! slot. If all of them waited for locks, the next connection would be refused, and it may carry the
//! keep-alive of a holder. So an eighth of the slots is reserved for short requests. A pipe counts once,
//! however many acquires it carries.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use lock_api::{Problem, Reason};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Caps the connections that are blocked on locks. Clones share the limit.
#[derive(Clone)]
pub(crate) struct WaiterLimit(Arc<Semaphore>);

/// One pipe's permit, which its first in-flight acquire takes and its last one returns.
#[derive(Default)]
pub(crate) struct PipePermit(Mutex<Weak<OwnedSemaphorePermit>>);

impl WaiterLimit {
    /// Creates the limit for a port with `slots` connection slots.
    pub(crate) fn new(slots: usize) -> Self {
        Self(Arc::new(Semaphore::new(slots - slots / 8)))
    }

    /// Counts a connection until the permit is dropped.
    pub(crate) fn begin(&self) -> Result<OwnedSemaphorePermit, Problem> {
        let full =
            "too many connections are waiting for locks, so this request was not executed; retry later";
        self.0.clone().try_acquire_owned().map_err(|_| Problem::new(Reason::Overloaded, full))
    }
}

impl PipePermit {
    /// Counts the pipe until the permits of all its acquires are dropped.
    pub(crate) fn begin(&self, waiting: &WaiterLimit) -> Result<Arc<OwnedSemaphorePermit>, Problem> {
        let mut held = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(permit) = held.upgrade() {
            return Ok(permit);
        }
        let permit = Arc::new(waiting.begin()?);
        *held = Arc::downgrade(&permit);
        Ok(permit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_eighth_of_the_slots_is_reserved_for_short_requests() {
        let waiting = WaiterLimit::new(64);
        let mut held: Vec<_> = (0..56).map(|_| waiting.begin().unwrap()).collect();
        assert_eq!(waiting.begin().unwrap_err().reason, Reason::Overloaded);
        held.pop();
        assert!(waiting.begin().is_ok(), "returned");
    }

    #[test]
    fn a_pipe_counts_once_until_its_last_acquire_has_ended() {
        let waiting = WaiterLimit::new(2);
        let (pipe, other) = (PipePermit::default(), PipePermit::default());
        let mut waits: Vec<_> = (0..3).map(|_| pipe.begin(&waiting).unwrap()).collect();
        let _second = waiting.begin().unwrap();
        assert!(other.begin(&waiting).is_err(), "no slot is left");
        waits.truncate(1);
        assert!(other.begin(&waiting).is_err(), "one acquire still waits");
        waits.clear();
        assert!(other.begin(&waiting).is_ok());
    }
}
