//! [`Properties`]: the columns of the strategy table, and their possible values. A *strategy* is a way to
//! protect the critical section that reads and then writes an event's stock of seats.
//!
//! The table itself is [`Strategy::properties`](super::Strategy::properties). The services branch on
//! these values and not on a strategy's name, so a new combination of them needs no other code.

use std::fmt;

/// How a strategy differs from the others: one row of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Properties {
    pub lock: Lock,
    pub check: Check,
    pub oversells: Oversells,
    pub menu: MenuPlace,
    /// A short English description, which the page's menus show after the name.
    pub summary: &'static str,
}

/// The lock that a request acquires before it reads the stock. The crate `guard` implements each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lock {
    NoLock,
    /// A mutex in this instance. Other instances do not see it.
    Mutex,
    /// A lock in the lock cluster, this project's Raft-based lock service.
    Cluster(Scope),
    /// A key in Redis that expires.
    Redis,
    /// A lock in etcd, bound to a lease.
    Etcd,
    /// A key in Consul, bound to a session.
    Consul,
    /// A PostgreSQL transaction that begins with `select … for update`.
    Row,
    /// A PostgreSQL transaction that begins with `pg_advisory_xact_lock`.
    Advisory,
    /// A PostgreSQL transaction that takes no lock before it reads.
    Transaction(Isolation),
}

/// What a lock of the lock cluster covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// The read and the write of one event.
    PerEvent,
    /// Only the read of one event: the lock is released before the write.
    OnlyTheRead,
    /// The reads and writes of all events.
    WholeShop,
}

/// A PostgreSQL transaction isolation level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Isolation {
    /// The default level: a write may overwrite what another transaction wrote after the read.
    ReadCommitted,
    /// PostgreSQL rejects such a write, and the critical section is retried.
    Serializable,
}

impl Isolation {
    /// Returns the name of the level in SQL.
    pub fn sql(self) -> &'static str {
        match self {
            Self::ReadCommitted => "read committed",
            Self::Serializable => "serializable",
        }
    }
}

/// What the write at the end of the critical section checks. Inventory's `store/section.rs` has the SQL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Check {
    /// The write is unconditional.
    Nothing,
    /// The row still has the version that was read. If not, the request reads again.
    Version,
    /// Like `Version`, and the row has no newer fencing token. Only for `Cluster(PerEvent)`: the
    /// row stores one token, and the tokens of different locks cannot be compared.
    Token,
    /// Enough seats are free. The database compares and subtracts in one step.
    Condition,
}

/// When a strategy can sell a seat twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Oversells {
    /// The strategy is safe, so buyers may choose it freely. `loadtest` fails if it oversells.
    Never,
    /// If a holder is paused until it has lost its lock. `loadtest` fails if it oversells in a
    /// round without a pause.
    IfPaused,
    /// If the lock's key expires under a paused holder, or if the server loses it.
    IfKeyIsLost,
    /// If two purchases overlap in different instances.
    IfTwoInstances,
    /// Whenever two purchases overlap.
    OnOverlap,
}

/// Where the web page's menus list a strategy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MenuPlace {
    /// The usual choices.
    Top,
    Middle,
    /// Deliberate misuses of the lock cluster.
    Bottom,
}

/// An external server that a strategy requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Server {
    LockCluster,
    Postgres,
    Redis,
    Etcd,
    Consul,
}

impl Server {
    /// Returns the flag that gives the shop the address of this server.
    pub fn flag(self) -> &'static str {
        match self {
            Self::LockCluster => "--lock-urls",
            Self::Postgres => "--database-url",
            Self::Redis => "--redis-url",
            Self::Etcd => "--etcd-urls",
            Self::Consul => "--consul-url",
        }
    }
}

/// Completes the sentence "This strategy needs …".
impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::LockCluster => "a lock cluster",
            Self::Postgres => "a PostgreSQL server",
            Self::Redis => "a Redis server",
            Self::Etcd => "an etcd cluster",
            Self::Consul => "a Consul agent",
        })
    }
}
