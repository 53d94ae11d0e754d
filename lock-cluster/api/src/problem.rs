//! Why a request was not carried out.

use std::fmt;

use serde::de::IntoDeserializer;
use serde::{Deserialize, Serialize};

/// A request that was not carried out.
///
/// Over HTTP it is a problem document (RFC 9457): `type` ends with the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{reason}: {detail}")]
pub struct Problem {
    /// What programs decide by.
    pub reason: Reason,
    /// The same for people.
    pub detail: String,
    /// The member to ask instead, with [`Reason::NotLeader`].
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

/// Why a request was not carried out. It is written in lower case with hyphens: `not-leader`.
///
/// An *acquisition* is one request for locks, and what became of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// Another member leads: ask that one.
    NotLeader,
    /// No leader is known: an election is in progress, or a majority of the members is missing.
    NoLeader,
    /// The member has too many requests. Nothing was done.
    Overloaded,
    /// The command may have been carried out, or may still be. Repeat it with the same ids.
    OutcomeUnknown,
    /// The member is stopping. Ask another one with the same ids.
    ShuttingDown,
    /// The session has ended, or never existed.
    SessionExpired,
    /// The session has no such acquisition.
    NotHeld,
    /// The acquire id was used for other names before.
    NamesDiffer,
    /// The client has acknowledged this acquire id, and the cluster has forgotten its answer.
    AlreadyAcknowledged,
    /// A keep-alive acknowledges an acquire id that was never answered.
    NeverAnswered,
    /// The acquisition was released, given up or broken before.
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
    /// The members cannot be changed like this, or not now. Nothing was done.
    MembershipRefused,
    /// A change of members is in the log and not yet committed. The leader completes it.
    MembershipPending,
    /// The last voter cannot be removed.
    LastMember,
    /// The request is malformed, or a value is out of range.
    InvalidRequest,
    /// The request needs a token.
    Unauthorized,
    /// The member was started without an administrator's token.
    AdminDisabled,
    /// An error inside the member. Its log says more.
    Internal,
    /// An answer that is not from a member, for example from a proxy.
    Other,
}

impl Reason {
    /// The status of the answer over HTTP.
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

    /// Reads the last segment of a problem's `type`. An unknown one with a 5xx status leaves the outcome
    /// unknown.
    pub fn read(slug: &str, status: u16) -> Self {
        let slug: serde::de::value::StrDeserializer<'_, serde::de::value::Error> = slug.into_deserializer();
        let unknown = if status >= 500 { Self::OutcomeUnknown } else { Self::Other };
        Self::deserialize(slug).unwrap_or(unknown)
    }

    /// Whether the command may have been carried out nevertheless.
    ///
    /// An acquire that has waited also keeps its place after [`Self::NotLeader`] and [`Self::NoLeader`], and
    /// can still be granted. Repeat it, or release it.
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

    /// `leader` leads, not the member that was asked.
    pub fn not_leader(leader: Leader) -> Self {
        let detail = format!("member {} is the leader; send the request there", leader.id);
        Self { leader: Some(leader), ..Self::new(Reason::NotLeader, detail) }
    }
}

impl From<Reason> for Problem {
    /// Adds the text, for reasons that always have the same one.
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

impl From<lock_core::Refusal> for Problem {
    fn from(refusal: lock_core::Refusal) -> Self {
        use lock_core::Refusal;
        let reason = match refusal {
            Refusal::SessionExpired => Reason::SessionExpired,
            Refusal::NotHeld => Reason::NotHeld,
            Refusal::NamesDiffer => Reason::NamesDiffer,
            Refusal::Acknowledged => Reason::AlreadyAcknowledged,
            Refusal::NeverAnswered => Reason::NeverAnswered,
            Refusal::TokenFloorTooHigh => Reason::TokenFloorTooHigh,
            Refusal::StaleToken => Reason::StaleFencingToken,
            Refusal::TooManyUnacknowledged => Reason::TooManyUnacknowledged,
            Refusal::TooManyAcquisitions => Reason::TooManyAcquisitions,
            Refusal::TooManySessions => Reason::TooManySessions,
            Refusal::TooManyNames => Reason::TooManyNames,
            Refusal::TooManyWaiters => Reason::TooManyWaiters,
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
        assert_eq!(Reason::read("bad-gateway", 502), Reason::OutcomeUnknown);
        assert_eq!(Reason::read("", 418), Reason::Other);
    }
}
