//! The lock cluster's error responses (*problems*) and their reason codes, shared by members and clients.
//!
//! The binary protocol encodes a [`Reason`] by its position, so the order of the variants is part of the wire
//! format.

use std::fmt;

use serde::de::value::{Error as ValueError, StrDeserializer};
use serde::{Deserialize, Serialize};

/// An error response. Depending on its reason, [the outcome may be unknown](Reason::outcome_unknown).
///
/// Over HTTP it is a problem document (RFC 9457): `type` ends with the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{reason}: {detail}")]
pub struct Problem {
    /// The machine-readable error code.
    pub reason: Reason,
    /// A human-readable explanation.
    pub detail: String,
    /// The member to ask instead, if the reason is [`Reason::NotLeader`].
    pub leader: Option<Leader>,
}

/// The current leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Leader {
    /// Member id.
    pub id: u64,
    /// Base URL for clients.
    pub client_url: String,
}

/// The error code of a [`Problem`], written in kebab case: `not-leader`.
///
/// An *acquisition* is one request for locks, together with its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// Another member is the leader; retry there.
    NotLeader,
    /// No leader is known: an election is in progress, or there is no quorum.
    NoLeader,
    /// The member has too many requests. Nothing was done.
    Overloaded,
    /// The command may have taken effect, or may still. Retry with the same ids.
    OutcomeUnknown,
    /// The member is shutting down. Retry on another with the same ids.
    ShuttingDown,
    /// The session has ended, or never existed.
    SessionExpired,
    /// The session has no such acquisition.
    NotHeld,
    /// The acquire id was used for other names before.
    NamesDiffer,
    /// The client acknowledged this acquire id, so the cluster discarded its result.
    AlreadyAcknowledged,
    /// A keep-alive acknowledged an acquire id higher than any that the cluster has seen in this session.
    NeverAnswered,
    /// The acquisition was already released, abandoned or broken.
    AlreadyReleased,
    /// Another session holds the lock, or waits for it.
    LockHeld,
    /// The lock was not granted within the wait.
    LockWaitTimeout,
    /// The session has too many acquisitions that are not acknowledged.
    TooManyUnacknowledged,
    /// The cluster has too many acquisitions.
    TooManyAcquisitions,
    /// The cluster has too many sessions.
    TooManySessions,
    /// The cluster has too many locked names.
    TooManyNames,
    /// Too many acquisitions wait for one of the names.
    TooManyWaiters,
    /// The lock is not held under this fencing token.
    StaleFencingToken,
    /// The fencing tokens cannot be raised that far.
    TokenFloorTooHigh,
    /// The membership change is invalid, or not possible now. Nothing was done.
    MembershipRefused,
    /// A membership change is in the log but not yet committed. The leader will complete it.
    MembershipPending,
    /// The last voter cannot be removed.
    LastMember,
    /// The request is malformed, or a value is out of range.
    InvalidRequest,
    /// The bearer token is missing or wrong.
    Unauthorized,
    /// The member was started without an administrator's token.
    AdminDisabled,
    /// An error inside the member. See its log for details.
    Internal,
    /// An unrecognized error, for example from a proxy.
    Other,
}

impl Reason {
    /// Returns the HTTP status code.
    pub fn status(self) -> u16 {
        match self {
            Self::InvalidRequest | Self::Other => 400,
            Self::Unauthorized => 401,
            Self::AdminDisabled => 403,
            Self::NotHeld => 404,
            Self::NamesDiffer
            | Self::AlreadyAcknowledged
            | Self::NeverAnswered
            | Self::AlreadyReleased
            | Self::LockHeld
            | Self::StaleFencingToken
            | Self::TokenFloorTooHigh
            | Self::MembershipRefused
            | Self::LastMember => 409,
            Self::SessionExpired => 410,
            Self::NotLeader => 421,
            Self::TooManyUnacknowledged
            | Self::TooManyAcquisitions
            | Self::TooManySessions
            | Self::TooManyNames
            | Self::TooManyWaiters => 429,
            Self::Internal => 500,
            Self::NoLeader
            | Self::Overloaded
            | Self::OutcomeUnknown
            | Self::ShuttingDown
            | Self::LockWaitTimeout
            | Self::MembershipPending => 503,
        }
    }

