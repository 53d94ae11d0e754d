//! Tests that `/openapi.json` documents exactly the errors that checkout's clients can get.

use guard::GuardError;
use service_core::problem::Problem;
use testkit::check_documented;
use ticketing_types::{ProblemKind, PurchaseId};

use crate::domain::error::CheckoutError;
use crate::domain::rejection::Rejection;
use crate::domain::response::problem_for_buyer;

/// Returns an example of each error that checkout builds itself.
fn own_problems() -> Vec<Problem> {
    let rejection_slugs = [
        "sold-out",
        "limit-reached",
        "unknown-event",
        "mixed-currencies",
        "invalid-request",
        "payment-declined",
        "hold-expired",
        "purchase-cancelled",
        // An unknown slug becomes `purchase-refused`.
        "something else",
    ];
    let mut problems: Vec<_> =
        rejection_slugs.iter().map(|slug| problem_for_buyer(&Rejection::new(slug, ""))).collect();
    problems.extend([
        CheckoutError::KeyReused.into(),
        CheckoutError::InProgress(PurchaseId::parse("p-1").expect("an id")).into(),
        CheckoutError::Busy(Rejection::new("busy", "")).into(),
        CheckoutError::Database(sqlx::Error::PoolTimedOut).into(),
        CheckoutError::purchase_missing().into(),
        CheckoutError::Busy(Rejection::new("overloaded", "")).into(),
        CheckoutError::NotFound.into(),
        ProblemKind::AuditTooLarge.problem(),
        database_ids::Mismatch::Split(database_ids::Service::Inventory).into(),
    ]);
    problems
}

#[test]
fn every_error_is_documented_and_nothing_else_is() {
    let openapi = serde_json::to_value(super::routes().get_openapi()).expect("JSON");

    // Other components build these errors, so they are listed by status and slug.
    let inventory_slugs = ["contended", "inventory-unavailable"];
    let box_office_slugs = ["event-on-stage", "checkout-unavailable"];
    let unavailable =
        GuardError::SLUGS.into_iter().chain(inventory_slugs).chain(box_office_slugs).map(|slug| (503, slug));
    let header_errors =
        [(400, "unknown-strategy"), (400, "idempotency-key-missing"), (400, "idempotency-key-invalid")];

    check_documented(&openapi, own_problems(), unavailable.chain(header_errors));
}
