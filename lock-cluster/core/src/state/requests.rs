//! The commands that act on acquisitions (requests for locks): acquire, abandon, release and break.
//!
//! A known acquire id may belong to a retry, so acquire, abandon and release look it up first. That makes
//! them idempotent.

use crate::event::EndReason;
use crate::id::{Delivery, FencingToken};
use crate::name::{LockName, LockNames};
use crate::reply::{AcquireStatus, Rejection, Reply};
use crate::time::WaitMs;

use super::acquisition::{Acquisition, Active, Deliveries, Phase};
use super::queue::AcquisitionKey;
use super::{Changes, LockState};

impl LockState {
    /// Grants all of `names` if they are free. Otherwise queues the request, unless `wait` is zero.
    pub(super) fn acquire(
        &mut self,
        key: AcquisitionKey,
        names: LockNames,
        wait: WaitMs,
        delivery: Delivery,
        changes: &mut Changes,
    ) -> Result<Reply, Rejection> {
        let session = self.sessions.get_mut(&key.session_id).ok_or(Rejection::SessionExpired)?;

        // A retry gets the acquisition's current state.
        if let Some(existing) = session.acquisitions.get_mut(&key.acquire_id) {
            if !existing.matches_names(&names) {
                return Err(Rejection::NamesDiffer);
            }
            if let Acquisition::Active(active) = existing {
                active.deliveries.add(delivery);
            }
            return Ok(Reply::Acquire(existing.response()));
        }
        self.check_new_id(key)?;

        let all_free = names.iter().all(|name| self.index.queues.get(name.as_str()).is_none());
        if !all_free && wait == WaitMs::ZERO {
            self.insert_acquisition(key, Acquisition::Finished { names, reason: EndReason::Held });
            return Ok(Reply::Acquire(AcquireStatus::Ended(EndReason::Held)));
        }
        self.check_queue_limits(&names)?;

        // Even a request for free locks enters the queues, because a holder is the first in its queues.
        self.last_arrival = self.last_arrival.next();
        let arrival = self.last_arrival;
        for name in &names {
            self.index.queues.enter(name, arrival, key);
        }
        let until = self.now.plus_ms(wait.get());
        self.index.wait_deadlines.insert((until, arrival), key);
        let deliveries = Deliveries::Known(vec![delivery]);
        let phase = Phase::Waiting { until };
        self.insert_acquisition(key, Acquisition::Active(Active { names, arrival, deliveries, phase }));

        if all_free {
            self.grant(key, changes);
        }
        Ok(Reply::Acquire(self.stored_acquisition(key).response()))
    }

    /// Withdraws one [`Delivery`] of a request, and ends the acquisition if that was the last one.
    pub(super) fn abandon(
        &mut self,
        key: AcquisitionKey,
        delivery: Delivery,
        changes: &mut Changes,
    ) -> Result<Reply, Rejection> {
        let session = self.sessions.get_mut(&key.session_id).ok_or(Rejection::SessionExpired)?;
        if let Some(Acquisition::Active(active)) = session.acquisitions.get_mut(&key.acquire_id)
            && active.deliveries.abandon(delivery)
        {
            self.end_acquisition(key, EndReason::Abandoned, changes);
            return Ok(Reply::Acquire(AcquireStatus::Ended(EndReason::Abandoned)));
        }

        match session.acquisitions.get(&key.acquire_id) {
            // It has already ended, or another delivery remains, through which the client may have received
            // the lock.
            Some(existing) => Ok(Reply::Acquire(existing.response())),
            None if session.has_acknowledged(key.acquire_id) => Err(Rejection::Acknowledged),
            None => Err(self.insert_tombstone(key)),
        }
    }

