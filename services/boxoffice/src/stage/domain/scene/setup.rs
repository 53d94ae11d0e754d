//! What the presenter chooses for a scene, and the two purchases that follow from it.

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

    pub(crate) fn buyers(self) -> [&'static str; 2] {
        match self {
            Self::SellTwice => ["Ana", "Ben"],
            Self::PayTwice => ["Ana", "Ana"],
        }
    }

    pub(crate) fn seats(self) -> u32 {
        match self {
            Self::SellTwice => 1,
            // Otherwise "sold out" would prevent the second charge.
            Self::PayTwice => 2,
        }
    }
}

impl Setup {
    /// Returns the strategies of both purchases. The other critical section is always correct and takes no
    /// lock.
    pub(crate) fn context(self) -> CallContext {
        let (seats, money) = match self.protection {
            Protection::None => (Strategy::None, ChargeStrategy::None),
            Protection::RaftUnfenced => (Strategy::RaftUnfenced, ChargeStrategy::RaftUnfenced),
            Protection::Raft => (Strategy::Raft, ChargeStrategy::Raft),
            Protection::Database => (Strategy::Atomic, ChargeStrategy::Unique),
            Protection::Transaction => (Strategy::Transaction, ChargeStrategy::Unique),
            Protection::Serializable => (Strategy::Serializable, ChargeStrategy::Unique),
        };
        let (seats, money) = match self.challenge {
            Challenge::SellTwice => (seats, ChargeStrategy::Unique),
            Challenge::PayTwice => (Strategy::Atomic, money),
        };
        CallContext {
            charge_strategy: Some(money),
            payment_key: Some(self.payment_key),
            ..CallContext::with_strategy(seats)
        }
    }

    pub(crate) fn has_transaction(self) -> bool {
        matches!(self.protection, Protection::Transaction | Protection::Serializable)
    }

    pub(crate) fn has_lock(self) -> bool {
        matches!(self.protection, Protection::RaftUnfenced | Protection::Raft)
    }
}
