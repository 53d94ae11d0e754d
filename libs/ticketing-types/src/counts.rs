//! The responses under `/v1/counts`.
//!
//! The services compute these from their databases, and the box office turns them into shop-wide metrics.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{Buyer, ChargeStrategy, PaymentId, PaymentKey, Strategy};

/// Ticket counts across all events.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SeatCounts {
    /// Tickets sold, by strategy. Excludes cancelled tickets whose seats went back on sale.
    #[schema(value_type = BTreeMap<String, i64>)]
    pub sold: BTreeMap<Strategy, i64>,
    pub oversold_events: Vec<OversoldEvent>,
}

/// An event with more tickets than seats.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct OversoldEvent {
    /// `sold − capacity`.
    pub oversold: i64,
    /// The strategies of all its holds, including released ones, which also wrote the stock.
    pub strategies: Vec<Strategy>,
}

/// Counts of pending purchases.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PendingCounts {
    pub purchases: i64,
    /// The longest time that a pending purchase has gone without progress; 0 if none is pending.
    pub stalled_seconds: i64,
    /// Purchases that need an operator's intervention.
    pub need_decision: i64,
}

/// A purchase's buyer, idempotency key and protection against double charges.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(feature = "sqlx", derive(sqlx::FromRow))]
pub struct ChargeTerms {
    /// Equal to the purchase id.
    pub payment_id: PaymentId,
    pub buyer: Buyer,
    pub idempotency_key: String,
    pub charge_strategy: ChargeStrategy,
    pub payment_key: PaymentKey,
}
