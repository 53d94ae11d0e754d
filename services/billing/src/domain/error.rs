//! The reasons why a request can fail. `http/error.rs` turns each into a response.

use guard::GuardError;
use service_core::problem::Problem;

/// The error of any operation on a payment or refund.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PaymentError {
    #[error("this payment does not exist")]
    NotFound,
    #[error("this payment id was already used with a different buyer, amount or card")]
    Mismatch,
    #[error("the card was declined")]
    Declined,
    #[error("this payment was voided")]
    Voided,
    #[error("the money was already captured: refund it instead")]
    Captured,
    #[error("this payment is not authorized yet")]
    NotAuthorized,
    #[error("this refund id was already used with a different amount")]
    RefundMismatch,
    #[error("the payment was made in another currency")]
    CurrencyMismatch,
    #[error("only {refundable_minor} minor units can still be refunded")]
    OverRefund { refundable_minor: i64 },
    #[error("another request is working on this payment")]
    InProgress,
    #[error("the payment gateway did not respond; the payment may have been executed")]
    Unknown,
    /// The gateway rejected a call for this reason, which billing cannot resolve by itself.
    #[error("the payment gateway rejected the call: {0}")]
    GatewayRefused(String),
    /// The payment's lock could not be acquired.
    #[error(transparent)]
    Guard(#[from] GuardError),
    /// A database error when the gateway may already have been called, by this request or an earlier attempt.
    /// `?` converts to this variant, so [`Self::NothingDone`] is never reported by accident.
    #[error(transparent)]
    Database(#[from] sqlx::Error),
    /// A database error with no side effects: the request is read-only, or its payment is known not to exist.
    #[error(transparent)]
    NothingDone(sqlx::Error),
    /// An error from fault injection.
    #[error("{0}")]
    Injected(#[from] Problem),
}
