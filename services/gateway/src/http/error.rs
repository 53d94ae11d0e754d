//! Turns refusals and errors into responses. The handlers choose the status of a success.

use std::time::Duration;

use axum::http::StatusCode;
use service_kit::Problem;

use crate::domain::ledger::LedgerError;
use crate::domain::rules::Refusal;

/// When a client should retry.
const RETRY_AFTER: Duration = Duration::from_secs(1);

impl From<LedgerError> for Problem {
    fn from(error: LedgerError) -> Self {
        match error {
            LedgerError::Refused(refusal) => refused(&refusal),
            LedgerError::Contended => Problem::busy("database-busy", RETRY_AFTER).detail(error.to_string()),
            LedgerError::Database(error) => service_db::problem(&error),
        }
    }
}

fn refused(refusal: &Refusal) -> Problem {
    let (status, slug) = match refusal {
        Refusal::KeyReused => (StatusCode::UNPROCESSABLE_ENTITY, "key-reused"),
        Refusal::ReferenceClosed => (StatusCode::CONFLICT, "reference-closed"),
        Refusal::AuthorizationNotFound => (StatusCode::NOT_FOUND, "authorization-not-found"),
        Refusal::AuthorizationVoided => (StatusCode::CONFLICT, "authorization-voided"),
        Refusal::AlreadyCaptured => (StatusCode::CONFLICT, "already-captured"),
        Refusal::ExceedsAuthorization => (StatusCode::UNPROCESSABLE_ENTITY, "exceeds-authorization"),
        Refusal::CurrencyMismatch => (StatusCode::UNPROCESSABLE_ENTITY, "currency-mismatch"),
        Refusal::OverRefund { .. } => (StatusCode::UNPROCESSABLE_ENTITY, "over-refund"),
        Refusal::FailedBeforeCharging => (StatusCode::SERVICE_UNAVAILABLE, "processor-unavailable"),
    };
    let problem = Problem::new(status, slug).detail(refusal.to_string());
    match refusal {
        Refusal::OverRefund { refundable_minor } => problem.with("refundable", refundable_minor),
        Refusal::FailedBeforeCharging => problem.retry_after(RETRY_AFTER),
        _ => problem,
    }
}

/// 402. A decline has a ledger line, so a retry is declined again.
pub(super) fn declined() -> Problem {
    Problem::new(StatusCode::PAYMENT_REQUIRED, "card-declined").detail("the card was declined")
}
