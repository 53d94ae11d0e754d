//! Tests that `/openapi.json` documents exactly the errors that the gateway returns.

use service_core::problem::Problem;
use testkit::check_documented;

use super::error::declined;
use crate::domain::ledger::LedgerError;
use crate::domain::rules::Rejection;

/// Returns one example of each error response.
fn all_problems() -> Vec<Problem> {
    let rejections = [
        Rejection::KeyReused,
        Rejection::ReferenceClosed,
        Rejection::AuthorizationNotFound,
        Rejection::AuthorizationVoided,
        Rejection::AlreadyCaptured,
        Rejection::ExceedsAuthorization,
        Rejection::CurrencyMismatch,
        Rejection::OverRefund { refundable_minor: 1 },
        Rejection::FailedBeforeCharging,
    ];
    let rejected = rejections.map(|rejection| Problem::from(LedgerError::Rejected(rejection)));
    let others = [declined(), LedgerError::Contended.into(), service_db::problem(&sqlx::Error::PoolTimedOut)];
    rejected.into_iter().chain(others).collect()
}

#[test]
fn every_error_is_documented_and_nothing_else_is() {
    let openapi = serde_json::to_value(super::routes().get_openapi()).expect("JSON");
    check_documented(&openapi, all_problems(), []);
}
