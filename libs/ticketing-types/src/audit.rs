//! Audit reports: the responses to `GET /v1/audit/{event_id}` and `GET /v1/audit`.
//!
//! The audit cross-checks the services' databases and the payment gateway's ledger against numbered
//! invariants, such as "no more seats are sold than exist". `docs/reference/api.md` defines them all.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use crate::{Buyer, EventId, Money};

/// Whether an invariant holds. `unknown` means that a service's records could not be read, or that purchases
/// are still in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Pass,
    /// The records of a service could not be read, or purchases were in progress.
    Unknown,
    Fail,
}

impl Verdict {
    /// Returns the worst of several verdicts. This relies on the variants being declared from best to worst.
    pub fn all(verdicts: impl IntoIterator<Item = Self>) -> Self {
        verdicts.into_iter().max().unwrap_or(Self::Pass)
    }
}

/// An invariant, by its number in the manual.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum InvariantId {
    /// The available, held and sold seats add up to the capacity.
    I1,
    /// No more seats are sold than exist.
    I2,
    /// Each completed purchase is charged once, and no other one is.
    I3,
    /// Each buyer and idempotency key yield at most one purchase and one charge.
    I4,
    /// Refunds never exceed the captured amount.
    I5,
    /// No purchase, hold or payment stays unfinished.
    I6,
    /// Each hold ends once.
    I7,
    /// The fencing tokens of accepted writes never decrease.
    I8,
    /// Load causes no server error other than 503. Only the buyers of a round can check this.
    I9,
    /// No buyer gets "sold out" while seats stay free.
    I10,
    /// All services' records agree.
    I11,
    /// Each record belongs to an event. Only the audit of the whole shop checks this.
    I12,
}

impl fmt::Display for InvariantId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

/// The result of checking one invariant.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Invariant {
    pub verdict: Verdict,
    /// The evidence for the verdict.
    pub detail: String,
}

/// Purchase counts, by outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PurchaseCounts {
    /// With tickets and a charge.
    pub completed: i64,
    pub declined: i64,
    pub sold_out: i64,
    /// Still in progress.
    pub pending: i64,
    /// Ended for another reason (limit reached, busy, cancelled, …).
    pub other: i64,
}

/// Counts of wrong payments. [`AuditReport`] defines them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(description = "Counts of wrong payments, as in the audit of an event.")]
pub struct PaymentCounts {
    pub double_charged: i64,
    pub charged_by_retries: i64,
    pub charged_without_ticket: i64,
    pub ticket_without_charge: i64,
}

impl PaymentCounts {
    fn is_zero(&self) -> bool {
        *self == Self::default()
    }
}

/// The audit of one event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(example = json!(crate::examples::event_audit()))]
pub struct AuditReport {
    pub event_id: EventId,
    pub capacity: i64,
    /// Free seats, according to inventory's stock counter.
    pub available: i64,
    pub held: i64,
    pub sold: i64,
    /// Cancelled tickets whose seats went back on sale. Not included in `sold`.
    pub returned: i64,
    /// Tickets sold beyond the capacity.
    pub oversold: i64,
    /// Tickets that were rejected as sold out although seats were left.
    pub undersold: i64,
    pub purchases: PurchaseCounts,
    /// Purchases that the payment gateway has charged.
    pub charged: i64,
    /// Extra charges: all but the first for each buyer and idempotency key. An authorization counts even if
    /// it is never captured.
    pub double_charged: i64,
    /// The part of `double_charged` caused by retries with a fresh payment idempotency key rather than by a
    /// race: the payment gateway has more charges than billing has payments.
    pub charged_by_retries: i64,
    /// Purchases that were charged and not refunded, but have no ticket.
    pub charged_without_ticket: i64,
    /// Purchases that have tickets but were not charged.
    pub ticket_without_charge: i64,
    /// A cart's payment appears in the audit of each of its events. This is the part of the four counts above
    /// that an event with a lower id also has, so subtract it before you add up several events. Absent if 0.
    #[serde(default, skip_serializing_if = "PaymentCounts::is_zero")]
    pub counted_elsewhere: PaymentCounts,
    /// Writes rejected because of a stale fencing token.
    pub stale_tokens_rejected: i64,
    /// The result for each invariant: I1 to I8, I10 and I11.
    #[schema(value_type = BTreeMap<String, Invariant>)]
    pub invariants: BTreeMap<InvariantId, Invariant>,
    pub verdict: Verdict,
}

impl AuditReport {
    /// Returns this event's share of the wrong payments. A sum of shares counts each cart once.
    pub fn own_payments(&self) -> PaymentCounts {
        let elsewhere = self.counted_elsewhere;
        PaymentCounts {
            double_charged: self.double_charged - elsewhere.double_charged,
            charged_by_retries: self.charged_by_retries - elsewhere.charged_by_retries,
            charged_without_ticket: self.charged_without_ticket - elsewhere.charged_without_ticket,
            ticket_without_charge: self.ticket_without_charge - elsewhere.ticket_without_charge,
        }
    }
}

/// The audit of the whole shop.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(example = json!(crate::examples::shop_audit()))]
pub struct ShopReport {
    /// How many events were audited.
    pub events: usize,
    /// The events whose own audit fails; at most 1,000.
    pub failed_events: Vec<EventId>,
    /// A description of each record that violates I12, such as a payment without a purchase; at most 1,000.
    pub stray_records: Vec<String>,
    /// The result for each invariant across all events, plus I12.
    #[schema(value_type = BTreeMap<String, Invariant>)]
    pub invariants: BTreeMap<InvariantId, Invariant>,
    pub verdict: Verdict,
}

/// The ids that one service's tables refer to, for the whole-shop audit. They are not validated, because one
/// may be corrupt.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StoredIds {
    /// The events that must exist.
    pub event_ids: Vec<String>,
    /// The purchases that must exist, and belong to an event.
    pub purchase_ids: Vec<String>,
    /// Checkout only: the events whose list of purchases lacks a purchase that has the event in its cart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub incomplete_event_ids: Vec<String>,
    /// Inconsistencies in this service's rows that a single event's audit cannot detect.
    pub conflicts: Vec<String>,
}

/// Deserializes a list without spare capacity. A `Vec` starts with room for four items, but the audit keeps
/// three lists of one or two for each purchase.
pub(crate) fn exact_list<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    Box::<[T]>::deserialize(deserializer).map(Vec::from)
}

/// One buyer's charges and refunds. Amounts cover whole purchases, including seats for other events.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Statement {
    pub buyer: Buyer,
    /// All charges, including refunded ones. An authorization counts even if it is voided or never captured.
    pub charges: Vec<Money>,
    /// The total refunded. Absent if nothing was refunded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refunded: Option<Money>,
    /// The total of voided or expired authorizations, which the buyer does not pay. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub voided: Option<Money>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_records_list_has_no_spare_capacity() {
        let json = r#"{"card": "card_ok", "charge_strategy": "raft", "ticket_ids": ["t-1"]}"#;
        let details: crate::checkout::PurchaseDetails = serde_json::from_str(json).expect("details");
        assert_eq!(details.ticket_ids.capacity(), 1);
    }

    #[test]
    fn a_violated_invariant_outweighs_an_unknown_one() {
        use Verdict::{Fail, Pass, Unknown};
        assert_eq!(Verdict::all([Pass, Unknown, Fail]), Fail);
        assert_eq!(Verdict::all([Pass, Unknown]), Unknown);
        assert_eq!(Verdict::all([]), Pass);
    }
}
