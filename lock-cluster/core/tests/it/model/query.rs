//! The reference model's queries. `properties.rs` compares each with the `LockState` method of the same name.

use lock_core::*;

use super::{Acquisition, Model, Status};

impl Model {
    pub(crate) fn acquisition(&self, session_id: SessionId, acquire_id: AcquireId) -> Option<AcquireStatus> {
        self.acquisitions_of(session_id).find(|a| a.acquire_id == acquire_id).map(Acquisition::response)
    }

    /// Returns the first time at which a session or a wait is overdue.
    pub(crate) fn next_deadline(&self) -> Option<u64> {
        // No session lives longer than five minutes without a keep-alive.
        let horizon = self.now + limits::TTL_MS_MAX + 1;
        let any_overdue = |at: u64| {
            self.sessions.iter().any(|s| s.is_overdue(at))
                || self.acquisitions.iter().any(|a| a.is_overdue(at))
        };
        if !any_overdue(horizon) {
            return None;
        }

        if any_overdue(self.now) {
            // A deadline has passed already. Return the earliest one.
            let sessions = self.sessions.iter().map(|s| s.deadline());
            let waits =
                self.acquisitions.iter().filter(|a| a.status == Status::Waiting).map(|a| a.wait_deadline);
            return sessions.chain(waits).min().map(|deadline| deadline + 1);
        }

        // Binary search, so that the result depends only on `is_overdue` and not on the formula under test.
        // The first overdue moment is after `low` and no later than `high`.
        let mut low = self.now;
        let mut high = horizon;
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            if any_overdue(middle) {
                high = middle;
            } else {
                low = middle;
            }
        }
        Some(high)
    }

    pub(crate) fn locks(&self) -> Vec<LockView> {
        self.names_in_use().into_iter().map(|name| self.view(name)).collect()
    }

    fn view(&self, name: LockName) -> LockView {
        let label_of = |id| self.sessions.iter().find(|s| s.id == id).unwrap().label.clone();
        let mut view = LockView { name: name.clone(), holder: None, waiters: vec![], waiters_total: 0 };
        for acquisition in self.queue(&name) {
            let Acquisition { session_id, acquire_id, .. } = *acquisition;
            let label = label_of(session_id);
            if let Status::Holding { token, since } = acquisition.status {
                let fencing_token = FencingToken::new(token);
                let held_ms = self.now - since;
                view.holder = Some(HolderView { session_id, label, acquire_id, fencing_token, held_ms });
            } else {
                let waits_until = ClusterTime::from_ms(acquisition.wait_deadline);
                view.waiters_total += 1;
                view.waiters.push(WaiterView { session_id, label, acquire_id, waits_until });
            }
        }
        view
    }

    pub(crate) fn counts(&self) -> Counts {
        let holders = self.acquisitions.iter().filter(|a| matches!(a.status, Status::Holding { .. })).count();
        Counts {
            sessions: self.sessions.len(),
            locks: self.names_in_use().len(),
            holders,
            waiters: self.acquisitions.iter().filter(|a| a.is_active()).count() - holders,
            acquisitions: self.acquisitions.len(),
        }
    }
}
