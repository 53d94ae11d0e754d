//! The results of a round and of a side, as in `report.json` and in `GET /v1/rounds/{id}`.
//!
//! A round is one simulated sale: a *burst* of simultaneous buyers, and optionally a *retry storm* of
//! duplicate requests. A *side* is one variant of an experiment, with all its rounds. The judge provides
//! their verdicts, and `figures` their counts and timings.

mod figures;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use ticketing_types::audit::{self, Invariant, InvariantId};
use ticketing_types::milliseconds::rounded_or_null;
use ticketing_types::{ChargeStrategy, EventId, PaymentKey, Strategy};
use utoipa::ToSchema;

use crate::judge::{CheckId, Protections, Verdict, round_names};
use crate::stats::{Percentiles, ServedWithin};
use crate::{Account, LockTimings};

/// The result of one round. The numbers are those of the burst; `storm` has those of the retry storm.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[allow(missing_docs, reason = "most names say it all")]
pub struct RoundReport {
    pub seed: u64,
    /// The event of the burst, or the first one of several.
    pub event_id: EventId,
    pub strategy: Strategy,
    /// The protection against double charges.
    pub charge_strategy: ChargeStrategy,
    pub payment_key: PaymentKey,
    /// The fault that was injected into every purchase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
    /// Seats of all events.
    pub capacity: i64,
    /// Buyers of the burst.
    pub buyers: i64,
    /// Tickets.
    pub sold: i64,
    /// Sold-out responses.
    pub sold_out: i64,
    /// Responses with status 503.
    pub unavailable: i64,
    /// Buyers who got neither a ticket nor a rejection.
    pub unserved: i64,
    /// Buyer counts, by outcome.
    pub account: Account,
    /// Requests of the burst as goose has counted them, retries included. Only `loadtest` uses goose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub goose_requests: Option<u64>,
    /// Tickets sold beyond the capacity.
    pub oversold: i64,
    /// Seats that were left although a buyer wanted them.
    pub undersold: i64,
    /// Charges beyond the first, per buyer and key.
    pub double_charged: i64,
    /// The part of `double_charged` caused by retries with a fresh payment idempotency key, not by a race.
    pub charged_by_retries: i64,
    /// Purchases that were charged and have no ticket.
    pub charged_without_ticket: i64,
    /// Purchases that have tickets and were not charged.
    pub ticket_without_charge: i64,
    /// Responses by status and slug.
    pub outcomes: BTreeMap<String, u64>,
    /// From the first request to the last response, in milliseconds.
    #[serde(serialize_with = "ticketing_types::milliseconds::rounded")]
    pub wall_ms: f64,
    /// Buyers served per second: they got a ticket or a rejection. A 503 does not count.
    pub purchases_per_s: f64,
    /// Latency of served buyers, from the first request to the ticket or rejection.
    pub latency_ms: Percentiles,
    /// The same latency, as percentiles of all buyers.
    pub served_within_ms: ServedWithin,
    /// Mean time in checkout's admission queue, of the purchases that got a ticket.
    #[serde(default, skip_serializing_if = "Option::is_none", serialize_with = "rounded_or_null")]
    pub admission_wait_ms: Option<f64>,
    /// Lock wait time.
    pub lock_wait_ms: Percentiles,
    /// Timings of inventory's lock, if the strategy has one and the counters could be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock_price: Option<LockTimings>,
    /// Grants of a lock service per ticket sold, for `inventory`, `checkout` and `billing` if they have
    /// counted them.
    pub grants_per_sale: BTreeMap<String, f64>,
    /// Writes in the burst that were rejected by a fencing token, version or condition, for `inventory`,
    /// `checkout` and `billing`. A service is omitted if its count could not be read.
    pub refused_writes: BTreeMap<String, u64>,
    /// The retry storm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storm: Option<StormReport>,
    /// Completed purchases that a buyer saw and that are missing or have changed.
    pub lost_201: i64,
    /// Each invariant's verdict: the audit's invariants, and those that only buyers can check.
    #[schema(value_type = BTreeMap<String, Invariant>)]
    pub checks: BTreeMap<CheckId, Invariant>,
    /// The verdict.
    #[serde(serialize_with = "round_names")]
    pub verdict: Verdict,
    /// The reason for the verdict.
    pub reason: String,
    #[serde(skip)]
    pub protections: Protections,
    /// The tickets beyond the first of each purchase.
    #[serde(skip)]
    pub further_seats: i64,
}

