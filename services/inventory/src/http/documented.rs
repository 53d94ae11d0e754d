//! Tests that `/openapi.json` documents exactly the errors that inventory returns.

use guard::GuardError;
use service_core::problem::Problem;
use testkit::check_documented;
use ticketing_types::EventId;

use crate::domain::error::InventoryError;

/// Returns the error response ("problem") for each kind of failure, except lock errors and injected faults.
fn domain_problems() -> Vec<Problem> {
    let event_id = EventId::parse("gala").expect("an id");
    let errors = vec![
        InventoryError::EventNotFound(event_id.clone()),
        InventoryError::EventExists,
        InventoryError::UnknownEvent(event_id.clone()),
        InventoryError::MixedCurrencies,
        InventoryError::AmountTooLarge,
        InventoryError::SoldOut(Vec::new()),
        InventoryError::LimitReached { event_id: event_id.clone(), limit: 1, held_or_owned: 1, requested: 1 },
        InventoryError::HoldMismatch,
        InventoryError::StaleToken(event_id),
        InventoryError::Contended,
        InventoryError::HoldNotFound,
        InventoryError::HoldClosed,
        InventoryError::HoldExpired,
        InventoryError::HoldConfirmed,
        InventoryError::Database(sqlx::Error::PoolTimedOut),
    ];
    errors.into_iter().map(Problem::from).collect()
}

#[test]
fn every_error_is_documented_and_nothing_else_is() {
    let openapi = serde_json::to_value(super::routes().get_openapi()).expect("JSON");

    // The remaining errors, as (status, slug).
    let lock_errors = GuardError::SLUGS.map(|slug| (503, slug));
    let header_errors = [(400, "unknown-strategy")];
    check_documented(&openapi, domain_problems(), lock_errors.into_iter().chain(header_errors));
}
