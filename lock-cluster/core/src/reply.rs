//! The answers to commands. All members compute the same answers, also when they refuse a command.

use serde::{Deserialize, Serialize};

use crate::event::EndReason;
use crate::id::{AcquireId, FencingToken, SessionId};
use crate::name::LockNames;
use crate::time::TtlMs;

/// The answer to one command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their types")]
pub enum Reply {
    /// To `OpenSession`.
    SessionOpened {
        /// The time to live with which the session was first opened.
        ttl: TtlMs,
        /// False if the session was open already.
        created: bool,
    },
    /// To `KeepAlive`.
    KeptAlive {
        ttl: TtlMs,
        /// Acquisitions whose locks an administrator has taken away. Each keep-alive lists them until the
        /// client releases them.
        broken: Vec<AcquireId>,
    },
    /// To `CloseSession`, also if there was no such session.
    SessionClosed,
    /// To `Acquire`. To `Abandon` as well: then it says what the acquisition's state is now.
    Acquire(AcquireAnswer),
    /// To `Release`, also if it was released before.
    Released,
    /// To `Break`, with all locks that the holder has lost.
    Broken { session_id: SessionId, acquire_id: AcquireId, names: LockNames },
    /// To `Expire`.
    Expired {
        /// Number of sessions that expired.
        sessions: u64,
        /// Number of other requests that have waited too long.
        waits: u64,
    },
    /// To `RaiseTokenFloor`. All future tokens are higher than `floor`.
    TokenFloor { floor: FencingToken },
    /// The command was refused and changed nothing, except for [`Refusal::NotHeld`].
    Refused(Refusal),
}

/// The state of an acquisition. `Queued` changes later into one of the others, with an
/// [`Event`](crate::Event).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields are explained by their types")]
pub enum AcquireAnswer {
    /// It holds all its locks. `names` has the client's order.
    Granted { fencing_token: FencingToken, names: LockNames },
    /// It waits.
    Queued,
    /// It has ended, perhaps before the acquire arrived.
    Ended(EndReason),
}

/// Why a command was refused. The state does not remember it, so the same command may succeed later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// There is no session with this id.
    #[error("the session has ended or was never opened; open a new session")]
    SessionExpired,
    /// To a release: the session does not hold these locks. If the id is new, it is closed now. So an acquire
    /// that arrives later cannot lock anything for a client that does not need it any more.
    #[error("this session holds no locks under this acquire id")]
    NotHeld,
    /// A request used the same id for other names. This is an error in the client.
    #[error("this acquire id was already used for different locks; use a new one")]
    NamesDiffer,
    /// The client has acknowledged this id, so its answer is forgotten.
    #[error("this acquire id was acknowledged and its result discarded; use a higher one")]
    Acknowledged,
    /// See [`ACQUISITIONS_PER_SESSION_MAX`](crate::limits::ACQUISITIONS_PER_SESSION_MAX).
    #[error(
        "the session has too many unacknowledged requests: send a keep-alive with {{\"acknowledged\": N}}, \
         where all acquire ids up to N are finished, and then repeat this request"
    )]
    TooManyUnacknowledged,
    /// See [`ACQUISITIONS_MAX`](crate::limits::ACQUISITIONS_MAX).
    #[error("the cluster has reached its acquisition limit; retry later")]
    TooManyAcquisitions,
    /// See [`SESSIONS_MAX`](crate::limits::SESSIONS_MAX).
    #[error("the cluster has reached its session limit; retry later")]
    TooManySessions,
    /// See [`NAMES_MAX`](crate::limits::NAMES_MAX).
    #[error("the cluster has reached its lock limit; retry later")]
    TooManyNames,
    /// See [`WAITERS_PER_NAME_MAX`](crate::limits::WAITERS_PER_NAME_MAX).
    #[error("the lock's wait queue is full; retry later")]
    TooManyWaiters,
    /// A keep-alive acknowledged an id that was never answered. It does not extend the session.
    #[error("cannot acknowledge an acquire id that has had no response")]
    NeverAnswered,
    /// To `Break`: the lock is free, or it has another holder.
    #[error("no client holds this lock with this fencing token")]
    StaleToken,
    /// To `RaiseTokenFloor`.
    #[error("the fencing token floor cannot exceed 2^62")]
    TokenFloorTooHigh,
}
