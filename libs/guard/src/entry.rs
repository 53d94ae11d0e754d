//! [`Entry`]: the RAII guard of a critical section, and the condition that its write must check.
//!
//! A section gets its entry from [`Guards::enter`](crate::Guards::enter). It reads, decides, and writes under
//! [`Entry::rule`]. Dropping the entry releases the lock.
//!
//! A lock expires if its holder is paused for too long. So a grant can carry a *fencing token*, an increasing
//! number that lets the database reject the old holder's write.

use std::time::{Duration, Instant};

use service_db::Tx;
use ticketing_types::Strategy;
use tokio::runtime::Handle;

use crate::GuardError;
use crate::handoff::ServiceLock;
use crate::metrics::LockMetrics;
use crate::queue::Front;
use crate::strategy::raft_early;
use crate::strategy::transaction::SectionTransaction;

/// The RAII guard of a critical section. Dropping it lets the next request in.
#[derive(Debug)]
#[must_use = "the section ends as soon as this is dropped"]
pub struct Entry {
    /// What the section's write must check.
    pub rule: WriteRule,
    /// The lock wait time.
    pub waited: Duration,
    pub(crate) entered_at: Instant,
    pub(crate) strategy: Strategy,
    /// The `strategy` label in metrics. Checkout and billing use their charge strategy's name.
    pub(crate) metrics_label: &'static str,
    /// The local handoff window: how long after its grant the lock may go directly to this instance's next
    /// request.
    pub(crate) handoff_window: Duration,
    /// Whether the lock was released or handed off. With `raft-early`, that happens before the drop.
    pub(crate) is_released: bool,
    pub(crate) metrics: LockMetrics,
    pub(crate) held: Held,
}

/// The lock that a request holds.
#[derive(Debug)]
pub(crate) enum Held {
    /// The strategy takes no lock, or the lock is already released.
    Nothing,
    /// Mutexes of this process. Dropping the guards unlocks them.
    Mutexes { _guards: Vec<Front<()>> },
    /// A lock from the lock cluster, Redis, etcd or Consul.
    Service(ServiceLock),
    /// A PostgreSQL transaction. Its locks, if any, are released when it ends.
    Transaction(Box<SectionTransaction>),
}

/// What the write at the end of a section has to check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteRule {
    /// No check: the section writes whatever it computed from its read.
    Plain,
    /// The row has no newer fencing token than this one. Inventory also checks that the row's version
    /// is unchanged.
    Fenced(u64),
    /// Optimistic locking: the row still has the version that was read. If not, read again.
    CompareVersion,
    /// The write contains its condition (`… where available >= $quantity`).
    Conditional,
}

impl WriteRule {
    /// The fencing token, as databases store it.
    pub fn fencing_token(self) -> Option<i64> {
        match self {
            Self::Fenced(token) => Some(token.cast_signed()),
            _ => None,
        }
    }
}

impl Entry {
    /// How long the section has been running.
    pub fn inside(&self) -> Duration {
        self.entered_at.elapsed()
    }

    /// Marks the moment between the read and the write; `Entry::between_read_and_write` calls it.
    /// The strategy `raft-early` shows a common mistake: it releases its lock here.
    pub fn before_write(&mut self) {
        if raft_early::releases_before_the_write(self.strategy) {
            self.release();
        }
    }

    /// Records in the metrics whether the [`WriteRule`] rejected the write. Must be called after the
    /// section's write.
    pub fn after_write(&self, was_refused: bool) {
        self.metrics.record_write(self.metrics_label, was_refused);
    }

    /// Returns whether this holder's token is stale: lower than `highest_stored`, the highest token in the
    /// database. The write will then be rejected.
    ///
    /// A stale token also raises the token floor, so this instance's next lock gets a token above the stored
    /// one. Otherwise a lock cluster that lost its data and restarted its counter would grant only stale
    /// tokens.
    pub fn learn_token(&mut self, highest_stored: i64) -> bool {
        let is_stale = self.rule.fencing_token().is_some_and(|token| token < highest_stored);
        if is_stale && let Some(lock) = self.held.service_lock() {
            lock.raise_token_floor(highest_stored.cast_unsigned());
            // Disable local handoff: the next request would get the same stale token.
            self.handoff_window = Duration::ZERO;
        }
        is_stale
    }

    /// Returns the grant's fencing token, if the strategy has one. Later grants have higher tokens.
    pub fn fencing_token(&self) -> Option<u64> {
        self.held.fencing_token()
    }

    /// Whether a lock from a lock service may have expired or been revoked. Always false for other locks.
    pub fn is_lost(&self) -> bool {
        self.held.service_lock().is_some_and(|lock| lock.grant.is_lost())
    }

    /// Returns the transaction of a strategy that has one. The section must read and write in it. After a
    /// rejected write, this begins another one, and waits for its locks again.
    pub async fn transaction(&mut self) -> Result<Option<Tx>, GuardError> {
        match &mut self.held {
            Held::Transaction(transaction) => transaction.take().await.map(Some),
            _ => Ok(None),
        }
    }

    /// Records the section's metrics and gives up its lock. A second call does nothing.
    fn release(&mut self) {
        if self.is_released {
            return;
        }
        self.is_released = true;
        self.metrics.record_section(self.metrics_label, self.waited, self.inside());
        self.metrics.record_lock_loss(self.metrics_label, self.is_lost());
        // The other kinds of locks are released by being dropped.
        if let Held::Service(lock) = std::mem::replace(&mut self.held, Held::Nothing) {
            self.hand_off_or_release(lock);
        }
    }

    /// Hands the lock to this instance's next request, or releases it in the background.
    fn hand_off_or_release(&self, lock: ServiceLock) {
        let Some(releasing) = lock.hand_off_or_release(self.handoff_window) else { return };

        let metrics = self.metrics.clone();
        let label = self.metrics_label;
        let started_at = Instant::now();
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(async move {
                releasing.await;
                metrics.record_release(label, started_at.elapsed());
            });
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.release();
    }
}

impl Held {
    /// Returns the lock if it is from a lock service.
    pub(crate) fn service_lock(&self) -> Option<&ServiceLock> {
        match self {
            Self::Service(lock) => Some(lock),
            _ => None,
        }
    }

    /// Simulates a process pause. Keep-alives resume when the returned guard is dropped.
    pub(crate) fn pause(&self) -> Option<Box<dyn Send>> {
        if let Self::Transaction(transaction) = self {
            transaction.pause();
        }
        self.service_lock().map(ServiceLock::pause)
    }

    pub(crate) fn fencing_token(&self) -> Option<u64> {
        self.service_lock()?.grant.fencing_token()
    }

    /// Whether the lock came from a lock service rather than a local handoff.
    pub(crate) fn is_new_grant(&self) -> bool {
        self.service_lock().is_some_and(|lock| !lock.was_handed_off)
    }
}
