//! Copies the state into a snapshot, and restores it.
//!
//! A snapshot contains the limits, the time, two counters and the sessions. Queues and deadlines are rebuilt
//! from them. A snapshot is checked before it is used, because a damaged one could give one lock to two
//! holders.
//!
//! The encoding starts with a version. To change it, add a variant and keep the old ones.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::id::{FencingToken, SessionId};
use crate::limits::Limits;
use crate::time::ClusterTime;

use super::LockState;
use super::queue::Arrival;
use super::session::Session;

/// A copy of the state. Equal states have equal snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot(Versioned);

/// All snapshot formats. The variant's tag is the encoded version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Versioned {
    V1(V1),
}

/// The fields of [`LockState`] that cannot be recomputed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct V1 {
    limits: Limits,
    now: ClusterTime,
    last_token: FencingToken,
    last_arrival: Arrival,
    sessions: BTreeMap<SessionId, Session>,
}

/// The snapshot is corrupt: it violates an invariant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the snapshot is damaged: {0}")]
pub struct RestoreError(String);

impl LockState {
    /// Copies the state.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot(Versioned::V1(V1 {
            limits: self.limits,
            now: self.now,
            last_token: self.last_token,
            last_arrival: self.last_arrival,
            sessions: self.sessions.clone(),
        }))
    }

    /// Creates a state from a snapshot, or fails if the snapshot violates an invariant.
    pub fn restore(snapshot: Snapshot) -> Result<Self, RestoreError> {
        let Snapshot(Versioned::V1(V1 { limits, now, last_token, last_arrival, sessions })) = snapshot;

        // This check comes first, because building the queues can panic on duplicate arrival numbers.
        super::invariants::check_arrivals(&sessions).map_err(RestoreError)?;
        let state = Self::with_sessions(limits, now, last_token, last_arrival, sessions);
        state.validate().map_err(RestoreError)?;
        Ok(state)
    }
}
