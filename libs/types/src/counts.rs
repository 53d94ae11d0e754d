//! What the services count in their databases for the metrics of the front door: the answers under
//! `/v1/counts`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{Buyer, ChargeStrategy, PaymentId, PaymentKey, Strategy};

/// Inventory's tickets of all events.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SeatCounts {
    /// By the strategy of their hold. Without cancelled tickets whose seats have become free again.
    #[schema(value_type = BTreeMap<String, i64>)]
    pub sold: BTreeMap<Strategy, i64>,
    pub oversold_events: Vec<OversoldEvent>,
}

/// An event with more tickets than seats.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct OversoldEvent {
    /// `sold − capacity`.
    pub oversold: i64,
    /// The strategies of all its holds. A hold that was released has written the stock, too.
    pub strategies: Vec<Strategy>,
}

/// Checkout's purchases that have not ended.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PendingCounts {
    pub purchases: i64,
    /// The longest time for which one of them has made no progress; 0 if there is none.
    pub stalled_seconds: i64,
    /// Those that cannot continue until a person acts.
    #[serde(default)]
    pub need_decision: i64,
}

/// Who has made a purchase, and how its money was protected.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(feature = "sqlx", derive(sqlx::FromRow))]
pub struct ChargeTerms {
    /// The same as the id of the purchase.
    pub payment_id: PaymentId,
    pub buyer: Buyer,
    pub idempotency_key: String,
    pub charge_strategy: ChargeStrategy,
    pub payment_key: PaymentKey,
}
