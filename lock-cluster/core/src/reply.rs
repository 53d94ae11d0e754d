//! Replies to commands. All members compute the same replies, including rejections.
//!
//! An *acquisition* is one request for locks, together with its outcome. A *tombstone* marks an acquire id
//! that was released or abandoned before its acquire arrived.

use serde::{Deserialize, Serialize};

use crate::event::EndReason;
use crate::id::{AcquireId, FencingToken, SessionId};
use crate::name::LockNames;
use crate::time::TtlMs;

/// The reply to one command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their types")]
pub enum Reply {
    /// The reply to `OpenSession`.
    SessionOpened {
        /// The time to live with which the session was first opened.
        ttl: TtlMs,
        /// False if the session was open already.
        created: bool,
    },
    /// The reply to `KeepAlive`.
    KeptAlive {
        ttl: TtlMs,
        /// Acquisitions whose locks an administrator has taken away. Each keep-alive lists them until the
        /// client releases them.
        broken: Vec<AcquireId>,
    },
    /// The reply to `CloseSession`, even if there was no such session.
    SessionClosed,
    /// The reply to `Acquire` or `Abandon`: the acquisition's current state.
    Acquire(AcquireStatus),
    /// The reply to `Release`, even if the acquisition was already released.
    Released,
    /// The reply to `Break`, with all locks that the holder lost.
    Broken { session_id: SessionId, acquire_id: AcquireId, names: LockNames },
    /// The reply to `Expire`.
    Expired {
        /// Number of sessions that expired.
        sessions: u64,
        /// Number of waits that timed out, excluding those of the expired sessions.
        waits: u64,
    },
    /// The reply to `RaiseTokenFloor`. All future tokens are higher than `floor`.
    TokenFloor { floor: FencingToken },
    /// The command was rejected and changed nothing, but [`Rejection::NotHeld`] may leave a tombstone.
    Rejected(Rejection),
}

/// The state of an acquisition. An [`Event`](crate::Event) announces when a queued one is granted or ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields are explained by their types")]
pub enum AcquireStatus {
    /// The acquisition holds all its locks. `names` has the client's order.
    Granted { fencing_token: FencingToken, names: LockNames },
    /// The acquisition is waiting in the queues.
    Queued,
    /// The acquisition has ended, perhaps before the acquire arrived.
    Ended(EndReason),
}

/// Why a command was rejected. Rejections are not stored, so the same command may succeed later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    /// There is no session with this id.
    #[error("the session has ended or was never opened; open a new session")]
    SessionExpired,
    /// A release or abandon found no locks under this id. An unknown id gets a tombstone, so a delayed
    /// acquire cannot take locks that the client no longer wants.
    #[error("this session holds no locks under this acquire id")]
    NotHeld,
    /// A request used the same id for other names. This is a client bug.
    #[error("this acquire id was already used for different locks; use a new one")]
    NamesDiffer,
    /// The client acknowledged this id, so its result was discarded.
    #[error("this acquire id was acknowledged and its result discarded; use a higher one")]
    Acknowledged,
    /// See [`ACQUISITIONS_PER_SESSION_MAX`](crate::limits::ACQUISITIONS_PER_SESSION_MAX).
    #[error(
        "the session has too many unacknowledged requests: send a keep-alive with {{\"acknowledged\": N}}, \
         where all acquire ids up to N are finished, and then repeat this request"
    )]
    TooManyUnacknowledged,
    /// See [`Limits::acquisitions`](crate::Limits::acquisitions).
    #[error("the cluster has reached its acquisition limit; retry later")]
    TooManyAcquisitions,
    /// See [`Limits::sessions`](crate::Limits::sessions).
    #[error("the cluster has reached its session limit; retry later")]
    TooManySessions,
    /// See [`Limits::names`](crate::Limits::names).
    #[error("the cluster has reached its lock limit; retry later")]
    TooManyNames,
    /// See [`Limits::waiters_per_name`](crate::Limits::waiters_per_name).
    #[error("the lock's wait queue is full; retry later")]
    TooManyWaiters,
    /// A keep-alive acknowledged an id higher than any known one. The session is not extended.
    #[error("cannot acknowledge an acquire id that has had no response")]
    NeverAnswered,
    /// `Break` found the lock free, or held with a different token.
    #[error("no client holds this lock with this fencing token")]
    StaleToken,
    /// The floor would leave too few tokens for grants.
    #[error("the fencing token floor cannot exceed 2^62")]
    TokenFloorTooHigh,
}
