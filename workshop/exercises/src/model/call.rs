//! The calls of a program, and the shop's replies.
//!
//! No reply contains a text that a program has chosen. So a random key of one copy cannot change what the
//! other copy sends, and the judge can combine calls from different runs.

use lock_core::LockName;

/// The name of a lock, or an idempotency key. It may be random.
pub(crate) type Name = LockName;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    Read { event: &'static str, token: Option<u64> },
    Write { event: &'static str, seats: i32, tickets: i32, token: Option<u64>, version: Option<u64> },
    Lock { names: Vec<Name>, wait: bool },
    Holds { name: Name },
    Unlock { names: Vec<Name> },
    LookUp,
    Record,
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

    /// Compares two calls, ignoring tokens and versions, which can grow in each loop iteration.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Read { event: a, .. }, Self::Read { event: b, .. }) => a == b,
            (Self::Write { event: a, seats: x, .. }, Self::Write { event: b, seats: y, .. }) => {
                (a, x) == (b, y)
            }
            _ => self == other,
        }
    }
}

/// Everything that a copy learns from a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Reply {
    Done,
    Stock { seats: i32, version: u64 },
    StaleToken,
    StaleVersion,
    Granted { token: u64 },
    Busy,
    Held(bool),
    Paid(bool),
    Created(bool),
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
    /// It ends with status 0.
    End,
}
