//! The ids of sessions and requests, and the fencing token.
//!
//! The client chooses its ids and reuses them in retries. So the state can deduplicate a retry, even through
//! another member or after an election.

use std::str::FromStr;

use derive_more::Display;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The id of a client's session, a random UUID that the client chooses.
///
/// It is a secret: a client that knows it can end the session and release its locks. So it must not appear in
/// logs, lock listings or responses to other clients.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SessionId(Uuid);

impl SessionId {
    /// Creates an id from the client's UUID.
    pub const fn new(id: Uuid) -> Self {
        Self(id)
    }

    /// Returns the UUID.
    pub const fn get(self) -> Uuid {
        self.0
    }
}

impl FromStr for SessionId {
    type Err = uuid::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Uuid::parse_str(text).map(Self)
    }
}

/// An acquire's sequence number within its session. The client increases it for each new acquire, and reuses
/// it for retries.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AcquireId(u64);

impl AcquireId {
    /// Creates an id from the client's number.
    pub const fn new(id: u64) -> Self {
        Self(id)
    }

    /// Returns the number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

/// Identifies one arrival of an acquire at a member, which chooses this number at random.
///
/// If a client sends a request twice, the two have the same [`AcquireId`] and different deliveries. When a
/// client disconnects, its member sends [`Command::Abandon`](crate::Command::Abandon) for its own delivery
/// only. The client may have sent the request again to another member and got the lock there. So the request
/// is abandoned only once all its deliveries are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Delivery(u64);

impl Delivery {
    /// Creates a delivery from the member's random number.
    pub const fn new(id: u64) -> Self {
        Self(id)
    }

    /// Returns the number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

/// The number of a grant. Each grant in the cluster has a higher token than all earlier ones, for any name. A
/// database that remembers the highest token can reject writes from a client that has lost its lock.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FencingToken(u64);

impl FencingToken {
    /// Lower than the token of any grant.
    pub const ZERO: Self = Self(0);

    /// Creates a token from a number that was stored or sent.
    pub const fn new(token: u64) -> Self {
        Self(token)
    }

    /// Returns the number.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the token of the next grant. An overflow would need 584,000 years with a million grants per
    /// second.
    pub(crate) fn next(self) -> Self {
        Self(self.0.checked_add(1).expect("there are less than 2^64 grants"))
    }
}
