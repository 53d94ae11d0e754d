//! Turns a [`PaymentError`] into a [`Problem`], the JSON error response.

use std::time::Duration;

use axum::http::StatusCode;
use service_core::problem::Problem;
use ticketing_types::ProblemKind;
use ticketing_types::billing::GATEWAY_REFUSED_FIELD;

use crate::domain::error::PaymentError;

/// How long a client should wait before it retries after a 503.
const RETRY_AFTER: Duration = Duration::from_secs(1);

impl From<PaymentError> for Problem {
    fn from(error: PaymentError) -> Self {
        let detail = error.to_string();
        let is_gateway_refusal = matches!(error, PaymentError::GatewayRefused(_));

        let kind = match error {
            PaymentError::NotFound => ProblemKind::PaymentNotFound,
            PaymentError::Mismatch => ProblemKind::PaymentMismatch,
            PaymentError::Declined => ProblemKind::PaymentDeclined,
            PaymentError::Voided => ProblemKind::PaymentVoided,
            PaymentError::Captured => ProblemKind::PaymentCaptured,
            PaymentError::NotAuthorized => ProblemKind::PaymentNotAuthorized,
            PaymentError::RefundMismatch => ProblemKind::RefundMismatch,
            PaymentError::CurrencyMismatch => ProblemKind::CurrencyMismatch,
            PaymentError::OverRefund { refundable_minor } => {
                let problem = ProblemKind::OverRefund.problem();
                return problem.detail(detail).with("refundable", refundable_minor);
            }
            PaymentError::InProgress => ProblemKind::PaymentInProgress,
            // A gateway rejection also counts as unknown, because a later attempt may succeed.
            PaymentError::Unknown | PaymentError::GatewayRefused(_) => ProblemKind::PaymentUnknown,
            PaymentError::Guard(error) => return error.into(),
            PaymentError::Database(error) => return service_db::problem_after_effect(&error),
            PaymentError::NothingDone(error) => return service_db::problem(&error),
            PaymentError::Injected(problem) => return problem,
        };

        let mut problem = kind.problem().detail(detail);
        if kind.status() == StatusCode::SERVICE_UNAVAILABLE {
            problem = problem.retry_after(RETRY_AFTER).with_unknown_outcome();
        }
        if is_gateway_refusal {
            problem = problem.with(GATEWAY_REFUSED_FIELD, true);
        }
        problem
    }
}
