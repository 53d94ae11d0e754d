//! Grants locks, and ends active acquisitions: the requests that hold locks or wait for them.
//!
//! Ending an acquisition only records the affected locks in `Changes::freed`. They go to their next waiters
//! at the end of the command, in `grant_free_locks`.

use crate::event::{EndReason, Event};

use super::acquisition::{Acquisition, Active, Phase};
use super::queue::AcquisitionKey;
use super::{Changes, LockState};

impl LockState {
    /// Grants the locks that have become free, in the order in which the waiting requests arrived.
    pub(super) fn grant_free_locks(&mut self, changes: &mut Changes) {
        let queues = &self.index.queues;
        let freed = std::mem::take(&mut changes.freed);
        let mut candidates: Vec<_> =
            freed.iter().filter_map(|name| queues.get(name.as_str()).map(|queue| queue.first())).collect();
        candidates.sort_unstable();
        candidates.dedup(); // one acquisition can be the new first in several queues

        for (arrival, key) in candidates {
            let names = &self.active(key).names;
            let is_first_everywhere = names.iter().all(|name| self.index.queues.is_first(name, arrival));
            if is_first_everywhere {
                self.grant(key, changes);
            }
        }
    }

    /// Grants all locks of an acquisition that is first in all its queues.
    pub(super) fn grant(&mut self, key: AcquisitionKey, changes: &mut Changes) {
        let AcquisitionKey { session_id, acquire_id } = key;
        let session = self.sessions.get_mut(&session_id).expect("the session is open");
        let Some(Acquisition::Active(active)) = session.acquisitions.get_mut(&acquire_id) else {
            unreachable!("only active acquisitions are in queues");
        };
        let Phase::Waiting { until } = active.phase else {
            unreachable!("the new first in a queue cannot hold its locks already");
        };

        self.last_token = self.last_token.next();
        let fencing_token = self.last_token;
        active.phase = Phase::Granted { fencing_token, at: self.now };
        self.index.wait_deadlines.remove(&(until, active.arrival));
        self.index.holders += 1;

        let names = active.names.clone();
        changes.events.push(Event::Granted { session_id, acquire_id, fencing_token, names });
    }

    /// Ends an active acquisition, and remembers the reason.
    pub(super) fn end_acquisition(&mut self, key: AcquisitionKey, reason: EndReason, changes: &mut Changes) {
        let active = self.active(key).clone();
        self.leave_queues(key, &active, reason, changes);
        self.record_outcome(key, reason);
    }

    /// Removes an acquisition from its queues, and emits the event for its end. The caller updates the
    /// session.
    pub(super) fn leave_queues(
        &mut self,
        key: AcquisitionKey,
        active: &Active,
        reason: EndReason,
        changes: &mut Changes,
    ) {
        for name in &active.names {
            if self.index.queues.leave(name, active.arrival) {
                changes.freed.push(name.clone());
            }
        }

        let AcquisitionKey { session_id, acquire_id } = key;
        let names = active.names.clone();
        let event = match active.phase {
            Phase::Granted { fencing_token, .. } => {
                self.index.holders -= 1;
                Event::Released { session_id, acquire_id, fencing_token, names, reason }
            }
            Phase::Waiting { until } => {
                self.index.wait_deadlines.remove(&(until, active.arrival));
                Event::WaitEnded { session_id, acquire_id, names, reason }
            }
        };
        changes.events.push(event);
    }
}
