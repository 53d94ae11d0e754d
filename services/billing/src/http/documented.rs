//! Tests that `/openapi.json` documents exactly the errors that billing returns.

use guard::GuardError;
use service_core::problem::Problem;
use testkit::check_documented;

use crate::domain::error::PaymentError;

/// Returns the error response ("problem") for each kind of failure, except injected faults.
fn all_problems() -> Vec<Problem> {
    let errors: Vec<PaymentError> = vec![
        PaymentError::NotFound,
        PaymentError::Mismatch,
        PaymentError::Declined,
        PaymentError::Voided,
        PaymentError::Captured,
        PaymentError::NotAuthorized,
        PaymentError::RefundMismatch,
        PaymentError::CurrencyMismatch,
        PaymentError::OverRefund { refundable_minor: 1 },
        PaymentError::InProgress,
        PaymentError::Unknown,
        PaymentError::GatewayRefused(String::new()),
        GuardError::WaitTimeout.into(),
        GuardError::TokenRejected.into(),
        PaymentError::Database(sqlx::Error::PoolTimedOut),
        PaymentError::NothingDone(sqlx::Error::PoolTimedOut),
    ];
    errors.into_iter().map(Problem::from).collect()
}

#[test]
fn every_error_is_documented_and_nothing_else_is() {
    let openapi = serde_json::to_value(super::routes().get_openapi()).expect("JSON");

    // This error comes from parsing the headers, so it is not a `PaymentError`.
    let header_errors = [(400, "unknown-strategy")];
    check_documented(&openapi, all_problems(), header_errors);
}
