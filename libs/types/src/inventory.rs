//! Requests and answers of inventory.

use std::ops::Not;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use crate::id::EventName;
use crate::{
    Buyer, Capacity, Cart, EventId, HoldId, HoldTtlMs, MaxPerBuyer, Money, SectionTimings, Strategy, TicketId,
};

/// `POST /v1/events`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct CreateEvent {
    /// Chosen by the caller: the same request again is the same event. Without it, each request creates an
    /// event.
    #[serde(default = "EventId::random", deserialize_with = "id_or_random")]
    #[schema(value_type = Option<EventId>)]
    pub id: EventId,
    pub name: EventName,
    /// The number of seats.
    pub capacity: Capacity,
    /// The price of one ticket.
    pub price: Money,
    /// Tickets that one buyer may hold and own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "maxPerBuyer", alias = "MaxPerBuyer", alias = "max-per-buyer", alias = "maxperbuyer")]
    pub max_per_buyer: Option<MaxPerBuyer>,
    /// Whether the seats of a cancelled purchase are sold again.
    #[serde(default, deserialize_with = "false_if_null", skip_serializing_if = "Not::not")]
    #[serde(alias = "resellCancelled", alias = "ResellCancelled", alias = "resell-cancelled")]
    #[serde(alias = "resell_canceled", alias = "resellCanceled")]
    #[schema(value_type = Option<bool>)]
    pub resell_cancelled: bool,
}

fn id_or_random<'de, D: serde::Deserializer<'de>>(id: D) -> Result<EventId, D::Error> {
    Ok(Option::deserialize(id)?.unwrap_or_else(EventId::random))
}

fn false_if_null<'de, D: serde::Deserializer<'de>>(flag: D) -> Result<bool, D::Error> {
    Ok(Option::deserialize(flag)?.unwrap_or_default())
}

/// Whether an event has seats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Availability {
    /// Seats are free.
    Available,
    /// No seat is free, but a hold may still return some.
    Reserved,
    /// All are sold.
    SoldOut,
}

#[cfg(feature = "sqlx")]
crate::text_column!(Availability { Available = "available", Reserved = "reserved", SoldOut = "sold_out" });

/// An event and its stock. `held` and `sold` are counted from the holds and tickets, never kept as counters,
/// so that a lost update of `available` cannot hide.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(feature = "sqlx", derive(sqlx::FromRow))]
pub struct EventView {
    #[cfg_attr(feature = "sqlx", sqlx(rename = "event_id"))]
    pub id: EventId,
    pub name: String,
    pub capacity: i64,
    /// The price of one ticket.
    #[cfg_attr(feature = "sqlx", sqlx(flatten))]
    pub price: Money,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_per_buyer: Option<i64>,
    /// Whether the seats of a cancelled purchase are sold again.
    #[serde(default)]
    pub resell_cancelled: bool,
    /// The counter that the critical section reads and writes.
    pub available: i64,
    /// Seats in holds that are placed.
    pub held: i64,
    /// Tickets, without those in `returned`.
    pub sold: i64,
    /// Cancelled tickets whose seats have become free again.
    #[serde(default)]
    pub returned: i64,
    /// `sold − capacity` when positive.
    pub oversold: i64,
    pub availability: Availability,
    pub created_at: DateTime<Utc>,
}

/// `GET /v1/events`: newest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct EventList {
    pub events: Vec<EventView>,
    /// The value of `after` for the next page. Missing on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<EventId>,
}

/// `GET /v1/strategies`: those for which the shop has the server or the database.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StrategyList {
    pub strategies: Vec<Strategy>,
}

/// `PUT /v1/holds/{id}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PlaceHold {
    pub buyer: Buyer,
    /// Held all together or not at all.
    pub items: Cart,
    /// The duration of the hold (default: the service's setting, one minute).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "ttlMs", alias = "TtlMs", alias = "ttl-ms")]
    pub ttl_ms: Option<HoldTtlMs>,
}

/// A hold.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct HoldView {
    pub id: HoldId,
    pub items: Cart,
    /// The price of all items together.
    pub amount: Money,
    /// From then on it returns its stock.
    pub expires_at: DateTime<Utc>,
    #[serde(default)]
    pub timings: SectionTimings,
}

/// A ticket for one seat.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[cfg_attr(feature = "sqlx", derive(sqlx::FromRow))]
pub struct Ticket {
    #[cfg_attr(feature = "sqlx", sqlx(rename = "ticket_id"))]
    pub id: TicketId,
    pub event_id: EventId,
    /// True if its purchase is cancelled, otherwise missing. A retry gets the first answer, so it does not
    /// show a later cancellation: `GET /v1/purchases/{id}` does.
    #[serde(default, skip_serializing_if = "Not::not")]
    #[cfg_attr(feature = "sqlx", sqlx(skip))]
    pub invalid: bool,
}

/// `POST /v1/holds/{id}/confirm`: the tickets of a hold.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ConfirmedHold {
    pub id: HoldId,
    /// One for each seat.
    pub tickets: Vec<Ticket>,
}

/// An event without enough free seats, in the `lines` of a `sold-out` problem.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ShortLine {
    pub event_id: EventId,
    /// Seats that the cart wants of this event.
    pub requested: u32,
    /// Seats that were free.
    pub available: i64,
    /// Whether some may still return: from a placed hold, or from a cancellation if the event has
    /// `resell_cancelled`.
    pub may_return: bool,
}

/// The status of a hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum HoldStatus {
    /// The seats are held.
    Placed,
    /// The seats are sold.
    Confirmed,
    /// A client has released it.
    Released,
    /// Its time is over.
    Expired,
    /// It was released before it was placed, and can never be placed.
    Closed,
}

#[cfg(feature = "sqlx")]
crate::text_column!(HoldStatus {
    Placed = "placed",
    Confirmed = "confirmed",
    Released = "released",
    Expired = "expired",
    Closed = "closed",
});

/// A hold in inventory's database, for the audit.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(feature = "sqlx", derive(sqlx::FromRow))]
pub struct HoldRecord {
    #[cfg_attr(feature = "sqlx", sqlx(rename = "hold_id"))]
    pub id: HoldId,
    pub status: HoldStatus,
    /// Tickets of this event in it.
    pub quantity: i64,
    /// Tickets of this event that exist for it.
    pub tickets: i64,
    pub expires_at: DateTime<Utc>,
    pub strategy: Strategy,
    /// The fencing token that it was written with.
    pub fencing_token: Option<i64>,
    /// Missing in the answers of version 0.2.
    #[serde(default)]
    #[cfg_attr(feature = "sqlx", sqlx(skip))]
    pub details: Option<HoldDetails>,
}

/// What the audit compares with the purchase of a hold.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct HoldDetails {
    pub buyer: Buyer,
    /// The price of the whole cart.
    pub amount: Money,
    /// Whether its tickets are cancelled.
    pub is_cancelled: bool,
    /// Its tickets of this event, sorted.
    pub ticket_ids: Vec<String>,
}

/// `GET /v1/audit-records/{event_id}` of inventory: everything that is stored about an event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct InventoryRecords {
    pub event: EventView,
    /// Every hold with seats of this event.
    pub holds: Vec<HoldRecord>,
    /// Writes refused because a newer token had been seen.
    pub stale_tokens_rejected: i64,
    /// The fencing tokens of accepted writes, in the order in which they were written.
    pub accepted_tokens: Vec<i64>,
    /// Each sentence names rows of this service that contradict each other, or that cannot be read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<String>,
}
