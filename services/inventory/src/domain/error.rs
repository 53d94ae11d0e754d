//! The reasons why a request can fail. `http/error.rs` turns each into a response.

use guard::GuardError;
use service_core::problem::Problem;
use ticketing_types::EventId;
use ticketing_types::inventory::ShortLine;

/// The error of any operation on an event or a hold (a temporary reservation of seats).
#[derive(Debug, thiserror::Error)]
pub(crate) enum InventoryError {
    // Creating and reading events.
    #[error("the event {0} does not exist; GET /v1/events lists the events")]
    EventNotFound(EventId),
    #[error(
        "an event with this id already exists, and events cannot be changed. Choose another id, or \
        omit it to have one generated"
    )]
    EventExists,

    // Placing a hold.
    #[error("the cart contains the event {0}, which does not exist")]
    UnknownEvent(EventId),
    #[error("the events are sold in different currencies")]
    MixedCurrencies,
    #[error("the price of the cart is too large")]
    AmountTooLarge,
    #[error("not enough seats are free")]
    SoldOut(Vec<ShortLine>),
    #[error("a buyer may have {limit} tickets of {event_id}")]
    LimitReached { event_id: EventId, limit: i64, held_or_owned: i64, requested: i64 },
    #[error("another request has used this hold's id")]
    HoldMismatch,
    #[error("the lock was lost, and another request has written since; no seats were held")]
    StaleToken(EventId),
    /// Every attempt before the deadline conflicted with a concurrent write.
    #[error("too many concurrent buyers; no seats were held")]
    Contended,

    // Using an existing hold.
    #[error("this hold does not exist")]
    HoldNotFound,
    #[error("the hold was released")]
    HoldClosed,
    #[error("the hold has expired")]
    HoldExpired,
    #[error("the hold is confirmed: its seats are sold")]
    HoldConfirmed,

    /// The strategy's lock or transaction could not be acquired.
    #[error(transparent)]
    Guard(#[from] GuardError),
    /// An error from fault injection.
    #[error("{0}")]
    Injected(#[from] Problem),
    #[error(transparent)]
    Database(#[from] sqlx::Error),
}

/// Why a request did not place a new hold.
#[derive(Debug)]
pub(super) enum NotPlaced {
    /// An earlier request has used the hold's id, so this one is probably its retry. Nothing was written.
    IdInUse,
    Failed(InventoryError),
}

/// Lets `?` wrap any error in [`NotPlaced::Failed`].
impl<E: Into<InventoryError>> From<E> for NotPlaced {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}
