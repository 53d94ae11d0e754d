//! The types that services share. Inputs are valid by construction: a [`Quantity`] is 1 to 10, a [`Cart`]
//! has 1 to 10 lines, and a [`Money`] has an ISO 4217 currency.
//!
//! Requests to the services are parsed into these types. Their derives also define the JSON between the
//! services, the schemas in `/openapi.json` and the stored values. This crate has no I/O.
//!
//! | module | what it holds |
//! |---|---|
//! | [`id`] | ids, buyers and event names |
//! | [`bounded`] | range-checked integers ([`Quantity`], [`Capacity`], …) |
//! | [`money`] | minor units and ISO 4217 |
//! | [`milliseconds`] | rounding for measured durations in JSON |
//! | [`log`] | the shop's log targets and their rate limits |
//! | [`cart`] | the lines of a purchase, summed per event |
//! | [`strategy`] | strategies, payment keys, test cards |
//! | [`context`], [`idempotency`], [`header`] | the headers that travel with a request |
//! | [`inventory`], [`billing`], [`gateway`], [`checkout`] | requests and responses of the services |
//! | [`ProblemKind`] | the kinds of errors that the services return |
//! | [`purchase_api`] | the description of a purchase in `/openapi.json` |
//! | [`examples`] | the example responses in `/openapi.json` |
//! | [`audit`] | the report of the audit, which cross-checks the services' databases |
//! | [`stepping`] | what a purchase reports when it runs step by step |
//! | [`counts`] | what the services count for the metrics |
//! | [`default`] | the defaults of the flags that several services have |

#![allow(missing_docs, reason = "a name that says everything needs no comment")]

pub mod audit;
pub mod billing;
pub mod bounded;
pub mod cart;
pub mod checkout;
pub mod context;
pub mod counts;
pub mod default;
pub mod examples;
pub mod gateway;
pub mod header;
pub mod id;
pub mod idempotency;
pub mod inventory;
pub mod log;
pub mod milliseconds;
pub mod money;
mod plural;
mod problem_kind;
pub mod purchase_api;
mod shop_url;
pub mod stepping;
pub mod strategy;
mod text_column;

pub use bounded::{Capacity, HoldTtlMs, MaxPerBuyer, Quantity};
pub use cart::{Cart, Line};
pub use context::CallContext;
pub use id::{Buyer, EventId, EventName, HoldId, PaymentId, PurchaseId, RefundId, TicketId};
pub use idempotency::IdempotencyKey;
pub use money::{Currency, Money};
pub use plural::plural;
pub use problem_kind::ProblemKind;
pub use shop_url::shop_url;
pub use strategy::{Card, ChargeStrategy, PaymentKey, Strategy};

/// A validation error, worded for the client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub String);

impl Invalid {
    /// Creates an error that describes the expected input.
    pub fn expected(what: impl Into<String>) -> Self {
        Self(what.into())
    }
}

/// A critical section's latency breakdown, in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct SectionTimings {
    /// Waiting for the lock; 0 for strategies without one.
    #[serde(default, serialize_with = "milliseconds::rounded")]
    pub lock_wait_ms: f64,
    /// Inside the critical section.
    #[serde(default, serialize_with = "milliseconds::rounded")]
    pub section_ms: f64,
    /// When inventory read the stock. Together with `written_at`, it shows which requests overlapped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_at: Option<timestamp::Timestamp>,
    /// When inventory wrote the stock. Missing in the response to a retry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written_at: Option<timestamp::Timestamp>,
    /// The number of free seats from which the write was computed. Two sales with the same number sold the
    /// same seat, unless a seat was returned in between. Missing if the database computed the new number
    /// itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub available_read: Option<i64>,
}
