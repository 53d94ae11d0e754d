//! Read-only views of the state, for lock listings, status and metrics.
//!
//! The queries of [`LockState`](crate::LockState) return these. An *acquisition* is one request for locks.
//! The views contain session ids, which are secrets and must not be passed on to clients.

use crate::id::{AcquireId, FencingToken, SessionId};
use crate::name::{Label, LockName};
use crate::time::ClusterTime;

/// A lock that is held or waited for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub struct LockView {
    pub name: LockName,
    /// `None` while the first in the queue still waits for another lock.
    pub holder: Option<HolderView>,
    /// The waiters in queue order. The caller can limit how many are listed.
    pub waiters: Vec<WaiterView>,
    /// The total number of waiters, listed or not.
    pub waiters_total: usize,
}

/// The holder of a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub struct HolderView {
    pub session_id: SessionId,
    pub label: Label,
    pub acquire_id: AcquireId,
    pub fencing_token: FencingToken,
    /// How long it has held the lock, in cluster time.
    pub held_ms: u64,
}

/// A request that waits for a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields are explained by their names")]
pub struct WaiterView {
    pub session_id: SessionId,
    pub label: Label,
    pub acquire_id: AcquireId,
    /// The deadline after which the request times out.
    pub waits_until: ClusterTime,
}

/// The size of the state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Open sessions.
    pub sessions: usize,
    /// Names that are held or waited for.
    pub locks: usize,
    /// Acquisitions that hold locks.
    pub holders: usize,
    /// Acquisitions that wait.
    pub waiters: usize,
    /// All remembered acquisitions: holders, waiters and finished ones.
    pub acquisitions: usize,
}
