//! Tests that `/openapi.json` documents exactly the errors that billing returns.

use guard::GuardError;
use service_kit::Problem;
use testkit::check_documented;

use crate::domain::error::PaymentError;

fn problems() -> Vec<Problem> {
    let problems: Vec<PaymentError> = vec![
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
        GuardError::LockRefused.into(),
        PaymentError::Database(sqlx::Error::PoolTimedOut),
        PaymentError::NothingDone(sqlx::Error::PoolTimedOut),
    ];
    problems.into_iter().map(Problem::from).collect()
}

#[test]
fn every_error_is_documented_and_nothing_else_is() {
    let openapi = serde_json::to_value(super::routes().get_openapi()).expect("JSON");
    let header_errors = [(400, "unknown-strategy")];
    check_documented(&openapi, problems(), header_errors);
}
