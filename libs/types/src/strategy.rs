//! The three switches of the laboratory: what protects the seats, what protects the money, and how payment keys are made.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::Invalid;

/// Defines an enum whose variants have the same names in JSON, in headers and in databases.
macro_rules! names {
    ($(#[doc = $doc:expr])* $name:ident { $($(#[$vdoc:meta])* $variant:ident = $text:literal),+ $(,)? }) => {
        $(#[doc = $doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(try_from = "String")]
        pub enum $name {
            $($(#[$vdoc])* #[serde(rename = $text)] $variant),+
        }

        #[cfg(feature = "sqlx")]
        crate::text_column!($name { $($variant = $text),+ });

        impl $name {
            /// All of them, in the order in which they are taught.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// Returns the name in JSON, headers and databases.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $text),+ }
            }
        }

        // The derive cannot read a `rename` that went through this macro, and would show the names of the variants.
        impl utoipa::PartialSchema for $name {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::schema::Schema> {
                utoipa::openapi::schema::ObjectBuilder::new()
                    .schema_type(utoipa::openapi::schema::Type::String)
                    .enum_values(Some(Self::ALL.iter().map(|value| value.name())))
                    .description(Some(concat!($($doc),*).trim()))
                    .into()
            }
        }

        impl utoipa::ToSchema for $name {}

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.name())
            }
        }

        impl FromStr for $name {
            type Err = Invalid;
            fn from_str(text: &str) -> Result<Self, Invalid> {
                Self::ALL.iter().copied().find(|s| s.name().eq_ignore_ascii_case(text.trim())).ok_or_else(|| {
                    let known: Vec<_> = Self::ALL.iter().map(|s| s.name()).collect();
                    Invalid::expected(format!("known names are {}", known.join(", ")))
                })
            }
        }

        impl TryFrom<String> for $name {
            type Error = Invalid;
            fn try_from(text: String) -> Result<Self, Invalid> {
                text.parse()
            }
        }
    };
}

names!(
    /// How inventory protects the seats. Sent in the `Lock-Strategy` header.
    Strategy {
        /// No guard: shows the race.
        None = "none",
        /// One mutex per process: right with one instance, wrong with two.
        Process = "process",
        /// The lock cluster; each write also checks the fencing token.
        Raft = "raft",
        /// The lock cluster without that check: shows what a paused holder does.
        RaftUnfenced = "raft-unfenced",
        /// The lock cluster, released before the write: a common mistake.
        RaftEarly = "raft-early",
        /// The lock cluster with one lock for the whole shop: correct, but all events wait for each other.
        RaftGlobal = "raft-global",
        /// Reads, then writes if the version is still the same; else reads again.
        Optimistic = "optimistic",
        /// One conditional update.
        Atomic = "atomic",
        /// `select … for update` in PostgreSQL.
        Row = "row",
        /// `pg_advisory_xact_lock` in PostgreSQL.
        Advisory = "advisory",
        /// A key in Redis that expires; without a fencing token.
        Redis = "redis",
        /// A lock in etcd, bound to a lease.
        Etcd = "etcd",
        /// A key in Consul, bound to a session.
        Consul = "consul",
        /// A transaction of PostgreSQL at its default isolation level: still has the race.
        Transaction = "transaction",
        /// The same transaction at the level serializable; if PostgreSQL refuses it, it begins again.
        Serializable = "serializable",
        /// The key in Redis; each write also checks the version.
        RedisChecked = "redis-checked",
    }
);

impl Strategy {
    /// Whether this strategy promises that no seat is sold twice. If the others break nothing, the race was "not
    /// reproduced", not "passed". `raft-unfenced` and `redis` are right until a holder is paused.
    pub fn never_oversells(self) -> bool {
        // Without a default: any buyer may choose such a strategy, and the page shows it as safe.
        match self {
            Self::None
            | Self::Process
            | Self::RaftUnfenced
            | Self::RaftEarly
            | Self::Redis
            | Self::Transaction => false,
            Self::Raft
            | Self::RaftGlobal
            | Self::Optimistic
            | Self::Atomic
            | Self::Row
            | Self::Advisory
            | Self::Etcd
            | Self::Consul
            | Self::Serializable
            | Self::RedisChecked => true,
        }
    }

    /// The earlier name of [`Strategy::never_oversells`].
    pub fn promises(self) -> bool {
        self.never_oversells()
    }

    /// Whether a request waits for a lock before it reads the stock.
    pub fn takes_lock(self) -> bool {
        !matches!(self, Self::None | Self::Atomic | Self::Optimistic | Self::Transaction | Self::Serializable)
    }

    /// Whether the read and the write are in one transaction of PostgreSQL. A shop on SQLite does not offer these.
    pub fn needs_postgres(self) -> bool {
        matches!(self, Self::Row | Self::Advisory | Self::Transaction | Self::Serializable)
    }

