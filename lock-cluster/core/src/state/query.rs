//! Read-only queries of the lock state: lock listings, counts, and the status of one acquisition (a request
//! for locks).

use crate::id::{AcquireId, Delivery, SessionId};
use crate::name::{LockName, LockNames};
use crate::reply::AcquireStatus;
use crate::view::{Counts, HolderView, LockView, WaiterView};

use super::LockState;
use super::acquisition::Phase;
use super::queue::{AcquisitionKey, Queue};

impl LockState {
    /// Returns a lock with all its waiters, or `None` if it has no holder and no waiters.
    pub fn lock(&self, name: &str) -> Option<LockView> {
        self.lock_in_brief(name, usize::MAX)
    }

    /// Returns a lock with at most `waiters_max` waiters.
    pub fn lock_in_brief(&self, name: &str, waiters_max: usize) -> Option<LockView> {
        let (found_name, queue) = self.index.queues.iter_from(name).next()?;
        (found_name.as_str() == name).then(|| self.view(found_name, queue, waiters_max))
    }

    /// Returns the first `limit` locks whose names start with `prefix`, sorted by name.
    pub fn locks(&self, prefix: &str, limit: usize) -> Vec<LockView> {
        self.locks_in_brief(prefix, limit, usize::MAX, usize::MAX)
    }

    /// Like [`Self::locks`], but limits the listed waiters per lock and in total. Without these limits, the
    /// result could be very long even for a few locks.
    pub fn locks_in_brief(
        &self,
        prefix: &str,
        limit: usize,
        waiters_per_lock_max: usize,
        waiters_total_max: usize,
    ) -> Vec<LockView> {
        let queues = self.index.queues.iter_from(prefix);
        let matching = queues.take_while(|(name, _)| name.as_str().starts_with(prefix));

        let mut views = Vec::new();
        let mut waiters_left = waiters_total_max;
        for (name, queue) in matching.take(limit) {
            let view = self.view(name, queue, waiters_per_lock_max.min(waiters_left));
            waiters_left -= view.waiters.len();
            views.push(view);
        }
        views
    }

    /// Returns the state of an acquisition, or `None` if it is unknown or forgotten.
    pub fn acquisition(&self, session_id: SessionId, acquire_id: AcquireId) -> Option<AcquireStatus> {
        let session = self.sessions.get(&session_id)?;
        let acquisition = session.acquisitions.get(&acquire_id)?;
        Some(acquisition.response())
    }

    /// Lists each waiting [`Delivery`] that has not been abandoned. Omits requests with too many to track.
    pub fn waiting_deliveries(&self) -> impl Iterator<Item = (SessionId, AcquireId, Delivery)> + '_ {
        self.index.wait_deadlines.values().flat_map(move |&key| {
            let known = self.active(key).deliveries.known();
            known.iter().map(move |&delivery| (key.session_id, key.acquire_id, delivery))
        })
    }

    /// Returns whether this is a new request that would have to wait.
    pub fn would_wait(&self, session_id: SessionId, acquire_id: AcquireId, names: &LockNames) -> bool {
        let is_new = self.acquisition(session_id, acquire_id).is_none();
        is_new && names.iter().any(|name| self.index.queues.get(name.as_str()).is_some())
    }

    /// Returns whether a request holds its locks, and no other request waits for one of them.
    pub fn holds_without_waiters(&self, session_id: SessionId, acquire_id: AcquireId) -> bool {
        let Some(AcquireStatus::Granted { names, .. }) = self.acquisition(session_id, acquire_id) else {
            return false;
        };
        let mut queues = names.iter().filter_map(|name| self.index.queues.get(name.as_str()));
        queues.all(|queue| queue.len_behind_first() == 0)
    }

    /// Returns the size of the state.
    pub fn counts(&self) -> Counts {
        Counts {
            sessions: self.sessions.len(),
            locks: self.index.queues.len(),
            holders: self.index.holders,
            waiters: self.index.wait_deadlines.len(),
            acquisitions: self.index.acquisitions,
        }
    }

    /// Describes a lock's holder, if any, and its first `waiters_max` waiters.
    fn view(&self, name: &LockName, queue: &Queue, waiters_max: usize) -> LockView {
        let mut view = LockView {
            name: name.clone(),
            holder: None,
            waiters: Vec::new(),
            // This counts the whole queue. A holder is subtracted below.
            waiters_total: queue.len_behind_first() + 1,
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
