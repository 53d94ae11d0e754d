//! The simulated payment gateway's request and response types. Reusing an idempotency key refers to the same
//! charge, and a new key creates a new one.
//!
//! The gateway plays the external card processor, and billing is its *merchant*. A `reference` is billing's
//! payment id, which groups the operations of one payment. The *ledger* is the gateway's record of them all.

use serde::{Deserialize, Serialize};
use timestamp::Timestamp;
use utoipa::ToSchema;

use crate::{Card, Money, PaymentId};

/// A request to reserve an amount on a card.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Authorize {
    /// The merchant's idempotency key.
    pub key: String,
    pub reference: PaymentId,
    pub card: Card,
    pub amount: Money,
}

/// A request to capture an authorized amount.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Capture {
    /// The merchant's idempotency key.
    pub key: String,
    pub reference: PaymentId,
    pub authorization_id: String,
    pub amount: Money,
}

/// A batch of up to 1,000 captures.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Captures {
    pub captures: Vec<Capture>,
}

/// A request to void an authorization.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Void {
    /// The merchant's idempotency key.
    pub key: String,
    pub reference: PaymentId,
    /// If omitted, all of the reference's authorizations are voided, and later ones are rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorization_id: Option<String>,
}

/// A request to refund a captured amount.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Refund {
    /// The merchant's idempotency key.
    pub key: String,
    pub reference: PaymentId,
    pub amount: Money,
}

/// The kind of a ledger entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EntryKind {
    Authorize,
    /// A card was declined; nothing was reserved.
    Decline,
    /// The card gateway was not available; nothing was reserved. The key of the call can be used again.
    Failure,
    Capture,
    Void,
    Refund,
}

/// A ledger entry: the result of an authorization, capture, void or refund.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LedgerEntry {
    pub id: String,
    pub key: String,
    pub reference: PaymentId,
    pub kind: EntryKind,
    pub amount: Money,
    pub at: Timestamp,
}

/// A batch of up to 1,000 references to look up.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LedgerLookup {
    pub references: Vec<PaymentId>,
}

/// The totals for one reference.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LedgerTotals {
    pub reference: PaymentId,
    pub authorizations: i64,
    /// Authorizations that were voided or have expired.
    pub voided_authorizations: i64,
    pub captures: i64,
    /// The total captured, in minor units.
    pub captured_minor: i64,
    /// The total refunded, in minor units.
    pub refunded_minor: i64,
    /// The underlying entries, oldest first.
    #[serde(deserialize_with = "crate::audit::exact_list")]
    pub entries: Vec<EntryRecord>,
}

/// A ledger entry, for the audit.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct EntryRecord {
    pub id: String,
    pub kind: EntryKind,
    pub amount: Money,
    /// Absent for a void and a refund.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub card: Option<Card>,
    /// The authorization that it captures or voids.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorization_id: Option<String>,
}

/// The result of a ledger lookup. Unknown references are omitted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Ledger {
    pub totals: Vec<LedgerTotals>,
    /// Descriptions of this service's inconsistent or unreadable rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<String>,
}
