//! Records what a run's clients observed, and checks that a correct lock service could have produced it.
//!
//! The clients write the [`History`] themselves: their requests, the responses, and when they stopped relying
//! on a lock. The nodes add nothing, so the checks need not trust them. A request without a response has an
//! unknown outcome: it may or may not have taken effect.
//!
//! | check | method |
//! |---|---|
//! | [`check()`] | tests each safety property in one chronological pass |
//! | [`linear`] | searches for a valid sequential order of each lock's operations |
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

/// The value of a fencing token.
pub(crate) type Token = u64;
/// Pairs the start of a read with its result.
pub(crate) type ReadId = u64;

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

/// The final response to an acquire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The attempt holds its locks under this fencing token.
    Granted(Token),
    /// Refused without waiting: another attempt holds one of the locks, or is queued for it.
    Held,
    /// The locks were not granted within the wait.
    TimedOut,
    /// The attempt was already released, abandoned or broken.
    Over,
    /// The client acknowledged the attempt, so the cluster discarded its result.
    Acknowledged,
}

/// Something that a client did or saw. The `Debug` output is hashed into the run's trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Observation {
    /// A client sends the first request of an attempt.
    Acquires(Attempt, LockNames),
    /// A client receives a response to an attempt. Retries can produce any number of these.
    Responded(Attempt, Verdict),
    /// A client begins to release an attempt, and no longer relies on its locks.
    Releases(Attempt),
    /// The cluster has confirmed the release.
    Released(Attempt),
    /// The cluster rejected the release, because the attempt never held its locks.
    NotHeld(Attempt),
    /// A client stops relying on its session: the deadline passed, it is closing the session, or it was
    /// killed.
    Lost(SessionId),
    /// The cluster reported the session as expired.
    Expired(SessionId),
    /// An administrator tries to break the lock that is held under this token.
    Breaks(Token),
    /// An administrator starts to read a lock.
    Looks(ReadId, LockName),
    /// The result of that read: the holder's token, or `None` if the lock is free.
    Saw(ReadId, Option<Token>),
}

/// All observations, each with the simulation's time in nanoseconds, in chronological order.
pub(crate) type History = Vec<(u64, Observation)>;
