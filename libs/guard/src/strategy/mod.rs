//! The strategies that protect a critical section with a distributed lock or a database transaction.
//!
//! `raft`, `redis`, `etcd` and `consul` get a [`HeldLock`] from a [`LockService`]; the last three share the
//! session pool in `session`. `row`, `advisory` and `isolation` configure a PostgreSQL `transaction`.
//! `raft_early` and `raft_global` demonstrate common mistakes.

use std::fmt::Debug;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use crate::GuardError;

pub(crate) mod advisory;
pub(crate) mod consul;
pub(crate) mod etcd;
pub(crate) mod isolation;
pub(crate) mod raft;
pub(crate) mod raft_early;
pub(crate) mod raft_global;
pub(crate) mod redis;
pub(crate) mod row;
pub(crate) mod session;
pub(crate) mod transaction;

/// A release that is in progress.
pub(crate) type Releasing = Pin<Box<dyn Future<Output = ()> + Send>>;

/// An acquire that is in progress.
pub(crate) type Acquiring<'a> =
    Pin<Box<dyn Future<Output = Result<Box<dyn HeldLock>, GuardError>> + Send + 'a>>;

/// The lock cluster, Redis, etcd or Consul.
pub(crate) trait LockService: Debug + Send + Sync {
    /// Acquires all of `names`, which are sorted. Dropping the future cancels the request; a lock that cannot
    /// be released expires.
    fn acquire(self: Arc<Self>, names: &[String], wait: Duration) -> Acquiring<'_>;

    /// Whether the service queues its waiters in FIFO order.
    fn has_queue(&self) -> bool;

    /// Makes the tokens of later grants higher than this one. Only the lock cluster needs this, because the
    /// databases store no other service's tokens.
    fn raise_token_floor(&self, _token: u64) {}
}

/// A lock that a request holds. Dropping it releases the lock in the background.
pub(crate) trait HeldLock: Debug + Send + Sync {
    /// Returns the grant's fencing token, if the lock service has one.
    fn fencing_token(&self) -> Option<u64>;

    /// Whether another request may hold the lock by now.
    fn is_lost(&self) -> bool;

    /// Simulates a process pause: suspends keep-alives until the returned guard is dropped.
    fn pause_keep_alive(&self) -> Box<dyn Send>;

    /// Returns a future that releases the lock.
    fn release(self: Box<Self>) -> Releasing;
}
