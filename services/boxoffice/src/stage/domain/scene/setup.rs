//! The presenter's settings for a scene (two purchases that run step by step), and the buyers, seats and
//! strategies that follow from them.

use serde::{Deserialize, Serialize};
use ticketing_types::{CallContext, ChargeStrategy, PaymentKey, Strategy};
use utoipa::ToSchema;

/// The body of `PUT /v1/scene`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Setup {
    pub(crate) challenge: Challenge,
    pub(crate) protection: Protection,
    pub(crate) payment_key: PaymentKey,
}

/// What the presenter tries to cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Challenge {
    /// Ana and Ben want the last seat. The steps are those of inventory's critical section.
    SellTwice,
    /// Ana sends one purchase twice. The steps are those of checkout's critical section.
    PayTwice,
}

/// What guards the critical section of the challenge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Protection {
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
    pub(crate) fn service(self) -> &'static str {
        match self {
            Self::SellTwice => "inventory",
            Self::PayTwice => "checkout",
        }
    }

    /// The buyers of the first and the second purchase.
    pub(crate) fn buyers(self) -> [&'static str; 2] {
        match self {
            Self::SellTwice => ["Ana", "Ben"],
            Self::PayTwice => ["Ana", "Ana"],
        }
    }

    /// The capacity of the scene's event.
    pub(crate) fn seats(self) -> u32 {
        match self {
            Self::SellTwice => 1,
            // Otherwise "sold out" would prevent the second charge.
            Self::PayTwice => 2,
        }
    }
}

impl Setup {
    /// Returns the strategies of both purchases. The protection applies only to the challenge's critical
    /// section. The other critical sections get a correct strategy that takes no lock.
    pub(crate) fn context(self) -> CallContext {
        let (seat_strategy, charge_strategy) = match self.protection {
            Protection::None => (Strategy::None, ChargeStrategy::None),
            Protection::RaftUnfenced => (Strategy::RaftUnfenced, ChargeStrategy::RaftUnfenced),
            Protection::Raft => (Strategy::Raft, ChargeStrategy::Raft),
            Protection::Database => (Strategy::Atomic, ChargeStrategy::Unique),
            Protection::Transaction => (Strategy::Transaction, ChargeStrategy::Unique),
            Protection::Serializable => (Strategy::Serializable, ChargeStrategy::Unique),
        };
        let (seat_strategy, charge_strategy) = match self.challenge {
            Challenge::SellTwice => (seat_strategy, ChargeStrategy::Unique),
            Challenge::PayTwice => (Strategy::Atomic, charge_strategy),
        };
        CallContext {
            charge_strategy: Some(charge_strategy),
            payment_key: Some(self.payment_key),
            ..CallContext::with_strategy(seat_strategy)
        }
    }

    /// Whether the read and the write share a database transaction.
    pub(crate) fn has_transaction(self) -> bool {
        matches!(self.protection, Protection::Transaction | Protection::Serializable)
    }

    /// Whether the critical section takes a lock from the lock cluster.
    pub(crate) fn has_lock(self) -> bool {
        matches!(self.protection, Protection::RaftUnfenced | Protection::Raft)
    }
}
