//! Requests and answers of checkout.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::billing::Card;
use crate::inventory::Ticket;
use crate::{Buyer, Cart, ChargeStrategy, Currency, Money, PaymentKey, ProblemKind, PurchaseId, Strategy};

/// A field of checkout's problem `overloaded`: true if the purchase's admission queue is full.
pub const QUEUE_FULL_FIELD: &str = "queue_full";
/// A field of the same problem: true if the instance is shutting down, so that another one may have room.
pub const STOPPING_FIELD: &str = "stopping";
/// A field of checkout's problem `sold-out`: true if it comes from the cache of events that stay sold out.
pub const CACHED_FIELD: &str = "cached";
/// How many purchases of one event a checkout instance sends to inventory at once. Further buyers wait in the
/// admission queue. With fewer, the buyers of a burst would hardly race.
pub const EVENT_PERMITS: usize = 32;

/// `POST /v1/purchases`, with an `Idempotency-Key` header.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct BuyTickets {
    pub buyer: Buyer,
    /// Bought all together or not at all.
    pub items: Cart,
    pub card: Card,
}

/// The status of a purchase.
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

/// How long the parts of a purchase took, in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PurchaseTimings {
    /// From the arrival of the request to its answer.
    #[serde(serialize_with = "crate::milliseconds::rounded")]
    pub total_ms: f64,
    /// Waiting in checkout's admission queue. Missing for a step-by-step purchase, and before version 0.10.0.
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
    /// When inventory had read the stock for this purchase. With `written_at` it shows who overtook whom.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_at: Option<DateTime<Utc>>,
    /// When inventory had written the stock for this purchase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written_at: Option<DateTime<Utc>>,
    /// The number of free seats from which that write was computed. Two purchases with the same number got
    /// the same seat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub available_read: Option<i64>,
}

/// A purchase.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PurchaseView {
    /// Also the id of its hold and of its payment.
    pub id: PurchaseId,
    pub status: PurchaseStatus,
    pub buyer: Buyer,
    pub items: Cart,
    #[serde(default)]
    pub tickets: Vec<Ticket>,
    /// The price, known once the seats are held.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Money>,
    /// Why it was rejected: the slug of the problem (`sold-out`, `payment-declined`, …).
    /// `needs-decision` if it cannot continue until a person acts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// With the reason `needs-decision`: what stops the purchase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// How the money was protected. Missing in answers that version 0.1 has stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub charge_strategy: Option<ChargeStrategy>,
    #[serde(default)]
    pub timings: PurchaseTimings,
    /// When checkout received the order. Only `GET /v1/purchases/{id}` includes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_at: Option<DateTime<Utc>>,
}

/// The `reason` of a purchase that cannot continue until a person acts.
pub const NEEDS_DECISION: &str = "needs-decision";

/// `GET /v1/purchases`: newest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PurchaseList {
    pub purchases: Vec<PurchaseView>,
}

/// A purchase in checkout's database, for the audit.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(feature = "sqlx", derive(sqlx::FromRow))]
pub struct PurchaseRecord {
    #[cfg_attr(feature = "sqlx", sqlx(rename = "purchase_id"))]
    pub id: PurchaseId,
    pub buyer: Buyer,
    pub idempotency_key: String,
    pub status: PurchaseStatus,
    /// Why it was rejected.
    pub reason: Option<String>,
    /// The price of the whole cart.
    pub amount_minor: Option<i64>,
    /// Tickets of this event in it.
    #[cfg_attr(feature = "sqlx", sqlx(skip))]
    pub quantity: i64,
    /// Tickets of all events in it.
    #[cfg_attr(feature = "sqlx", sqlx(skip))]
    pub quantity_all: i64,
    pub strategy: Strategy,
    pub payment_key: PaymentKey,
    pub created_at: DateTime<Utc>,
    /// When its state last changed.
    pub updated_at: DateTime<Utc>,
    /// Missing in the answers of version 0.2.
    #[serde(default)]
    #[cfg_attr(feature = "sqlx", sqlx(skip))]
    pub details: Option<PurchaseDetails>,
}

impl PurchaseRecord {
    /// Returns `reason` as a kind, if it is one that this release knows.
    pub fn problem_kind(&self) -> Option<ProblemKind> {
        ProblemKind::from_slug(self.reason.as_deref()?)
    }
}

/// What the audit compares with the hold, the payment and the ledger of a purchase.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PurchaseDetails {
    pub card: Card,
    pub currency: Option<Currency>,
    pub charge_strategy: ChargeStrategy,
    /// The tickets of this event that the buyer got, sorted.
    pub ticket_ids: Vec<String>,
    /// The purchase that the table `fence` names for this buyer and key.
    pub key_owner: Option<String>,
}

/// `GET /v1/audit-records/{event_id}` of checkout: every purchase whose cart names the event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct CheckoutRecords {
    /// The oldest first.
    pub purchases: Vec<PurchaseRecord>,
    /// Each sentence names rows of this service that contradict each other, or that cannot be read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<String>,
}
