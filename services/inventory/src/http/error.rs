//! Turns an [`InventoryError`] into a [`Problem`], the JSON error response.

use std::time::Duration;

use service_core::problem::Problem;
use ticketing_types::ProblemKind;

use crate::domain::error::InventoryError;

/// How long a client should wait before it retries a hold that failed under contention.
const RETRY_AFTER: Duration = Duration::from_secs(1);

impl From<InventoryError> for Problem {
    fn from(error: InventoryError) -> Self {
        let detail = error.to_string();
        let problem = |kind: ProblemKind| kind.problem().detail(&detail);

        match error {
            InventoryError::EventNotFound(_) => problem(ProblemKind::EventNotFound),
            InventoryError::EventExists => problem(ProblemKind::EventExists),
            InventoryError::UnknownEvent(event_id) => {
                problem(ProblemKind::UnknownEvent).with("event_id", event_id)
            }
            InventoryError::MixedCurrencies => problem(ProblemKind::MixedCurrencies),
            InventoryError::AmountTooLarge => Self::invalid("/items", detail),
            InventoryError::SoldOut(lines) => problem(ProblemKind::SoldOut).with("lines", lines),
            InventoryError::LimitReached { event_id, limit, held_or_owned, requested } => {
                problem(ProblemKind::LimitReached)
                    .with("event_id", event_id)
                    .with("limit", limit)
                    .with("held_or_owned", held_or_owned)
                    .with("requested", requested)
            }
            InventoryError::HoldMismatch => problem(ProblemKind::HoldMismatch),
            InventoryError::StaleToken(_) => problem(ProblemKind::StaleFencingToken),
            InventoryError::Contended => {
                ProblemKind::Contended.problem().retry_after(RETRY_AFTER).detail(detail)
            }
            InventoryError::HoldNotFound => problem(ProblemKind::HoldNotFound),
            InventoryError::HoldClosed => problem(ProblemKind::HoldClosed),
            InventoryError::HoldExpired => problem(ProblemKind::HoldExpired),
            InventoryError::HoldConfirmed => problem(ProblemKind::HoldConfirmed),
            InventoryError::Guard(error) => error.into(),
            InventoryError::Injected(problem) => problem,
            InventoryError::Database(error) => service_db::problem(&error),
        }
    }
}
