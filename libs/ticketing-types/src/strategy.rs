//! A purchase's three settings: the concurrency control for its seats, the one for its payment, and how the
//! payment gateway's idempotency keys are generated. Also defines the test cards.
//!
//! [`Strategy::properties`] is the table that shows how the strategies differ.

mod properties;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub use self::properties::{Check, Isolation, Lock, MenuPlace, Oversells, Properties, Scope, Server};
use crate::Invalid;

/// Defines an enum whose variants have the same names in JSON, in headers and in databases. A variant's
/// doc comment is also its line in `--help`, so keep it to about 50 characters.
macro_rules! names {
    (
        $(#[doc = $doc:expr])*
        $name:ident { $($(#[doc = $help:expr])* $variant:ident = $text:literal),+ $(,)? }
    ) => {
        $(#[doc = $doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(try_from = "String")]
        pub enum $name {
            $($(#[doc = $help])* #[serde(rename = $text)] $variant),+
        }

        #[cfg(feature = "sqlx")]
        crate::text_column!($name { $($variant = $text),+ });

        impl $name {
            /// All variants, in declaration order.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The names of [`Self::ALL`].
            pub const NAMES: &'static [&'static str] = &[$($text),+];

            /// Returns the name in JSON, headers and databases.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $text),+ }
            }

            /// Returns the value's one-line explanation for `--help` and the API docs.
            pub fn description(self) -> &'static str {
                match self { $(Self::$variant => concat!($($help),*)),+ }.trim().trim_end_matches('.')
            }

            /// Returns a flag's help text: `intro`, then one line for each value.
            pub fn help(intro: &str) -> String {
                let lines = [$(Self::$variant),+]
                    .map(|value| format!("  {:13}  {}\n", value.name(), value.description()));
                format!("{intro}\n{} ", lines.concat())
            }
        }

        // The derive cannot read a `rename` that went through this macro, and would show the names of the
        // variants.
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
                for &value in Self::ALL {
                    if value.name().eq_ignore_ascii_case(text.trim()) {
                        return Ok(value);
                    }
                }
                Err(Invalid::expected(format!("known names are {}", Self::NAMES.join(", "))))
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
        /// No protection: shows the race condition.
        None = "none",
        /// In-process mutex: unsafe with two instances.
        Process = "process",
        /// Raft lock with a fencing token.
        Raft = "raft",
        /// Raft lock alone: unsafe if its holder is paused.
        RaftUnfenced = "raft-unfenced",
        /// Raft lock released before the write: unsafe.
        RaftEarly = "raft-early",
        /// One Raft lock for all events, with a version check.
        RaftGlobal = "raft-global",
        /// Optimistic locking: version check and retry.
        Optimistic = "optimistic",
        /// One conditional update.
        Atomic = "atomic",
        /// PostgreSQL row lock (`select … for update`).
        Row = "row",
        /// PostgreSQL advisory lock.
        Advisory = "advisory",
        /// Redis lock alone: unsafe if it expires or is lost.
        Redis = "redis",
        /// etcd lock with a version check.
        Etcd = "etcd",
        /// Consul lock with a version check.
        Consul = "consul",
        /// PostgreSQL transaction at read committed: unsafe.
        Transaction = "transaction",
        /// Serializable PostgreSQL transaction, with retries.
        Serializable = "serializable",
        /// Redis lock with a version check.
        RedisChecked = "redis-checked",
    }
);

impl Strategy {
    /// The table of all strategies: which lock a request takes, what its write checks, and when it
    /// can sell a seat twice. `strategy/properties.rs` explains each value.
    #[rustfmt::skip]
    pub fn properties(self) -> Properties {
        use {Check::*, Isolation::*, Lock::*, MenuPlace::*, Oversells::*, Scope::*};

        let (lock, check, oversells, menu, summary) = match self {
            // strategy            lock                        check      oversells       menu    summary
            Self::None         => (NoLock,                     Nothing,   OnOverlap,      Top,    "no protection"),
            Self::Process      => (Mutex,                      Nothing,   IfTwoInstances, Top,    "a local mutex"),
            Self::Raft         => (Cluster(PerEvent),          Token,     Never,          Top,    "lock and check"),
            Self::RaftUnfenced => (Cluster(PerEvent),          Nothing,   IfPaused,       Top,    "only a lock"),
            Self::RaftEarly    => (Cluster(OnlyTheRead),       Nothing,   OnOverlap,      Bottom, "unlocks too early"),
            Self::RaftGlobal   => (Cluster(WholeShop),         Version,   Never,          Bottom, "one lock for all"),
            Self::Optimistic   => (NoLock,                     Version,   Never,          Middle, "version check"),
            Self::Atomic       => (NoLock,                     Condition, Never,          Top,    "conditional update"),
            Self::Row          => (Row,                        Version,   Never,          Middle, "select … for update"),
            Self::Advisory     => (Advisory,                   Version,   Never,          Middle, "a PostgreSQL lock"),
            Self::Transaction  => (Transaction(ReadCommitted), Nothing,   OnOverlap,      Middle, "read committed"),
            Self::Serializable => (Transaction(Serializable),  Nothing,   Never,          Middle, "a strict transaction"),
            Self::Redis        => (Redis,                      Nothing,   IfKeyIsLost,    Middle, "a key that expires"),
            Self::RedisChecked => (Redis,                      Version,   Never,          Middle, "key and version"),
            Self::Etcd         => (Etcd,                       Version,   Never,          Middle, "a lock with a lease"),
            Self::Consul       => (Consul,                     Version,   Never,          Middle, "a key with a session"),
        };
        Properties { lock, check, oversells, menu, summary }
    }

    /// Whether this strategy guarantees that no seat is sold twice. If another strategy happens not to
    /// oversell, its race condition counts as "not reproduced", not as "passed".
    pub fn never_oversells(self) -> bool {
        self.properties().oversells == Oversells::Never
    }

    /// Whether a request waits for a lock before it reads the stock.
    pub fn takes_lock(self) -> bool {
        match self.properties().lock {
            Lock::NoLock | Lock::Transaction(_) => false,
            Lock::Mutex | Lock::Cluster(_) | Lock::Redis | Lock::Etcd | Lock::Consul => true,
            Lock::Row | Lock::Advisory => true,
        }
    }

    /// Whether a request takes no lock, and reads again if another one has written since its read.
    pub fn is_optimistic(self) -> bool {
        !self.takes_lock() && self.never_oversells() && self.properties().check != Check::Condition
    }

    /// Returns the server that this strategy needs, if any.
    pub fn server(self) -> Option<Server> {
        match self.properties().lock {
            Lock::NoLock | Lock::Mutex => None,
            Lock::Cluster(_) => Some(Server::LockCluster),
            Lock::Redis => Some(Server::Redis),
            Lock::Etcd => Some(Server::Etcd),
            Lock::Consul => Some(Server::Consul),
            Lock::Row | Lock::Advisory | Lock::Transaction(_) => Some(Server::Postgres),
        }
    }

    /// Whether the read and the write share a PostgreSQL transaction. A shop on SQLite does not offer such
    /// strategies.
    pub fn needs_postgres(self) -> bool {
        self.server() == Some(Server::Postgres)
    }

    /// Returns a short English description, which the page's menus show after the name.
    pub fn summary(self) -> &'static str {
        self.properties().summary
    }

    /// Returns the default charge strategy: the same kind of lock as for the seats, if checkout and billing
    /// support it.
    pub fn default_charge_strategy(self) -> ChargeStrategy {
        let Properties { lock, check, .. } = self.properties();
        match lock {
            Lock::NoLock if check == Check::Nothing => ChargeStrategy::None,
            Lock::Mutex => ChargeStrategy::Process,
            Lock::Cluster(_) => ChargeStrategy::Raft,
            Lock::NoLock | Lock::Redis | Lock::Etcd | Lock::Consul => ChargeStrategy::Unique,
            Lock::Row | Lock::Advisory | Lock::Transaction(_) => ChargeStrategy::Unique,
        }
    }

    /// Returns the default kind of payment key. It is the same for all strategies, so that comparing two
    /// strategies changes only one thing.
    pub fn default_payment_key(self) -> PaymentKey {
        PaymentKey::Stable
    }
}

names!(
    /// How checkout and billing prevent a double charge. Sent in the `Charge-Strategy` header.
    ChargeStrategy {
        /// No protection: shows the race condition.
        None = "none",
        /// In-process mutex: unsafe with two instances.
        Process = "process",
        /// Raft lock with a fencing token.
        Raft = "raft",
        /// Raft lock alone: unsafe if its holder is paused.
        RaftUnfenced = "raft-unfenced",
        /// A unique constraint instead of a lock.
        Unique = "unique",
    }
);

impl ChargeStrategy {
    /// Whether this strategy guarantees one purchase per key and one payment per id, even if a lock holder is
    /// paused. A lost response from the payment gateway is a separate risk, which [`PaymentKey::Stable`]
    /// removes.
    pub fn never_charges_twice(self) -> bool {
        matches!(self, Self::Raft | Self::Unique)
    }
}

names!(
    /// How the payment gateway's idempotency keys are generated. Sent in the `Payment-Key` header.
    PaymentKey {
        /// One key per payment: a retry is the same charge.
        Stable = "stable",
        /// A new key per attempt: a retry can charge twice.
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
        /// Pays, and responds late.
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
    fn every_name_round_trips() {
        for strategy in Strategy::ALL {
            assert_eq!(strategy.name().parse::<Strategy>().as_ref(), Ok(strategy));
        }

        let error = "mutex".parse::<Strategy>().expect_err("an unknown strategy").to_string();
        assert!(error.contains("raft-unfenced"), "{error}");
    }

    #[test]
    fn the_schema_shows_the_names_on_the_wire() {
        let schema = serde_json::to_value(<Strategy as utoipa::PartialSchema>::schema()).expect("plain data");
        assert_eq!(schema["enum"][0], "none");
        assert_eq!(schema["enum"][3], "raft-unfenced");
    }

    #[test]
    fn a_strategy_implies_a_charge_strategy_and_stable_payment_keys() {
        // A charge strategy, and the strategies that default to it.
        let cases = [
            ("none", "none"),
            ("process", "process"),
            ("raft", "raft raft-unfenced raft-early raft-global"),
            ("unique", "optimistic atomic row advisory transaction serializable"),
            ("unique", "redis redis-checked etcd consul"),
        ];

        for (charge_strategy, strategy_names) in cases {
            for name in strategy_names.split(' ') {
                let strategy: Strategy = name.parse().expect("a strategy");
                assert_eq!(strategy.default_charge_strategy().name(), charge_strategy, "{name}");
                assert_eq!(strategy.default_payment_key(), PaymentKey::Stable);
            }
        }
    }

    /// Concurrent buyers may choose strategies with different locks, so a lock alone is not enough
    /// (see `docs/decisions/0013-every-write-compares-what-it-read.md`).
    #[test]
    fn a_strategy_that_never_oversells_has_its_write_checked() {
        for strategy in Strategy::ALL.iter().filter(|strategy| strategy.never_oversells()) {
            let Properties { lock, check, .. } = strategy.properties();
            let postgres_checks =
                matches!(lock, Lock::Transaction(level) if level != Isolation::ReadCommitted);
            assert!(check != Check::Nothing || postgres_checks, "the write of {strategy} checks nothing");
        }
    }

    #[test]
    fn a_strategy_checks_a_token_only_with_the_clusters_lock_of_the_event() {
        for strategy in Strategy::ALL.iter().filter(|strategy| strategy.properties().check == Check::Token) {
            assert_eq!(strategy.properties().lock, Lock::Cluster(Scope::PerEvent), "{strategy}");
        }
    }
}
