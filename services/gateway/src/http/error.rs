//! Turns refusals and errors into responses. The handlers choose the status of a success.

use std::time::Duration;

use service_kit::Problem;
use ticketing_types::ProblemKind;

use crate::domain::ledger::LedgerError;
use crate::domain::rules::Refusal;

/// When a client should retry.
const RETRY_AFTER: Duration = Duration::from_secs(1);

impl From<LedgerError> for Problem {
    fn from(error: LedgerError) -> Self {
        match error {
            LedgerError::Refused(refusal) => refused(&refusal),
            LedgerError::Contended => {
                ProblemKind::DatabaseBusy.problem().retry_after(RETRY_AFTER).detail(error.to_string())
            }
            LedgerError::Database(error) => service_db::problem(&error),
        }
    }
}

fn refused(refusal: &Refusal) -> Problem {
    let kind = match refusal {
        Refusal::KeyReused => ProblemKind::KeyReused,
        Refusal::ReferenceClosed => ProblemKind::ReferenceClosed,
        Refusal::AuthorizationNotFound => ProblemKind::AuthorizationNotFound,
        Refusal::AuthorizationVoided => ProblemKind::AuthorizationVoided,
        Refusal::AlreadyCaptured => ProblemKind::AlreadyCaptured,
        Refusal::ExceedsAuthorization => ProblemKind::ExceedsAuthorization,
        Refusal::CurrencyMismatch => ProblemKind::CurrencyMismatch,
        Refusal::OverRefund { .. } => ProblemKind::OverRefund,
        Refusal::FailedBeforeCharging => ProblemKind::ProcessorUnavailable,
    };
    let problem = kind.problem().detail(refusal.to_string());
    match refusal {
        Refusal::OverRefund { refundable_minor } => problem.with("refundable", refundable_minor),
        Refusal::FailedBeforeCharging => problem.retry_after(RETRY_AFTER),
        _ => problem,
    }
}

/// 402. A decline has a ledger line, so a retry is declined again.
pub(super) fn declined() -> Problem {
    ProblemKind::CardDeclined.problem().detail("the card was declined")
}
