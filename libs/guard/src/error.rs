//! Errors from entering a critical section. In every case nothing was done, so a retry is safe.

use std::borrow::Cow;
use std::time::Duration;

use service_core::problem::Problem;
use ticketing_types::log::LOCK_ERRORS;
use ticketing_types::{ProblemKind, Strategy};

/// The `Retry-After` delay for a transient error.
const RETRY_SOON: Duration = Duration::from_secs(1);
/// The `Retry-After` delay for an error that an operator must correct.
const RETRY_AFTER_RECONFIGURATION: Duration = Duration::from_secs(60);

/// Why a request could not enter its critical section.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GuardError {
    #[error("timed out waiting for the lock")]
    WaitTimeout,
    /// The lock cluster cannot be reached, or has no leader. The text is for the log.
    #[error("the lock cluster is not available: {0}")]
    LockUnavailable(String),
    #[error(
        "the lock cluster rejected this service's client token; set LOCK_CLIENT_TOKEN to the cluster's token"
    )]
    TokenRejected,
    /// The configuration does not allow this strategy. The text says what to change.
    #[error("{0}")]
    NotConfigured(String),
    /// The strategy's server failed or did not respond. `why` is for the log.
    #[error("the server for the {strategy} strategy is not available: {why}")]
    Unavailable { strategy: Strategy, why: String },
}

impl GuardError {
    /// The slugs (machine-readable problem types) of these errors, for API documentation.
    pub const SLUGS: [&'static str; 3] = [
        ProblemKind::LockWaitTimeout.slug(),
        ProblemKind::LockUnavailable.slug(),
        ProblemKind::StrategyUnavailable.slug(),
    ];

    /// The field that an error response has if retries will fail until the service is reconfigured.
    pub const PERMANENT: &'static str = service_core::problem::PERMANENT;

    /// Returns the response's slug, detail and `Retry-After` delay. Its status is always 503.
    pub fn response_parts(&self) -> (&'static str, Cow<'static, str>, Duration) {
        match self {
            Self::WaitTimeout => (
                ProblemKind::LockWaitTimeout.slug(),
                "timed out waiting for a lock held by other requests; nothing was done".into(),
                RETRY_SOON,
            ),
            Self::LockUnavailable(_) => (
                ProblemKind::LockUnavailable.slug(),
                "the lock cluster did not respond; nothing was done".into(),
                RETRY_SOON,
            ),
            Self::TokenRejected => (
                ProblemKind::LockUnavailable.slug(),
                "the lock cluster rejected this service's client token; nothing was done".into(),
                RETRY_AFTER_RECONFIGURATION,
            ),
            Self::NotConfigured(message) => {
                (ProblemKind::StrategyUnavailable.slug(), message.clone().into(), RETRY_AFTER_RECONFIGURATION)
            }
            Self::Unavailable { strategy, .. } => (
                ProblemKind::StrategyUnavailable.slug(),
                format!("the server for the {strategy} strategy failed or did not respond; nothing was done")
                    .into(),
                RETRY_SOON,
            ),
        }
    }

    /// Logs the error, at a level that reflects how urgently an operator must act.
    pub fn log(&self) {
        match self {
            Self::WaitTimeout | Self::NotConfigured(_) => {
                tracing::debug!(target: LOCK_ERRORS, error = %self, "lock not acquired")
            }
            Self::LockUnavailable(_) | Self::Unavailable { .. } => {
                tracing::warn!(target: LOCK_ERRORS, error = %self, "lock not acquired")
            }
            Self::TokenRejected => tracing::error!(target: LOCK_ERRORS, error = %self, "lock not acquired"),
        }
    }
}

/// Logs the error and converts it to a 503 response.
impl From<GuardError> for Problem {
    fn from(error: GuardError) -> Self {
        error.log();
        let (slug, detail, retry_after) = error.response_parts();
        let problem = Self::busy(slug, retry_after).detail(detail);
        match error {
            GuardError::NotConfigured(_) | GuardError::TokenRejected => {
                problem.with(GuardError::PERMANENT, true)
            }
            _ => problem,
        }
    }
}
