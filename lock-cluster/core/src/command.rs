//! The commands that change the state. The leader writes them to the log, and every member applies them in
//! the same order.

use serde::{Deserialize, Serialize};

use crate::id::{AcquireId, Delivery, FencingToken, SessionId};
use crate::name::{Label, LockName, LockNames};
use crate::time::{TtlMs, WaitMs};

/// A change of the lock state.
///
/// The same command can be in the log twice, because a client sends it again if the reply is lost. That is
/// safe: a repeated acquire, for example, reports its current state and causes no second grant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their types")]
pub enum Command {
    /// Opens a session. If it is open already, extends it and keeps its first `ttl` and `label`.
    OpenSession { session_id: SessionId, ttl: TtlMs, label: Label },
    /// Extends a session by its time to live.
    KeepAlive {
        session_id: SessionId,
        /// A cumulative acknowledgement: the client no longer needs the results for this id and all lower
        /// ones. They are discarded, and new requests with these ids are rejected. Acknowledging beyond the
        /// highest known id is rejected, because it would block future requests.
        acknowledged: Option<AcquireId>,
    },
    /// Ends a session, releases its locks and removes its waiting requests.
    CloseSession { session_id: SessionId },
    /// Asks for all locks in `names` together.
    Acquire {
        session_id: SessionId,
        acquire_id: AcquireId,
        names: LockNames,
        /// How long the request may wait in the queues. A retry does not extend it.
        wait: WaitMs,
        delivery: Delivery,
    },
    /// A member cancels a request because its client disconnected. See [`Delivery`].
    Abandon { session_id: SessionId, acquire_id: AcquireId, delivery: Delivery },
    /// The client releases its locks, or stops waiting for them.
    Release { session_id: SessionId, acquire_id: AcquireId },
    /// An administrator forces the release of a lock, and of all others in the same grant. The token must
    /// match, so a later holder is unaffected.
    Break { name: LockName, fencing_token: FencingToken },
    /// Ends all sessions and waits whose deadline has passed.
    Expire,
    /// Makes all future tokens higher than `floor`. A new cluster that replaces a lost one needs this,
    /// because databases remember the tokens of the lost one.
    RaiseTokenFloor { floor: FencingToken },
}
