//! Inventory's request and response types.
//!
//! Inventory is the service that owns events and their seats. A purchase first places a *hold*, a temporary
//! reservation, and then confirms it to get tickets. The `…View` types are API responses. The `…Record` types
//! are for the audit, which cross-checks the services' databases.

use std::ops::Not;

use serde::{Deserialize, Serialize};
use timestamp::Timestamp;
use utoipa::ToSchema;

use crate::{
    Buyer, Capacity, Cart, EventId, EventName, HoldId, HoldTtlMs, MaxPerBuyer, Money, SectionTimings,
    Strategy, TicketId,
};

/// A request to create an event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct CreateEvent {
    /// A client-chosen id that makes the request idempotent. If omitted, each request creates a new event.
    #[serde(default = "EventId::random", deserialize_with = "id_or_random")]
    #[schema(value_type = Option<EventId>)]
    pub id: EventId,
    pub name: EventName,
    /// The number of seats.
    pub capacity: Capacity,
    /// The price of one ticket.
    pub price: Money,
    /// The per-buyer ticket limit, including held seats. Unlimited by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "maxPerBuyer", alias = "MaxPerBuyer", alias = "max-per-buyer", alias = "maxperbuyer")]
    pub max_per_buyer: Option<MaxPerBuyer>,
    /// Whether a cancelled purchase's seats go back on sale.
    #[serde(default, deserialize_with = "false_if_null", skip_serializing_if = "Not::not")]
    #[serde(alias = "resellCancelled", alias = "ResellCancelled", alias = "resell-cancelled")]
    #[serde(alias = "resell_canceled", alias = "resellCanceled")]
    #[schema(value_type = Option<bool>)]
    pub resell_cancelled: bool,
}

/// Generates an id for an explicit `null`. `#[serde(default)]` covers only a missing field.
fn id_or_random<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<EventId, D::Error> {
    let id = Option::<EventId>::deserialize(deserializer)?;
    Ok(id.unwrap_or_else(EventId::random))
}

/// Reads an explicit `null` as `false`.
fn false_if_null<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    let flag = Option::<bool>::deserialize(deserializer)?;
    Ok(flag.unwrap_or(false))
}

/// `available`: seats are free. `reserved`: none is free, but held seats may still be released. `sold_out`:
/// all seats are sold.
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

/// An event and its stock. `held` and `sold` are counted from the holds and tickets, so they reveal a lost
/// update to `available`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(feature = "sqlx", derive(sqlx::FromRow))]
#[schema(example = json!(crate::examples::event(1)))]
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
    /// Whether a cancelled purchase's seats go back on sale.
    pub resell_cancelled: bool,
    /// Free seats: the counter that the critical section reads and writes.
    pub available: i64,
    /// Seats reserved for purchases in progress.
    pub held: i64,
    /// Tickets sold, excluding `returned`.
    pub sold: i64,
    /// Cancelled tickets whose seats went back on sale.
    pub returned: i64,
    /// Tickets sold beyond the capacity.
    pub oversold: i64,
    pub availability: Availability,
    pub created_at: Timestamp,
}

/// One page of events, newest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(example = json!({"events": [crate::examples::event(1)]}))]
pub struct EventList {
    pub events: Vec<EventView>,
    /// The cursor for the next page; pass it as `after`. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<EventId>,
}

/// The strategies that this shop's configuration supports.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StrategyList {
    pub strategies: Vec<Strategy>,
}

/// A request to hold seats.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PlaceHold {
    pub buyer: Buyer,
    /// The cart. Either all of its seats are held, or none.
    pub items: Cart,
    /// The duration of the hold (default: the service's setting, one minute).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "ttlMs", alias = "TtlMs", alias = "ttl-ms")]
    pub ttl_ms: Option<HoldTtlMs>,
}

/// A hold: a temporary seat reservation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct HoldView {
    pub id: HoldId,
    pub items: Cart,
    /// The total price.
    pub amount: Money,
    /// When the hold expires and its seats are released.
    pub expires_at: Timestamp,
    #[serde(default)]
    pub timings: SectionTimings,
}

/// A ticket for one seat.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[cfg_attr(feature = "sqlx", derive(sqlx::FromRow))]
#[schema(example = json!(crate::examples::ticket()))]
pub struct Ticket {
    #[cfg_attr(feature = "sqlx", sqlx(rename = "ticket_id"))]
    pub id: TicketId,
    pub event_id: EventId,
    /// True if the purchase was cancelled; otherwise absent. A retry replays the original response, so use
    /// `GET /v1/purchases/{id}` to see a later cancellation.
    #[serde(default, skip_serializing_if = "Not::not")]
    #[cfg_attr(feature = "sqlx", sqlx(skip))]
    pub invalid: bool,
}

/// The tickets issued for a hold.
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
    /// Seats requested for this event.
    pub requested: u32,
    /// Seats that were free.
    pub available: i64,
    /// Whether seats may become free again, through a released hold or, if the event has `resell_cancelled`,
    /// a cancellation.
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
pub struct HoldRecord {
    pub id: HoldId,
    pub status: HoldStatus,
    /// The number of seats for this event.
    pub quantity: i64,
    /// The number of tickets issued for this event.
    pub tickets: i64,
    pub expires_at: Timestamp,
    pub strategy: Strategy,
    /// The fencing token that it was written with.
    pub fencing_token: Option<i64>,
    pub details: HoldDetails,
}

/// The hold fields that the audit compares with the purchase.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct HoldDetails {
    pub buyer: Buyer,
    /// The price of the whole cart.
    pub amount: Money,
    /// Whether its tickets are cancelled.
    pub is_cancelled: bool,
    /// Its tickets for this event, sorted.
    #[serde(deserialize_with = "crate::audit::exact_list")]
    pub ticket_ids: Vec<String>,
}

/// Inventory's records of an event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct InventoryRecords {
    pub event: EventView,
    /// Every hold with seats of this event.
    pub holds: Vec<HoldRecord>,
    /// Writes rejected because of a stale fencing token.
    pub stale_tokens_rejected: i64,
    /// The fencing tokens of accepted writes, in the order in which they were written.
    pub accepted_tokens: Vec<i64>,
    /// Descriptions of this service's inconsistent or unreadable rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<String>,
}
