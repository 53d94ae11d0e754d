//! Tests that `/openapi.json` documents exactly the errors that checkout's clients can get.

use guard::GuardError;
use service_kit::Problem;
use testkit::check_documented;
use ticketing_types::PurchaseId;

use crate::domain::buy::CheckoutError;
use crate::domain::response::problem_of;
use crate::domain::saga::Rejection;

fn problems() -> Vec<Problem> {
    let rejected = [
        "sold-out",
        "limit-reached",
        "unknown-event",
        "mixed-currencies",
        "invalid-request",
        "payment-declined",
        "hold-expired",
        "purchase-cancelled",
        "something else",
    ];
    let mut problems: Vec<_> = rejected.iter().map(|slug| problem_of(&Rejection::new(slug, ""))).collect();
    problems.extend([
        CheckoutError::KeyReused.into(),
        CheckoutError::InProgress(PurchaseId::parse("p-1").expect("an id")).into(),
        CheckoutError::Busy(Rejection::new("busy", "")).into(),
        CheckoutError::Database(sqlx::Error::PoolTimedOut).into(),
        CheckoutError::purchase_missing().into(),
        CheckoutError::Busy(Rejection::new("overloaded", "")).into(),
        CheckoutError::NotFound.into(),
    ]);
    problems
}

#[test]
fn every_error_is_documented_and_nothing_else_is() {
    let openapi = serde_json::to_value(super::routes().get_openapi()).expect("JSON");
    let of_inventory = ["contended", "inventory-unavailable"];
    let of_front_door = ["event-on-stage", "checkout-unavailable"];
    let unavailable =
        GuardError::SLUGS.into_iter().chain(of_inventory).chain(of_front_door).map(|slug| (503, slug));
    let header_errors =
        [(400, "unknown-strategy"), (400, "idempotency-key-missing"), (400, "idempotency-key-invalid")];
    check_documented(&openapi, problems(), unavailable.chain(header_errors));
}