impl RoundReport {
    /// Returns an invariant's result, if it was checked.
    pub fn outcome_of(&self, id: InvariantId) -> Option<audit::Verdict> {
        self.checks.get(&id.into()).map(|check| check.verdict)
    }

    /// Whether the audit could decide this invariant.
    pub fn is_known(&self, id: InvariantId) -> bool {
        self.outcome_of(id).is_some_and(|outcome| outcome != audit::Verdict::Unknown)
    }

    /// Whether the audit could count the tickets and charges. If not, a count of 0 means nothing.
    pub fn is_counted(&self) -> bool {
        self.is_known(InvariantId::I2) && self.is_known(InvariantId::I4)
    }

    /// Returns a lower bound on the unserved buyers whose purchase completed without their knowledge.
    pub fn completed_later(&self) -> i64 {
        // `with_ticket` counts each buyer once. Each extra charge may stand for a buyer's second ticket.
        let known_tickets = self.account.with_ticket.cast_signed() + self.double_charged;
        (self.sold - self.further_seats - known_tickets).clamp(0, self.unserved)
    }
}

/// The result of the retry storm.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[allow(missing_docs, reason = "most names say it all")]
pub struct StormReport {
    /// The event of the storm.
    pub event_id: EventId,
    pub buyers: i64,
    pub requests: i64,
    /// Tickets.
    pub sold: i64,
    /// Charges beyond the first, per buyer and key.
    pub double_charged: i64,
    /// Responses to retries that were neither the stored response nor "in progress".
    pub wrong_duplicates: i64,
    /// Responses by status and slug.
    pub outcomes: BTreeMap<String, u64>,
}

/// The medians of all rounds of a side.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub struct Medians {
    /// Buyers served per second.
    pub purchases_per_s: f64,
    /// Latency of served buyers, from the first request to the ticket or rejection.
    pub latency_ms: Percentiles,
    /// The same latency, as percentiles of all buyers.
    pub served_within_ms: ServedWithin,
    /// Mean time in checkout's admission queue, of the purchases that got a ticket.
    #[serde(default, skip_serializing_if = "Option::is_none", serialize_with = "rounded_or_null")]
    pub admission_wait_ms: Option<f64>,
    /// The price of the lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock_price: Option<LockTimings>,
}

/// The result of one side of an experiment.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[allow(missing_docs, reason = "most names say it all")]
pub struct SideReport {
    /// This side's value of the varied setting, such as `raft` or `fresh`.
    pub setting: &'static str,
    /// How inventory protects the seats.
    pub name: Strategy,
    #[serde(serialize_with = "round_names")]
    pub verdict: Verdict,
    /// The reason for the verdict.
    pub reason: String,
    /// The verdict on the protection that the experiment tests. It differs from `verdict` only if the side
    /// had expected damage of another kind.
    #[serde(skip)]
    pub tested: Verdict,
    /// Whether the side is untested only because its settings guarantee nothing.
    #[serde(skip)]
    pub is_lucky: bool,
    pub rounds: Vec<RoundReport>,
    pub medians: Medians,
}

impl SideReport {
    /// Counts the buyers who got neither a ticket nor a final rejection, over all rounds.
    pub fn unserved(&self) -> i64 {
        self.rounds.iter().map(|round| round.unserved).sum()
    }
}