    /// Parses the last segment of a problem's `type`. An unrecognized one becomes [`Self::OutcomeUnknown`]
    /// for a 5xx status, and otherwise [`Self::Other`].
    pub fn read(slug: &str, status: u16) -> Self {
        let deserializer = StrDeserializer::<ValueError>::new(slug);
        match Self::deserialize(deserializer) {
            Ok(reason) => reason,
            Err(_) if status >= 500 => Self::OutcomeUnknown,
            Err(_) => Self::Other,
        }
    }

    /// Whether the command may have taken effect despite the error.
    ///
    /// A queued acquire also keeps its place after [`Self::NotLeader`] and [`Self::NoLeader`], and can still
    /// be granted. Retry or release it.
    pub fn outcome_unknown(self) -> bool {
        matches!(self, Self::OutcomeUnknown | Self::MembershipPending | Self::ShuttingDown)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // serde can serialize into a `Formatter`. That writes the variant's name as in JSON: `not-leader`.
        self.serialize(f)
    }
}

impl Problem {
    /// A problem with this reason and text.
    pub fn new(reason: Reason, detail: impl Into<String>) -> Self {
        Self { reason, detail: detail.into(), leader: None }
    }

    /// A [`Reason::NotLeader`] problem that redirects the client to `leader`.
    pub fn not_leader(leader: Leader) -> Self {
        let detail = format!("member {} is the leader; send the request there", leader.id);
        Self { leader: Some(leader), ..Self::new(Reason::NotLeader, detail) }
    }
}

impl From<Reason> for Problem {
    /// Uses the reason's standard message as the detail, which is empty if there is none.
    fn from(reason: Reason) -> Self {
        let detail = match reason {
            Reason::NoLeader => {
                "no leader is known: an election is in progress, or the cluster has no quorum"
            }
            Reason::Overloaded => "too many requests are queued, so this one was not executed; retry later",
            Reason::OutcomeUnknown => "the request may or may not have taken effect; retry with the same ids",
            Reason::ShuttingDown => {
                "this member is shutting down, and the request may have taken effect; retry on another \
                 member with the same ids"
            }
            Reason::LockHeld => "the lock is held, or another request is waiting for it",
            Reason::LockWaitTimeout => "the lock was not granted in time; use a new acquire_id to try again",
            Reason::LastMember => "the last voter cannot be removed",
            Reason::Internal => "internal error; see this member's log",
            _ => "",
        };
        Self::new(reason, detail)
    }
}

impl From<lock_core::Rejection> for Problem {
    fn from(refusal: lock_core::Rejection) -> Self {
        use lock_core::Rejection;
        let reason = match refusal {
            Rejection::SessionExpired => Reason::SessionExpired,
            Rejection::NotHeld => Reason::NotHeld,
            Rejection::NamesDiffer => Reason::NamesDiffer,
            Rejection::Acknowledged => Reason::AlreadyAcknowledged,
            Rejection::NeverAnswered => Reason::NeverAnswered,
            Rejection::TokenFloorTooHigh => Reason::TokenFloorTooHigh,
            Rejection::StaleToken => Reason::StaleFencingToken,
            Rejection::TooManyUnacknowledged => Reason::TooManyUnacknowledged,
            Rejection::TooManyAcquisitions => Reason::TooManyAcquisitions,
            Rejection::TooManySessions => Reason::TooManySessions,
            Rejection::TooManyNames => Reason::TooManyNames,
            Rejection::TooManyWaiters => Reason::TooManyWaiters,
        };
        Self::new(reason, refusal.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_read_as_it_was_written() {
        assert_eq!(Reason::StaleFencingToken.to_string(), "stale-fencing-token");
        assert_eq!(Reason::read("stale-fencing-token", 409), Reason::StaleFencingToken);

        // For an unrecognized slug, the HTTP status decides.
        assert_eq!(Reason::read("bad-gateway", 502), Reason::OutcomeUnknown);
        assert_eq!(Reason::read("", 418), Reason::Other);
    }
}
