//! Converts errors into HTTP problem details (RFC 9457).
//!
//! Two types are named `Problem`. [`lock_api::Problem`] is the lock service's error, which the binary
//! protocol also uses. [`service_core::problem::Problem`] is the HTTP error response that all services share.

use std::time::Duration;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use lock_api::Problem;

/// Sent as `Retry-After` with every 429 and 503. An election takes about a second.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A handler's error response.
pub(crate) struct ApiError(pub(super) service_core::problem::Problem);

impl ApiError {
    /// Adds a `reason` field to the body, unless `reason` is `None`.
    pub(crate) fn with_reason(self, reason: Option<&str>) -> Self {
        match reason {
            Some(reason) => Self(self.0.with("reason", reason)),
            None => self,
        }
    }
}

impl From<Problem> for ApiError {
    fn from(Problem { reason, detail, leader }: Problem) -> Self {
        let status = StatusCode::from_u16(reason.status()).expect("the table has real statuses");
        let mut problem = service_core::problem::Problem::new(status, reason.to_string()).detail(detail);
        if let Some(leader) = leader {
            problem = problem.with("leader", leader);
        }
        if matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
            problem = problem.retry_after(RETRY_AFTER);
        }
        Self(problem)
    }
}

impl From<service_core::problem::Problem> for ApiError {
    fn from(problem: service_core::problem::Problem) -> Self {
        Self(problem)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        self.0.into_response()
    }
}
