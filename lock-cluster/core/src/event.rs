//! What happened while a command was applied. Members use the events to wake waiting requests.
//!
//! All members compute the same events in the same order: first the ended locks and waits, then the new
//! grants.

use serde::{Deserialize, Serialize};

use crate::id::{AcquireId, FencingToken, SessionId};
use crate::name::LockNames;

/// A change in the state of one acquisition (a request for locks).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields are explained by their types")]
pub enum Event {
    /// A request got all its locks.
    Granted { session_id: SessionId, acquire_id: AcquireId, fencing_token: FencingToken, names: LockNames },
    /// Locks were released.
    Released {
        session_id: SessionId,
        acquire_id: AcquireId,
        fencing_token: FencingToken,
        names: LockNames,
        reason: EndReason,
    },
    /// A request stopped waiting and got no lock.
    WaitEnded { session_id: SessionId, acquire_id: AcquireId, names: LockNames, reason: EndReason },
}

/// Why a request for locks, or a whole session, ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum EndReason {
    /// The request was not allowed to wait, and one of the locks was not free.
    Held,
    /// The wait timed out.
    TimedOut,
    /// The client disconnected, and its member cancelled the request.
    Abandoned,
    /// The client released the locks, or cancelled its wait.
    Released,
    /// An administrator took the locks away.
    Broken,
    /// The client closed the session.
    SessionClosed,
    /// No keep-alive arrived in time, so the session expired.
    SessionExpired,
}
