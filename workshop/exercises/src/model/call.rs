//! The calls that a *copy* (one process of the learner's program) can make, and the model shop's replies.
//!
//! No reply contains a text that a program has chosen. So a random key of one copy cannot change what the
//! other copy sends, and the judge can combine calls from different runs.

use lock_core::LockName;

/// The name of a lock, or an idempotency key. It may be random.
pub(crate) type Name = LockName;

/// A request to the model shop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    /// Reads an event's stock. With a fencing token, it also fences off writes with lower tokens.
    Read { event: &'static str, token: Option<u64> },
    /// Stores `seats` and gives the buyer `tickets` tickets, unless the token or the version is stale.
    Write { event: &'static str, seats: i32, tickets: i32, token: Option<u64>, version: Option<u64> },
    /// Acquires all of these locks, or none. Without `wait`, a taken lock results in [`Reply::Busy`].
    Lock { names: Vec<Name>, wait: bool },
    /// Asks whether the copy holds this lock.
    Holds { name: Name },
    /// Releases these locks, and those that were granted with them.
    Unlock { names: Vec<Name> },
    /// Asks whether the purchase's payment is recorded.
    LookUp,
    /// Records the purchase's payment.
    Record,
    /// Charges the card, unless this idempotency key was used before.
    Charge { key: Option<Name> },
}

impl Call {
    pub(crate) fn lock_names(&self) -> &[Name] {
        match self {
            Self::Lock { names, .. } | Self::Unlock { names } => names,
            Self::Holds { name } => std::slice::from_ref(name),
            _ => &[],
        }
    }

    /// Returns the names that the program chose: lock names or an idempotency key.
    pub(crate) fn names(&self) -> &[Name] {
        match self {
            Self::Charge { key } => key.as_slice(),
            _ => self.lock_names(),
        }
    }

    pub(crate) fn names_mut(&mut self) -> &mut [Name] {
        match self {
            Self::Lock { names, .. } | Self::Unlock { names } => names,
            Self::Holds { name } => std::slice::from_mut(name),
            Self::Charge { key } => key.as_mut_slice(),
            _ => &mut [],
        }
    }

    /// Compares two calls, ignoring tokens and versions, which can grow in each loop iteration. A write's
    /// ticket count is ignored too.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Read { event: a, .. }, Self::Read { event: b, .. }) => a == b,
            (Self::Write { event: a, seats: seats_a, .. }, Self::Write { event: b, seats: seats_b, .. }) => {
                a == b && seats_a == seats_b
            }
            _ => self == other,
        }
    }
}

/// Everything that a copy learns from a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Reply {
    /// A write, an unlock or a charge succeeded.
    Done,
    Stock {
        seats: i32,
        version: u64,
    },
    StaleToken,
    StaleVersion,
    Granted {
        token: u64,
    },
    Busy,
    /// The reply to [`Call::Holds`].
    Held(bool),
    /// The reply to [`Call::LookUp`].
    Paid(bool),
    /// The reply to [`Call::Record`]: whether the record is new.
    Created(bool),
    /// The request or its reply was lost.
    Timeout,
}

impl Reply {
    /// Compares two replies, ignoring tokens and versions.
    pub(crate) fn is_like(self, other: Self) -> bool {
        match (self, other) {
            (Self::Granted { .. }, Self::Granted { .. }) => true,
            (Self::Stock { seats: a, .. }, Self::Stock { seats: b, .. }) => a == b,
            _ => self == other,
        }
    }
}

/// What a copy does after its start, or after a reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Call(Call),
    /// The copy exits with status 0.
    End,
}
