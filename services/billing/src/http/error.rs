//! Turns a [`PaymentError`] into a response. The handlers choose the status of a success.

use std::time::Duration;

use axum::http::StatusCode;
use service_kit::Problem;

use crate::domain::error::PaymentError;

impl From<PaymentError> for Problem {
    fn from(error: PaymentError) -> Self {
        let detail = error.to_string();
        let (status, slug) = match error {
            PaymentError::NotFound => (StatusCode::NOT_FOUND, "payment-not-found"),
            PaymentError::Mismatch => (StatusCode::UNPROCESSABLE_ENTITY, "payment-mismatch"),
            PaymentError::Declined => (StatusCode::PAYMENT_REQUIRED, "payment-declined"),
            PaymentError::Voided => (StatusCode::CONFLICT, "payment-voided"),
            PaymentError::Captured => (StatusCode::CONFLICT, "payment-captured"),
            PaymentError::NotAuthorized => (StatusCode::CONFLICT, "payment-not-authorized"),
            PaymentError::RefundMismatch => (StatusCode::UNPROCESSABLE_ENTITY, "refund-mismatch"),
            PaymentError::CurrencyMismatch => (StatusCode::UNPROCESSABLE_ENTITY, "currency-mismatch"),
            PaymentError::OverRefund { refundable_minor } => {
                let problem = Self::new(StatusCode::UNPROCESSABLE_ENTITY, "over-refund");
                return problem.detail(detail).with("refundable", refundable_minor);
            }
            PaymentError::InProgress => (StatusCode::SERVICE_UNAVAILABLE, "payment-in-progress"),
            // A refusal is not final either, because the worker repeats the call.
            PaymentError::Unknown | PaymentError::GatewayRefused(_) => {
                (StatusCode::SERVICE_UNAVAILABLE, "payment-unknown")
            }
            PaymentError::Guard(error) => return error.into(),
            PaymentError::Database(error) => return service_db::problem_after_effect(&error),
            PaymentError::NothingDone(error) => return service_db::problem(&error),
            PaymentError::Injected(problem) => return problem,
        };
        let problem = Self::new(status, slug).detail(detail);
        match status {
            StatusCode::SERVICE_UNAVAILABLE => {
                problem.retry_after(Duration::from_secs(1)).with("outcome", "unknown")
            }
            _ => problem,
        }
    }
}
