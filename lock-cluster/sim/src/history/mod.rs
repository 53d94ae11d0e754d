//! What the clients of a run saw, and whether a correct lock service can have shown it to them.
//!
//! The clients write the [`History`] themselves: when they made a request, what they were answered, and from
//! when on they no longer relied on a lock. The nodes add nothing to it, so the checks do not have to trust
//! them. An answer that a client did not receive stays open: no check concludes anything from a missing
//! answer.
//!
//! | check | what it knows |
//! |---|---|
//! | [`check()`] | the rules of the service, one by one, in order of time |
//! | [`linear`] | no rules: it searches an order of the operations that one lock could have carried out |
//!
//! The state machine alone decides the order of waiting requests, so the tests of `lock-core` check that
//! order.

mod check;
pub(crate) mod linear;
mod lock;
mod operation;

use std::fmt;

use lock_core::{AcquireId, LockName, LockNames, SessionId};

pub(crate) use check::check;

/// One attempt of one session to acquire locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Attempt {
    pub(crate) session: SessionId,
    pub(crate) id: AcquireId,
}

impl fmt::Display for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The end of the UUID is enough to distinguish the sessions of one history.
        let session = self.session.get().simple().to_string();
        write!(f, "{}#{}", &session[session.len() - 6..], self.id)
    }
}

/// The final answer to an acquire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The attempt holds its locks under this fencing token.
    Granted(u64),
    /// Another session holds one of the locks.
    Held,
    /// The locks were not granted within the wait.
    TimedOut,
    /// The attempt was released, given up or broken before.
    Over,
    /// The client has acknowledged the attempt, and the cluster has forgotten the answer.
    Acknowledged,
}

/// Something that a client did or saw.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Observation {
    /// A client sends the first request of an attempt.
    Acquires(Attempt, LockNames),
    /// A client receives an answer to an attempt. It may ask for the same attempt any number of times.
    Answered(Attempt, Verdict),
    /// A client begins to release an attempt, and no longer relies on its locks.
    Releases(Attempt),
    /// The cluster has confirmed the release.
    Released(Attempt),
    /// The cluster has answered a release: this attempt never held its locks.
    NotHeld(Attempt),
    /// A client no longer relies on its session: its time has passed, the client closes it, or the client was
    /// killed.
    Lost(SessionId),
    /// The cluster has answered that the session has expired.
    Expired(SessionId),
    /// An administrator breaks the lock that is held under this token.
    Breaks(u64),
    /// An administrator reads the state of a lock. The number identifies the question.
    Looks(u64, LockName),
    /// The answer: the holder's token, or `None` if the lock is free.
    Saw(u64, Option<u64>),
}

/// All observations, each with its true time in nanoseconds, in order of time.
pub(crate) type History = Vec<(u64, Observation)>;
