//! Data derived from the sessions and their acquisitions (requests for locks): queues, deadlines and
//! counters.
//!
//! Recomputing it for each command would take too long, so commands update it incrementally. It is not part
//! of a snapshot: a restore rebuilds it.

use std::collections::{BTreeMap, BTreeSet};

use crate::id::SessionId;
use crate::time::ClusterTime;

use super::acquisition::{Acquisition, Phase};
use super::queue::{AcquisitionKey, Arrival, Queues};
use super::session::Session;

/// Lookup structures that must always equal [`Index::build`] of the current sessions.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Index {
    /// The holder and waiters of each lock.
    pub(super) queues: Queues,
    /// When each session expires, earliest first.
    pub(super) session_deadlines: BTreeSet<(ClusterTime, SessionId)>,
    /// When each waiting acquisition times out, earliest first. The arrival number breaks ties.
    pub(super) wait_deadlines: BTreeMap<(ClusterTime, Arrival), AcquisitionKey>,
    /// Number of all remembered acquisitions.
    pub(super) acquisitions: usize,
    /// Number of acquisitions that hold their locks.
    pub(super) holders: usize,
}

impl Index {
    /// Computes the index from the sessions.
    pub(super) fn build(sessions: &BTreeMap<SessionId, Session>) -> Self {
        let mut index = Self::default();
        for (&session_id, session) in sessions {
            index.session_deadlines.insert((session.expires_at, session_id));
            index.acquisitions += session.acquisitions.len();

            for (&acquire_id, acquisition) in &session.acquisitions {
                let Acquisition::Active(active) = acquisition else {
                    continue;
                };
                let key = AcquisitionKey { session_id, acquire_id };
                for name in &active.names {
                    index.queues.enter(name, active.arrival, key);
                }
                match active.phase {
                    Phase::Waiting { until } => {
                        index.wait_deadlines.insert((until, active.arrival), key);
                    }
                    Phase::Granted { .. } => index.holders += 1,
                }
            }
        }
        index
    }
}
