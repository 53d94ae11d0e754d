//! Requests and answers of the simulated card gateway. The same key is the same charge, a new key is a
//! new charge.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::billing::Card;
use crate::{Money, PaymentId};

/// `POST /v1/authorizations`: reserve money on a card.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Authorize {
    /// The merchant's idempotency key.
    pub key: String,
    pub reference: PaymentId,
    pub card: Card,
    pub amount: Money,
}

/// `POST /v1/captures`: capture reserved money.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Capture {
    /// The merchant's idempotency key.
    pub key: String,
    pub reference: PaymentId,
    pub authorization_id: String,
    pub amount: Money,
}

/// `POST /v1/captures/many`: up to 1,000 captures at once.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Captures {
    pub captures: Vec<Capture>,
}

/// `POST /v1/voids`: release reserved money.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Void {
    /// The merchant's idempotency key.
    pub key: String,
    pub reference: PaymentId,
    /// Without it, the whole reference is closed: every authorization, also later ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorization_id: Option<String>,
}

/// `POST /v1/refunds`: refund captured money.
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

/// An entry of the ledger, which is also the answer to every request above.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LedgerEntry {
    pub id: String,
    pub key: String,
    pub reference: PaymentId,
    pub kind: EntryKind,
    pub amount: Money,
    pub at: DateTime<Utc>,
}

/// `POST /v1/ledger/lookup`: up to 1,000 references at once.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LedgerLookup {
    pub references: Vec<PaymentId>,
}

/// The sums of one reference.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct LedgerTotals {
    pub reference: PaymentId,
    pub authorizations: i64,
    /// Those that were voided or have expired, and cannot be captured.
    #[serde(default)]
    pub voided_authorizations: i64,
    pub captures: i64,
    /// Σ captures, in minor units.
    pub captured_minor: i64,
    /// Σ refunds, in minor units.
    pub refunded_minor: i64,
    /// The entries behind the sums, oldest first. Missing in the answers of version 0.2.
    #[serde(default)]
    pub entries: Vec<EntryRecord>,
}

/// An entry of the ledger, for the audit.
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

/// The answer to [`LedgerLookup`], without references that the gateway does not know.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Ledger {
    pub totals: Vec<LedgerTotals>,
    /// Each sentence names rows of this service that contradict each other, or that cannot be read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<String>,
}
