//! The reports of the audit: the answers to `GET /v1/audit/{event_id}` and `GET /v1/audit`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::EventId;

/// Whether a promise was kept, or all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Pass,
    /// The records of a service could not be read, or purchases were in progress.
    Unknown,
    Fail,
}

impl Verdict {
    /// Returns the worst of several verdicts.
    pub fn all(verdicts: impl IntoIterator<Item = Self>) -> Self {
        verdicts.into_iter().max().unwrap_or(Self::Pass)
    }
}

/// The check of one promise.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Invariant {
    pub verdict: Verdict,
    /// The numbers behind the verdict, in a sentence.
    pub detail: String,
}

/// Purchases by how they ended.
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

/// The check of all records about an event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AuditReport {
    pub event_id: EventId,
    pub capacity: i64,
    /// The number that the critical section of inventory reads and writes.
    pub available: i64,
    pub held: i64,
    pub sold: i64,
    /// Cancelled tickets whose seats have become free again. They are not in `sold`.
    #[serde(default)]
    pub returned: i64,
    /// `sold − capacity` when positive.
    pub oversold: i64,
    /// Tickets that buyers who could pay were refused although seats were left.
    pub undersold: i64,
    pub purchases: PurchaseCounts,
    /// Purchases with money taken at the gateway.
    pub charged: i64,
    /// Charges too many: those beyond the first, per buyer and key. An authorization counts, also if it is
    /// never captured.
    pub double_charged: i64,
    /// Those of `double_charged` that came from a retry with a fresh payment key, and not from a race: the
    /// card gateway has more charges than billing has saved payments.
    #[serde(default)]
    pub charged_by_retries: i64,
    /// Purchases with money taken (and not refunded) and no ticket.
    pub charged_without_ticket: i64,
    /// Purchases with tickets and no money taken.
    pub ticket_without_charge: i64,
    /// Writes refused because a newer fencing token had been seen.
    pub stale_tokens_rejected: i64,
    /// I1 to I11, those that an audit can check.
    pub invariants: BTreeMap<String, Invariant>,
    pub verdict: Verdict,
}

/// The check of all records of the shop.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ShopReport {
    /// How many events were audited.
    pub events: usize,
    /// The events whose own audit fails; at most 1,000.
    pub failed_events: Vec<EventId>,
    /// One sentence for each record that breaks I12, such as a payment without a purchase; at most 1,000.
    pub stray_records: Vec<String>,
    /// The promises of all events together, and I12.
    pub invariants: BTreeMap<String, Invariant>,
    pub verdict: Verdict,
}

/// What the tables of one service refer to, for the audit of the whole shop. The ids are plain text, because
/// one may be damaged.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StoredIds {
    /// The events that must exist.
    pub event_ids: Vec<String>,
    /// The purchases that must exist, and belong to an event.
    pub purchase_ids: Vec<String>,
    /// Each sentence names rows of this service that are wrong in a way that the audit of one event cannot
    /// see.
    pub conflicts: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_broken_promise_outweighs_an_unknown_one() {
        use Verdict::{Fail, Pass, Unknown};
        assert_eq!(Verdict::all([Pass, Unknown, Fail]), Fail);
        assert_eq!(Verdict::all([Pass, Unknown]), Unknown);
        assert_eq!(Verdict::all([]), Pass);
    }
}
