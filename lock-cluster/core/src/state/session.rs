//! Opens, extends and ends sessions.
//!
//! Only keep-alives, and opening the session again, extend a session. Other requests do not, although they
//! also prove that the client is alive: the client computes its deadline from its keep-alives, and both sides
//! must agree.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::event::EndReason;
use crate::id::{AcquireId, SessionId};
use crate::name::Label;
use crate::reply::{Rejection, Reply};
use crate::time::{ClusterTime, TtlMs};

use super::acquisition::Acquisition;
use super::queue::AcquisitionKey;
use super::{Changes, LockState};

/// A client's lease, which owns its acquisitions (requests for locks).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Session {
    pub(super) ttl: TtlMs,
    pub(super) label: Label,
    /// The session expires when the cluster time is later than this.
    pub(super) expires_at: ClusterTime,
    /// The client no longer needs the results for this id and all lower ones.
    pub(super) acknowledged: Option<AcquireId>,
    pub(super) acquisitions: BTreeMap<AcquireId, Acquisition>,
}

impl Session {
    pub(super) fn has_acknowledged(&self, acquire_id: AcquireId) -> bool {
        self.acknowledged.is_some_and(|last_acknowledged| acquire_id <= last_acknowledged)
    }
}

impl LockState {
    /// Opens a session. If it is already open, extends it and keeps its original TTL and label.
    pub(super) fn open_session(
        &mut self,
        session_id: SessionId,
        ttl: TtlMs,
        label: Label,
    ) -> Result<Reply, Rejection> {
        if let Some(session) = self.sessions.get(&session_id) {
            let ttl = session.ttl;
            self.extend(session_id);
            return Ok(Reply::SessionOpened { ttl, created: false });
        }
        if self.sessions.len() >= self.limits.sessions {
            return Err(Rejection::TooManySessions);
        }

        let expires_at = self.now.plus_ms(ttl.get());
        let session = Session { ttl, label, expires_at, acknowledged: None, acquisitions: BTreeMap::new() };
        self.sessions.insert(session_id, session);
        self.index.session_deadlines.insert((expires_at, session_id));
        Ok(Reply::SessionOpened { ttl, created: true })
    }

    /// Extends a session, discards the acknowledged results, and reports the acquisitions whose locks an
    /// administrator broke.
    pub(super) fn keep_alive(
        &mut self,
        session_id: SessionId,
        acknowledged: Option<AcquireId>,
    ) -> Result<Reply, Rejection> {
        let session = self.sessions.get_mut(&session_id).ok_or(Rejection::SessionExpired)?;
        let ttl = session.ttl;

        // Acknowledging an id above all known ones would block future requests. In these comparisons, `None`
        // is lower than any id.
        let last_stored = session.acquisitions.last_key_value().map(|(&id, _)| id);
        let last_with_response = last_stored.max(session.acknowledged);
        if acknowledged > last_with_response {
            return Err(Rejection::NeverAnswered);
        }

        // Keep-alives can arrive out of order, so keep the highest id.
        session.acknowledged = session.acknowledged.max(acknowledged);
        if let Some(last_acknowledged) = session.acknowledged {
            let count_before = session.acquisitions.len();
            session
                .acquisitions
                .retain(|&id, acquisition| id > last_acknowledged || !acquisition.is_forgettable());
            self.index.acquisitions -= count_before - session.acquisitions.len();
        }

        let broken = session
            .acquisitions
            .iter()
            .filter(|(_, acquisition)| acquisition.is_broken())
            .map(|(&id, _)| id)
            .collect();
        self.extend(session_id);
        Ok(Reply::KeptAlive { ttl, broken })
    }

    /// Ends a session. An unknown session is not an error, so that a retry succeeds.
    pub(super) fn close_session(&mut self, session_id: SessionId, changes: &mut Changes) -> Reply {
        if self.sessions.contains_key(&session_id) {
            self.end_session(session_id, EndReason::SessionClosed, changes);
        }
        Reply::SessionClosed
    }

    /// Removes a session, releases its locks and removes its waiting requests.
    pub(super) fn end_session(&mut self, session_id: SessionId, reason: EndReason, changes: &mut Changes) {
        let session = self.sessions.remove(&session_id).expect("the session is open");
        self.index.session_deadlines.remove(&(session.expires_at, session_id));
        self.index.acquisitions -= session.acquisitions.len();

        for (acquire_id, acquisition) in session.acquisitions {
            if let Acquisition::Active(active) = acquisition {
                self.leave_queues(AcquisitionKey { session_id, acquire_id }, &active, reason, changes);
            }
        }
    }

    /// Resets the session's deadline to one TTL from now.
    fn extend(&mut self, session_id: SessionId) {
        let session = self.sessions.get_mut(&session_id).expect("the session is open");
        self.index.session_deadlines.remove(&(session.expires_at, session_id));
        session.expires_at = self.now.plus_ms(session.ttl.get());
        self.index.session_deadlines.insert((session.expires_at, session_id));
    }

    /// Marks an acquisition as finished. Discards it instead if it is already acknowledged and was not
    /// broken.
    pub(super) fn record_outcome(&mut self, key: AcquisitionKey, reason: EndReason) {
        let session = self.sessions.get_mut(&key.session_id).expect("the session is open");
        let acquisition = session.acquisitions.remove(&key.acquire_id).expect("the acquisition is known");
        let finished = acquisition.into_finished(reason);
        if session.has_acknowledged(key.acquire_id) && finished.is_forgettable() {
            self.index.acquisitions -= 1;
        } else {
            session.acquisitions.insert(key.acquire_id, finished);
        }
    }
}
