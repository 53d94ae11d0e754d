//! The client's errors, grouped by what the caller can do next.

use lock_api::{Problem, Reason};

use crate::status::{SERVICE_UNAVAILABLE, TOO_MANY_REQUESTS};

/// The error of a request to the lock cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LockError {
    /// Another session holds the lock, and the caller did not want to wait.
    #[error("the lock is held by another client")]
    Held,
    /// The lock was not granted within the wait. The request has left the queue.
    #[error("the lock was not granted in time")]
    WaitTimeout,
    /// No member could serve the request before the deadline. The attempt is released in the background.
    #[error("the lock cluster did not respond: {detail}")]
    Unavailable {
        /// The last member's error, or why it could not be reached.
        detail: String,
    },
    /// The session has ended. Another client may hold the locks that it held.
    #[error("the session was lost, and all its locks with it")]
    SessionLost,
    /// The lock is not held, or the acquisition was never granted.
    #[error("not found: {detail}")]
    NotFound {
        /// The cluster's error message.
        detail: String,
    },
    /// The cluster rejected the request. Retrying will not help.
    #[error("rejected as {slug}: {detail}")]
    Invalid {
        /// The last segment of the problem's type, for example `invalid-request`.
        slug: String,
        /// The cluster's error message.
        detail: String,
    },
}

impl LockError {
    /// Whether the same request can succeed later.
    pub fn retryable(&self) -> bool {
        !matches!(self, Self::NotFound { .. } | Self::Invalid { .. })
    }

    pub(crate) fn unavailable(detail: impl Into<String>) -> Self {
        Self::Unavailable { detail: detail.into() }
    }

    pub(crate) fn invalid(slug: &str, detail: impl Into<String>) -> Self {
        Self::Invalid { slug: slug.to_owned(), detail: detail.into() }
    }
}

impl From<Problem> for LockError {
    fn from(Problem { reason, detail, .. }: Problem) -> Self {
        match (reason, reason.status()) {
            (Reason::SessionExpired, _) => Self::SessionLost,
            (Reason::NotHeld, _) => Self::NotFound { detail },
            // The cluster is at one of its limits, or temporarily cannot serve requests.
            (_, TOO_MANY_REQUESTS | SERVICE_UNAVAILABLE) => Self::Unavailable { detail },
            _ => Self::Invalid { slug: reason.to_string(), detail },
        }
    }
}
