//! Billing's request and response types.
//!
//! Billing is the service that makes payments through the payment gateway. A payment is first *authorized*,
//! which reserves the amount, and then either *captured* or *voided*. The `…View` types are API responses.
//! The `…Record` types are for the audit, which cross-checks the services' databases.

use serde::{Deserialize, Serialize};
use timestamp::Timestamp;
use utoipa::ToSchema;

use crate::{Buyer, Card, Money, PaymentId, RefundId};

/// A field of the `payment-unknown` error: true if the payment gateway rejected a call that it should
/// accept. Billing retries the call, but it may succeed only after an operator intervenes.
pub const GATEWAY_REFUSED_FIELD: &str = "gateway_refused";

/// A request to authorize a payment, which reserves the amount on a card.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AuthorizePayment {
    pub buyer: Buyer,
    pub amount: Money,
    pub card: Card,
}

/// The status of a payment, as far as its outcome is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PaymentStatus {
    /// The gateway's response is not known yet.
    Authorizing,
    /// The money is reserved.
    Authorized,
    /// The money is taken.
    Captured,
    /// The money was released, or the id was closed before it was used.
    Voided,
    /// The card was declined.
    Declined,
}

/// A payment.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PaymentView {
    pub id: PaymentId,
    pub status: PaymentStatus,
    /// Absent if the payment was voided before it was requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buyer: Option<Buyer>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Money>,
    /// The total refunded, in minor units.
    pub refunded_minor: i64,
    pub created_at: Timestamp,
}

/// A request to refund a payment.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RefundPayment {
    /// A client-chosen id that makes the request idempotent.
    pub id: RefundId,
    /// Defaults to the whole refundable amount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Money>,
}

/// A refund.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RefundView {
    pub id: RefundId,
    pub payment_id: PaymentId,
    pub amount: Money,
    /// The amount still refundable after this refund, in minor units.
    pub refundable_minor: i64,
}

/// A payment in billing's database, for the audit. After a race, a payment may have several rows.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PaymentRecord {
    pub id: PaymentId,
    pub status: PaymentStatus,
    pub captured_minor: i64,
    /// The total refunded, in minor units.
    pub refunded_minor: i64,
    pub details: PaymentDetails,
}

/// The payment fields that the audit compares with the purchase and the ledger.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PaymentDetails {
    /// Absent if the payment was voided before it was requested.
    pub request: Option<AuthorizePayment>,
    /// The id of its authorization in the ledger.
    pub authorization_id: Option<String>,
    /// Completed refunds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refunds: Vec<RefundRecord>,
}

/// A refund that the payment gateway has executed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RefundRecord {
    /// The id of its entry in the ledger.
    pub entry_id: Option<String>,
    pub amount: Money,
}

/// A batch of up to 1,000 payment ids.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PaymentIds {
    pub payment_ids: Vec<PaymentId>,
}

/// Billing's records of the requested payments. Unknown ids are omitted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct BillingRecords {
    pub payments: Vec<PaymentRecord>,
    /// Descriptions of this service's inconsistent or unreadable rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_test_card_round_trips_and_other_values_are_rejected() {
        for &card in Card::ALL {
            let text = serde_json::to_string(&card).expect("plain data");
            assert_eq!(text, format!("\"{}\"", card.name()));
            assert_eq!(serde_json::from_str::<Card>(&text).expect("a card"), card);
        }

        // A card number is rejected, with an error that lists the test cards.
        let error = serde_json::from_str::<Card>("\"4111111111111111\"").expect_err("no card").to_string();
        assert!(error.contains("card_lost_reply"), "{error}");

        assert!(serde_json::from_str::<Card>("null").is_err());
    }
}
