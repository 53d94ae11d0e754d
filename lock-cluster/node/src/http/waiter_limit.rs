//! Limits how many connections wait for locks.
//!
//! A port has a limited number of connection slots, and a connection with a request in progress keeps its
//! slot. If all of them waited for locks, the next connection would be refused, although it might carry a
//! lock holder's keep-alive. So an eighth of the slots is reserved for short requests. A pipe (a connection
//! with the multiplexed binary protocol) counts once, however many acquires it carries.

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
        let reserved = slots / 8;
        Self(Arc::new(Semaphore::new(slots - reserved)))
    }

    /// Counts a connection until the permit is dropped.
    pub(crate) fn try_acquire(&self) -> Result<OwnedSemaphorePermit, Problem> {
        let detail =
            "too many connections are waiting for locks, so this request was not executed; retry later";
        self.0.clone().try_acquire_owned().map_err(|_| Problem::new(Reason::Overloaded, detail))
    }
}

impl PipePermit {
    /// Counts the pipe until the permits of all its acquires are dropped.
    pub(crate) fn try_acquire(&self, limit: &WaiterLimit) -> Result<Arc<OwnedSemaphorePermit>, Problem> {
        let mut shared_permit = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(permit) = shared_permit.upgrade() {
            return Ok(permit);
        }
        let permit = Arc::new(limit.try_acquire()?);
        *shared_permit = Arc::downgrade(&permit);
        Ok(permit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_eighth_of_the_slots_is_reserved_for_short_requests() {
        let limit = WaiterLimit::new(64);
        // 8 of the 64 slots are reserved.
        let mut permits: Vec<_> = (0..56).map(|_| limit.try_acquire().unwrap()).collect();
        assert_eq!(limit.try_acquire().unwrap_err().reason, Reason::Overloaded);

        permits.pop();
        assert!(limit.try_acquire().is_ok(), "a dropped permit frees its slot");
    }

    #[test]
    fn a_pipe_counts_once_until_its_last_acquire_has_ended() {
        let limit = WaiterLimit::new(2);
        let pipe = PipePermit::default();
        let other_pipe = PipePermit::default();
        let mut permits: Vec<_> = (0..3).map(|_| pipe.try_acquire(&limit).unwrap()).collect();
        let _last_slot = limit.try_acquire().unwrap();
        assert!(other_pipe.try_acquire(&limit).is_err(), "no slot is left");

        permits.truncate(1);
        assert!(other_pipe.try_acquire(&limit).is_err(), "one acquire still waits");

        permits.clear();
        assert!(other_pipe.try_acquire(&limit).is_ok());
    }
}