    /// Returns a few English words that explain the strategy. The menus of the page show them behind its name.
    pub fn summary(self) -> &'static str {
        match self {
            Self::None => "no protection",
            Self::Process => "a local mutex",
            Self::Raft => "the lock cluster",
            Self::RaftUnfenced => "only a lock",
            Self::RaftEarly => "unlocks too early",
            Self::RaftGlobal => "one lock for all",
            Self::Optimistic => "version check",
            Self::Atomic => "conditional update",
            Self::Row => "select … for update",
            Self::Advisory => "a PostgreSQL lock",
            Self::Redis => "a key that expires",
            Self::Etcd => "a lock with a lease",
            Self::Consul => "a key with a session",
            Self::Transaction => "read committed",
            Self::Serializable => "a strict transaction",
            Self::RedisChecked => "key and version",
        }
    }

    /// Returns how the money is protected if the request does not say.
    pub fn default_charge_strategy(self) -> ChargeStrategy {
        match self {
            Self::None => ChargeStrategy::None,
            Self::Process => ChargeStrategy::Process,
            Self::Raft | Self::RaftUnfenced | Self::RaftEarly | Self::RaftGlobal => ChargeStrategy::Raft,
            _ => ChargeStrategy::Unique,
        }
    }

    /// Whether [`Strategy::default_charge_strategy`] allows only one purchase per key and one payment per id.
    pub fn has_unique_index(self) -> bool {
        self.default_charge_strategy().never_charges_twice()
    }

    /// Returns how payment keys are made if the request does not say. It is the same for all strategies, so that a
    /// comparison of two strategies does not also compare two kinds of keys.
    pub fn default_payment_key(self) -> PaymentKey {
        PaymentKey::Stable
    }
}

names!(
    /// How checkout and billing prevent a double charge. Sent in the `Charge-Strategy` header.
    ChargeStrategy {
        /// No guard: shows the race.
        None = "none",
        /// One mutex per instance: right with one instance, wrong with two.
        Process = "process",
        /// The lock cluster; the write also checks the fencing token.
        Raft = "raft",
        /// The lock cluster without that check: shows what a paused holder does.
        RaftUnfenced = "raft-unfenced",
        /// No lock: the database accepts one row for each key.
        Unique = "unique",
    }
);

impl ChargeStrategy {
    /// Whether this strategy promises one purchase per key and one payment per id, also if a holder is paused.
    /// A reply that the card gateway loses is another risk, which [`PaymentKey::Stable`] removes.
    pub fn never_charges_twice(self) -> bool {
        matches!(self, Self::Raft | Self::Unique)
    }

    /// The earlier name of [`ChargeStrategy::never_charges_twice`].
    pub fn promises(self) -> bool {
        self.never_charges_twice()
    }
}

names!(
    /// How the idempotency keys for the card gateway are made. Sent in the `Payment-Key` header.
    PaymentKey {
        /// Derived from the payment's id: a retry is the same charge.
        Stable = "stable",
        /// A new key for each try: a common bug, which charges twice after a lost reply.
        Fresh = "fresh",
    }
);

names!(
    /// Test cards. No real card number ever enters this project.
    Card {
        /// Pays.
        CardOk = "card_ok",
        /// Is declined.
        CardDeclined = "card_declined",
        /// Pays, and answers late.
        CardSlow = "card_slow",
        /// Charges, then drops the connection.
        CardLostReply = "card_lost_reply",
        /// Fails with a 5xx before charging.
        CardFlaky = "card_flaky",
        /// Is authorized, but the authorization expires before the capture.
        CardExpiring = "card_expiring",
    }
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_reads_back_as_itself() {
        for strategy in Strategy::ALL {
            assert_eq!(strategy.name().parse::<Strategy>().as_ref(), Ok(strategy));
        }
        let error = "mutex".parse::<Strategy>().expect_err("unknown").to_string();
        assert!(error.contains("raft-unfenced"), "{error}");
    }

    #[test]
    fn the_schema_shows_the_names_on_the_wire() {
        let schema = serde_json::to_value(<Strategy as utoipa::PartialSchema>::schema()).expect("plain data");
        assert_eq!(schema["enum"][0], "none");
        assert_eq!(schema["enum"][3], "raft-unfenced");
    }

    #[test]
    fn a_strategy_implies_the_protection_of_the_money_but_never_fresh_payment_keys() {
        for &strategy in Strategy::ALL {
            let expected = match strategy.name() {
                name @ ("none" | "process") => name,
                name if name.starts_with("raft") => "raft",
                _ => "unique",
            };
            assert_eq!(strategy.default_charge_strategy().name(), expected);
            assert_eq!(strategy.default_payment_key(), PaymentKey::Stable);
        }
    }
}
