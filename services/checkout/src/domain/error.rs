//! Checkout's errors, named for what the client can do next. `http/response.rs` turns each into a response.

use guard::GuardError;
use service_core::problem::Problem;
use ticketing_types::PurchaseId;

use super::rejection::Rejection;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum CheckoutError {
    #[error(
        "this buyer already used this Idempotency-Key with a different cart or card, and that order may be \
         paid. To learn its outcome, send it again unchanged, with the items in the same order. Use a new \
         key only if it was rejected, or to buy and pay again"
    )]
    KeyReused,
    #[error("this purchase is still in progress; retry with the same key to get its result")]
    InProgress(PurchaseId),
    /// Nothing was done, and the key can be used again.
    #[error("{}", .0.detail)]
    Busy(Rejection),
    /// Nothing was done or saved, and a retry would be rejected too.
    #[error("{}", .0.detail)]
    SoldOut(Rejection),
    #[error("this purchase does not exist")]
    NotFound,
    /// Fault injection has failed the request on purpose.
    #[error("{0}")]
    Injected(Problem),
    /// A database error after which nothing was bought: the request is a lookup, or its key is still unused.
    #[error(transparent)]
    Database(sqlx::Error),
    /// The outcome is unknown: see `Self::database_after_effect` and `Self::purchase_missing`.
    #[error("the request may have been executed; send the same request again")]
    Unknown(Option<sqlx::Error>),
}

impl CheckoutError {
    /// A database error after this request, or an earlier one with its key, may have had an effect.
    pub(crate) fn database_after_effect(error: sqlx::Error) -> Self {
        Self::Unknown(Some(error))
    }

    /// A response is due, but the purchase has no row. The row may still be inserted, or was just deleted.
    pub(crate) fn purchase_missing() -> Self {
        Self::Unknown(None)
    }

    /// Returns the database's error if this is a [`Self::database_after_effect`], and otherwise `self`.
    pub(super) fn into_database_error(self) -> Result<sqlx::Error, Self> {
        match self {
            Self::Unknown(Some(error)) => Ok(error),
            other => Err(other),
        }
    }
}

/// `?` reports an unknown outcome, so "nothing was done" is never reported by accident.
impl From<sqlx::Error> for CheckoutError {
    fn from(error: sqlx::Error) -> Self {
        Self::database_after_effect(error)
    }
}

/// A request that fails to acquire its lock has had no effect.
impl From<GuardError> for CheckoutError {
    fn from(error: GuardError) -> Self {
        Self::Busy(Problem::from(error).into())
    }
}
