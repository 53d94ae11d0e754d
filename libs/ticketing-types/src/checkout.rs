//! Checkout's request and response types.
//!
//! Checkout is the service that runs a purchase: it has inventory hold the seats, has billing authorize the
//! payment, and then has the hold turned into tickets. The `…Record` types are for the audit, which
//! cross-checks the services' databases.

use serde::{Deserialize, Serialize};
use timestamp::Timestamp;
use utoipa::ToSchema;

use crate::inventory::Ticket;
use crate::{
    Buyer, Card, Cart, ChargeStrategy, Currency, Money, PaymentKey, ProblemKind, PurchaseId, Strategy,
};

/// A field of the `overloaded` error: true if the purchase's admission queue is full.
pub const QUEUE_FULL_FIELD: &str = "queue_full";
/// A field of the `overloaded` error: true if the instance is shutting down. Another one may have room.
pub const STOPPING_FIELD: &str = "stopping";
/// A field of the `sold-out` error: true if it comes from the cache of events that stay sold out.
pub const CACHED_FIELD: &str = "cached";

/// How many purchases of one event a checkout instance sends to inventory at once. Further buyers wait in the
/// admission queue. With a lower limit, a burst of buyers would rarely trigger the race that the shop shows.
pub const EVENT_PERMITS: usize = 32;

/// An order for tickets.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct BuyTickets {
    // Checkout stores a hash of this struct's JSON to recognize retries, so an existing order must always
    // serialize the same. Keep the fields' names and order, also in the cart. Make a new field an `Option`
    // with `#[serde(default, skip_serializing_if = "Option::is_none")]`.
    pub buyer: Buyer,
    /// The cart. Either all of its tickets are bought, or none.
    pub items: Cart,
    pub card: Card,
}

/// `pending`: in progress. `completed`: the buyer has the tickets. `rejected`: ended without tickets or a
/// charge. `cancelled`: completed and later cancelled, so its tickets are invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PurchaseStatus {
    /// In progress.
    Pending,
    /// The buyer has the tickets, and the money is reserved or captured.
    Completed,
    /// Ended without tickets and without a charge.
    Rejected,
    /// Completed, then cancelled: by the buyer, with a refund, or because the money could not be captured.
    /// Its tickets are invalid.
    Cancelled,
}

#[cfg(feature = "sqlx")]
crate::text_column!(PurchaseStatus {
    Pending = "pending",
    Completed = "completed",
    Rejected = "rejected",
    Cancelled = "cancelled",
});

/// A purchase's latency breakdown, in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PurchaseTimings {
    /// From the request's arrival to its response.
    #[serde(serialize_with = "crate::milliseconds::rounded")]
    pub total_ms: f64,
    /// Time in checkout's admission queue. Absent for a step-by-step purchase, and in responses stored before
    /// version 0.10.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        serialize_with = "crate::milliseconds::rounded_or_null"
    )]
    pub admission_wait_ms: Option<f64>,
    /// Waiting for inventory's lock.
    #[serde(serialize_with = "crate::milliseconds::rounded")]
    pub lock_wait_ms: f64,
    /// Inside inventory's critical section.
    #[serde(serialize_with = "crate::milliseconds::rounded")]
    pub section_ms: f64,
    /// Authorizing the payment.
    #[serde(serialize_with = "crate::milliseconds::rounded")]
    pub payment_ms: f64,
    /// When inventory read the stock. Together with `written_at`, it shows which purchases overlapped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_at: Option<Timestamp>,
    /// When inventory wrote the stock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written_at: Option<Timestamp>,
    /// The number of free seats that inventory read before that write. Two purchases with the same number got
    /// the same seat, unless one was returned in between.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub available_read: Option<i64>,
}

/// A purchase.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(example = json!(crate::examples::completed_purchase()))]
pub struct PurchaseView {
    /// Also the id of its hold and of its payment.
    pub id: PurchaseId,
    pub status: PurchaseStatus,
    pub buyer: Buyer,
    pub items: Cart,
    #[serde(default)]
    pub tickets: Vec<Ticket>,
    /// The total price, known once the seats are held.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Money>,
    /// The error's name if the purchase was rejected, such as `sold-out` or `payment-declined`, or
    /// `needs-decision` if an operator must intervene.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// What blocks the purchase, if `reason` is `needs-decision`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// The protection against double charges. Absent in responses stored by version 0.1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub charge_strategy: Option<ChargeStrategy>,
    #[serde(default)]
    pub timings: PurchaseTimings,
    /// When checkout received the order. Only `GET /v1/purchases/{id}` includes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_at: Option<Timestamp>,
}

/// The `reason` of a purchase that cannot continue until an operator intervenes.
pub const NEEDS_DECISION: &str = "needs-decision";

/// Purchases, newest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PurchaseList {
    pub purchases: Vec<PurchaseView>,
}

/// A purchase in checkout's database, for the audit.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PurchaseRecord {
    pub id: PurchaseId,
    pub buyer: Buyer,
    pub idempotency_key: String,
    pub status: PurchaseStatus,
    /// Why it was rejected.
    pub reason: Option<String>,
    /// The price of the whole cart.
    pub amount_minor: Option<i64>,
    /// The number of tickets for this event.
    pub quantity: i64,
    /// The number of tickets for all events.
    pub quantity_all: i64,
    /// Whether the cart also has an event whose id sorts before this event's.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_lower_event: bool,
    pub strategy: Strategy,
    pub payment_key: PaymentKey,
    pub created_at: Timestamp,
    /// When its state last changed.
    pub updated_at: Timestamp,
    pub details: PurchaseDetails,
}

impl PurchaseRecord {
    /// Parses `reason`. Returns `None` if it is absent, or not an error that this release knows.
    pub fn problem_kind(&self) -> Option<ProblemKind> {
        ProblemKind::from_slug(self.reason.as_deref()?)
    }
}

/// The purchase fields that the audit compares with the hold, the payment and the ledger.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PurchaseDetails {
    pub card: Card,
    pub currency: Option<Currency>,
    pub charge_strategy: ChargeStrategy,
    /// The buyer's tickets for this event, sorted.
    #[serde(deserialize_with = "crate::audit::exact_list")]
    pub ticket_ids: Vec<String>,
    /// The purchase that owns this buyer's idempotency key in the `fence` table.
    pub key_owner: Option<String>,
}

/// Checkout's records of every purchase whose cart contains the event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct CheckoutRecords {
    /// Oldest first.
    pub purchases: Vec<PurchaseRecord>,
    /// Descriptions of this service's inconsistent or unreadable rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<String>,
}
