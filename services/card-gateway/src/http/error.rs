//! Maps the payment gateway's rejections and errors to [`Problem`]s, its JSON error responses.

use std::time::Duration;

use service_core::problem::Problem;
use ticketing_types::ProblemKind;

use crate::domain::ledger::LedgerError;
use crate::domain::rules::Rejection;

/// The `Retry-After` time for transient failures.
const RETRY_AFTER: Duration = Duration::from_secs(1);

impl From<LedgerError> for Problem {
    fn from(error: LedgerError) -> Self {
        match error {
            LedgerError::Rejected(rejection) => rejection_to_problem(&rejection),
            LedgerError::Contended => {
                ProblemKind::DatabaseBusy.problem().retry_after(RETRY_AFTER).detail(error.to_string())
            }
            LedgerError::Database(error) => database_error(error),
        }
    }
}

fn rejection_to_problem(rejection: &Rejection) -> Problem {
    let kind = match rejection {
        Rejection::KeyReused => ProblemKind::KeyReused,
        Rejection::ReferenceClosed => ProblemKind::ReferenceClosed,
        Rejection::AuthorizationNotFound => ProblemKind::AuthorizationNotFound,
        Rejection::AuthorizationVoided => ProblemKind::AuthorizationVoided,
        Rejection::AlreadyCaptured => ProblemKind::AlreadyCaptured,
        Rejection::ExceedsAuthorization => ProblemKind::ExceedsAuthorization,
        Rejection::CurrencyMismatch => ProblemKind::CurrencyMismatch,
        Rejection::OverRefund { .. } => ProblemKind::OverRefund,
        Rejection::FailedBeforeCharging => ProblemKind::ProcessorUnavailable,
    };

    let problem = kind.problem().detail(rejection.to_string());
    match rejection {
        Rejection::OverRefund { refundable_minor } => problem.with("refundable", refundable_minor),
        Rejection::FailedBeforeCharging => problem.retry_after(RETRY_AFTER),
        _ => problem,
    }
}

pub(super) fn database_error(error: sqlx::Error) -> Problem {
    service_db::problem(&error)
}

/// Returns the 402 for a declined card. A decline has a ledger entry, so a retry is declined again.
pub(super) fn declined() -> Problem {
    ProblemKind::CardDeclined.problem().detail("the card was declined")
}
