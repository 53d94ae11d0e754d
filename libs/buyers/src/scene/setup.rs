//! The presenter's settings for a scene (two purchases that run step by step), and the buyers, seats and
//! strategies that follow from them.

use serde::{Deserialize, Serialize};
use ticketing_types::stepping::TIME_MAX;
use ticketing_types::{ChargeStrategy, EventId, PaymentKey, Strategy};
use utoipa::ToSchema;

use crate::{Plan, RunId};

/// The body of `PUT /v1/scene`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Setup {
    pub challenge: Challenge,
    pub protection: Protection,
    pub payment_key: PaymentKey,
}

/// What the presenter tries to cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Challenge {
    /// Ana and Ben want the last seat. The steps are those of inventory's critical section.
    SellTwice,
    /// Ana sends one purchase twice. The steps are those of checkout's critical section.
    PayTwice,
}

/// What guards the critical section of the challenge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Protection {
    None,
    RaftUnfenced,
    Raft,
    /// No lock, and a condition in the write: the strategy `atomic`, or the charge strategy `unique`.
    Database,
    /// No lock: the read and the plain write share a transaction at the level read committed. Needs
    /// PostgreSQL and `sell-twice`.
    Transaction,
    /// Like `transaction`, at the level serializable.
    Serializable,
}

impl Challenge {
    /// The service whose critical section runs step by step.
    pub fn service(self) -> &'static str {
        match self {
            Self::SellTwice => "inventory",
            Self::PayTwice => "checkout",
        }
    }

    /// Returns the challenge of a plan for two purchases.
    pub(crate) fn of(plan: &Plan) -> Self {
        if plan.clicks > 1 { Self::PayTwice } else { Self::SellTwice }
    }
}

impl Setup {
    /// Returns the strategies of both purchases. The protection applies only to the challenge's critical
    /// section. The other critical sections get a correct strategy that takes no lock.
    pub fn strategies(self) -> (Strategy, ChargeStrategy) {
        let (seat_strategy, charge_strategy) = match self.protection {
            Protection::None => (Strategy::None, ChargeStrategy::None),
            Protection::RaftUnfenced => (Strategy::RaftUnfenced, ChargeStrategy::RaftUnfenced),
            Protection::Raft => (Strategy::Raft, ChargeStrategy::Raft),
            Protection::Database => (Strategy::Atomic, ChargeStrategy::Unique),
            Protection::Transaction => (Strategy::Transaction, ChargeStrategy::Unique),
            Protection::Serializable => (Strategy::Serializable, ChargeStrategy::Unique),
        };
        match self.challenge {
            Challenge::SellTwice => (seat_strategy, ChargeStrategy::Unique),
            Challenge::PayTwice => (Strategy::Atomic, charge_strategy),
        }
    }

    pub fn plan(self, event_id: EventId) -> Plan {
        let (strategy, charge_strategy) = self.strategies();
        let (scenario, buyers, clicks) = match self.challenge {
            Challenge::SellTwice => ("sell-twice", 2, 1),
            Challenge::PayTwice => ("pay-twice", 1, 2),
        };
        Plan {
            event: Some(event_id),
            scenario: Some(scenario),
            charge_strategy: Some(charge_strategy),
            payment_key: Some(self.payment_key),
            // Each click has a seat, or "sold out" would prevent the second charge.
            capacity: clicks,
            buyers,
            clicks,
            storm: None,
            request_timeout: TIME_MAX,
            ..Plan::new(RunId::fresh(), strategy)
        }
    }

    /// Whether the read and the write share a database transaction.
    pub fn has_transaction(self) -> bool {
        matches!(self.protection, Protection::Transaction | Protection::Serializable)
    }

    /// Whether the critical section takes a lock from the lock cluster.
    pub fn has_lock(self) -> bool {
        matches!(self.protection, Protection::RaftUnfenced | Protection::Raft)
    }
}