    /// Releases an acquisition's locks, or cancels its wait.
    pub(super) fn release(&mut self, key: AcquisitionKey, changes: &mut Changes) -> Result<Reply, Rejection> {
        let session = self.sessions.get(&key.session_id).ok_or(Rejection::SessionExpired)?;
        match session.acquisitions.get(&key.acquire_id) {
            Some(Acquisition::Active(_)) => {
                self.end_acquisition(key, EndReason::Released, changes);
                Ok(Reply::Released)
            }
            Some(Acquisition::Finished { reason, .. }) => match reason {
                EndReason::Broken => {
                    // The client is done with these locks, so keep-alives can stop reporting the break.
                    self.record_outcome(key, EndReason::Released);
                    Ok(Reply::Released)
                }
                // These acquisitions never got their locks.
                EndReason::Held | EndReason::TimedOut => Err(Rejection::NotHeld),
                _ => Ok(Reply::Released),
            },
            Some(Acquisition::Closed) => Err(Rejection::NotHeld),
            // Only finished acquisitions are forgotten, so there is nothing left to release.
            None if session.has_acknowledged(key.acquire_id) => Ok(Reply::Released),
            None => Err(self.insert_tombstone(key)),
        }
    }

    /// Ends the acquisition that holds `name`, provided that it was granted with `fencing_token`.
    pub(super) fn break_lock(
        &mut self,
        name: &LockName,
        fencing_token: FencingToken,
        changes: &mut Changes,
    ) -> Result<Reply, Rejection> {
        let queue = self.index.queues.get(name.as_str()).ok_or(Rejection::StaleToken)?;
        let (_, key) = queue.first();
        let active = self.active(key);
        match active.phase {
            Phase::Granted { fencing_token: current, .. } if current == fencing_token => {}
            Phase::Granted { .. } | Phase::Waiting { .. } => return Err(Rejection::StaleToken),
        }

        let names = active.names.clone();
        self.end_acquisition(key, EndReason::Broken, changes);
        let AcquisitionKey { session_id, acquire_id } = key;
        Ok(Reply::Broken { session_id, acquire_id, names })
    }

    /// Leaves a tombstone (`Acquisition::Closed`), so that a delayed acquire with this id gets no lock.
    /// Returns the rejection for the client: `NotHeld`, or the reason why the tombstone cannot be stored.
    fn insert_tombstone(&mut self, key: AcquisitionKey) -> Rejection {
        match self.check_new_id(key) {
            Ok(()) => {
                self.insert_acquisition(key, Acquisition::Closed);
                Rejection::NotHeld
            }
            Err(rejection) => rejection,
        }
    }

    /// Checks that an unknown id is not already acknowledged, and that there is room to store it.
    fn check_new_id(&self, key: AcquisitionKey) -> Result<(), Rejection> {
        let session = &self.sessions[&key.session_id];
        if session.has_acknowledged(key.acquire_id) {
            return Err(Rejection::Acknowledged);
        }
        if session.acquisitions.len() >= self.limits.acquisitions_per_session {
            return Err(Rejection::TooManyUnacknowledged);
        }
        if self.index.acquisitions >= self.limits.acquisitions {
            return Err(Rejection::TooManyAcquisitions);
        }
        Ok(())
    }

    /// Checks that one more acquisition fits into the queue of each name.
    fn check_queue_limits(&self, names: &LockNames) -> Result<(), Rejection> {
        let mut new_queues = 0;
        for name in names {
            match self.index.queues.get(name.as_str()) {
                Some(queue) if queue.len_behind_first() >= self.limits.waiters_per_name => {
                    return Err(Rejection::TooManyWaiters);
                }
                Some(_) => {}
                None => new_queues += 1,
            }
        }
        if self.index.queues.len() + new_queues > self.limits.names {
            return Err(Rejection::TooManyNames);
        }
        Ok(())
    }

    fn insert_acquisition(&mut self, key: AcquisitionKey, acquisition: Acquisition) {
        let session = self.sessions.get_mut(&key.session_id).expect("the session is open");
        let existing = session.acquisitions.insert(key.acquire_id, acquisition);
        assert!(existing.is_none(), "the id of a new acquisition is in use");
        self.index.acquisitions += 1;
    }

    /// Returns an acquisition that is known to exist.
    pub(super) fn stored_acquisition(&self, key: AcquisitionKey) -> &Acquisition {
        &self.sessions[&key.session_id].acquisitions[&key.acquire_id]
    }

    /// Returns an acquisition that was found in a queue.
    pub(super) fn active(&self, key: AcquisitionKey) -> &Active {
        match self.stored_acquisition(key) {
            Acquisition::Active(active) => active,
            Acquisition::Finished { .. } | Acquisition::Closed => {
                unreachable!("only active acquisitions are in queues")
            }
        }
    }
}
