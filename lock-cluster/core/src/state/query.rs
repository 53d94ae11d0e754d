//! Reads the state without changing it.

use crate::id::{AcquireId, Delivery, SessionId};
use crate::name::{LockName, LockNames};
use crate::reply::AcquireAnswer;
use crate::view::{Counts, HolderView, LockView, WaiterView};

use super::LockState;
use super::acquisition::Phase;
use super::queue::{AcquisitionKey, Queue};

impl LockState {
    /// Returns a lock with all its waiters, or `None` if it is free.
    pub fn lock(&self, name: &str) -> Option<LockView> {
        self.lock_in_brief(name, usize::MAX)
    }

    /// Returns a lock with at most `waiters_max` waiters.
    pub fn lock_in_brief(&self, name: &str, waiters_max: usize) -> Option<LockView> {
        let (found, queue) = self.index.queues.from(name).next()?;
        (found.as_str() == name).then(|| self.view(found, queue, waiters_max))
    }

    /// Returns the first `limit` locks whose names start with `prefix`, in alphabetical order.
    pub fn locks(&self, prefix: &str, limit: usize) -> Vec<LockView> {
        self.locks_in_brief(prefix, limit, usize::MAX, usize::MAX)
    }

    /// Like [`Self::locks`], with at most `waiters_each` waiters per lock and `waiters_max` in total. Without
    /// these limits, the result could be very long even for a few locks.
    pub fn locks_in_brief(
        &self,
        prefix: &str,
        limit: usize,
        waiters_each: usize,
        mut waiters_max: usize,
    ) -> Vec<LockView> {
        self.index
            .queues
            .from(prefix)
            .take_while(|(name, _)| name.as_str().starts_with(prefix))
            .take(limit)
            .map(|(name, queue)| {
                let view = self.view(name, queue, waiters_each.min(waiters_max));
                waiters_max -= view.waiters.len();
                view
            })
            .collect()
    }

    /// Returns the state of an acquisition, or `None` if it is unknown or forgotten.
    pub fn acquisition(&self, session_id: SessionId, acquire_id: AcquireId) -> Option<AcquireAnswer> {
        Some(self.sessions.get(&session_id)?.acquisitions.get(&acquire_id)?.answer())
    }

    /// Lists the deliveries of all waiting requests, except the abandoned ones.
    pub fn waiting_deliveries(&self) -> impl Iterator<Item = (SessionId, AcquireId, Delivery)> + '_ {
        self.index.wait_ends.values().flat_map(move |&key| {
            let known = self.active(key).deliveries.known();
            known.iter().map(move |&delivery| (key.session_id, key.acquire_id, delivery))
        })
    }

    /// Returns whether this is a new request that would have to wait.
    pub fn would_wait(&self, session_id: SessionId, acquire_id: AcquireId, names: &LockNames) -> bool {
        self.acquisition(session_id, acquire_id).is_none()
            && names.iter().any(|name| self.index.queues.get(name.as_str()).is_some())
    }

    /// Returns whether a request holds its locks, and no other request waits for one of them.
    pub fn holds_without_waiters(&self, session_id: SessionId, acquire_id: AcquireId) -> bool {
        let Some(AcquireAnswer::Granted { names, .. }) = self.acquisition(session_id, acquire_id) else {
            return false;
        };
        let mut queues = names.iter().filter_map(|name| self.index.queues.get(name.as_str()));
        queues.all(|queue| queue.behind_first() == 0)
    }

    /// Returns the size of the state.
    pub fn counts(&self) -> Counts {
        Counts {
            sessions: self.sessions.len(),
            locks: self.index.queues.len(),
            holders: self.index.holders,
            waiters: self.index.wait_ends.len(),
            acquisitions: self.index.acquisitions,
        }
    }

    fn view(&self, name: &LockName, queue: &Queue, waiters_max: usize) -> LockView {
        let mut view = LockView {
            name: name.clone(),
            holder: None,
            waiters: Vec::new(),
            waiters_total: queue.behind_first() + 1,
        };
        // One more than `waiters_max`, because the first one can be the holder.
        for key in queue.iter().take(waiters_max.saturating_add(1)) {
            let AcquisitionKey { session_id, acquire_id } = key;
            let label = self.sessions[&session_id].label.clone();
            match self.active(key).phase {
                Phase::Granted { fencing_token, at } => {
                    let held_ms = self.now.ms_since(at);
                    let holder = HolderView { session_id, label, acquire_id, fencing_token, held_ms };
                    view.holder = Some(holder);
                    view.waiters_total -= 1;
                }
                Phase::Waiting { .. } if view.waiters.len() == waiters_max => {}
                Phase::Waiting { until } => {
                    let waiter = WaiterView { session_id, label, acquire_id, waits_until: until };
                    view.waiters.push(waiter);
                }
            }
        }
        view
    }
}
