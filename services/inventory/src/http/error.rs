//! Turns an [`InventoryError`] into a response. The handlers choose the status of a success.

use std::time::Duration;

use axum::http::StatusCode;
use service_kit::Problem;

use crate::domain::error::InventoryError;

impl From<InventoryError> for Problem {
    fn from(error: InventoryError) -> Self {
        let detail = error.to_string();
        let problem = |status, slug: &'static str| Self::new(status, slug).detail(&detail);
        match error {
            InventoryError::EventNotFound(_) => problem(StatusCode::NOT_FOUND, "event-not-found"),
            InventoryError::EventExists => problem(StatusCode::CONFLICT, "event-exists"),
            InventoryError::UnknownEvent(event_id) => {
                problem(StatusCode::UNPROCESSABLE_ENTITY, "unknown-event").with("event_id", event_id)
            }
            InventoryError::MixedCurrencies => problem(StatusCode::UNPROCESSABLE_ENTITY, "mixed-currencies"),
            InventoryError::AmountTooLarge => Self::invalid("/items", detail),
            InventoryError::SoldOut(lines) => problem(StatusCode::CONFLICT, "sold-out").with("lines", lines),
            InventoryError::LimitReached { event_id, limit, held_or_owned, requested } => {
                problem(StatusCode::UNPROCESSABLE_ENTITY, "limit-reached")
                    .with("event_id", event_id)
                    .with("limit", limit)
                    .with("held_or_owned", held_or_owned)
                    .with("requested", requested)
            }
            InventoryError::HoldMismatch => problem(StatusCode::CONFLICT, "hold-mismatch"),
            InventoryError::StaleToken(_) => problem(StatusCode::CONFLICT, "stale-fencing-token"),
            InventoryError::Contended => Self::busy("contended", Duration::from_secs(1)).detail(detail),
            InventoryError::HoldNotFound => problem(StatusCode::NOT_FOUND, "hold-not-found"),
            InventoryError::HoldClosed => problem(StatusCode::CONFLICT, "hold-closed"),
            InventoryError::HoldExpired => problem(StatusCode::CONFLICT, "hold-expired"),
            InventoryError::HoldConfirmed => problem(StatusCode::CONFLICT, "hold-confirmed"),
            InventoryError::Guard(error) => error.into(),
            InventoryError::Injected(problem) => problem,
            InventoryError::Database(error) => service_db::problem(&error),
        }
    }
}
