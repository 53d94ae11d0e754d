//! [`Entry`]: a request that is inside a critical section, and what its write has to check.
//!
//! A section gets its entry from `guards.rs`. It reads, decides, and writes under [`Entry::rule`]. Dropping
//! the entry ends the lock. After each step, the section calls its [`Observer`](crate::Observer).
//!
//! A lock service takes the lock away from a holder that is paused for too long. So each grant has a
//! *fencing token*, a number that grows. With it, the database can refuse the old holder's write.

use std::time::{Duration, Instant};

use service_db::Tx;
use ticketing_types::Strategy;
use tokio::runtime::Handle;

use crate::GuardError;
use crate::handoff::Turn;
use crate::metrics::Costs;
use crate::queue::Front;
use crate::strategy::raft_early;
use crate::strategy::transaction::SectionTransaction;

/// The permission to be in a critical section. Dropping it lets the next request in.
#[derive(Debug)]
#[must_use = "the section ends as soon as this is dropped"]
pub struct Entry {
    pub rule: WriteRule,
    /// How long the request has waited.
    pub waited: Duration,
    pub(crate) entered: Instant,
    pub(crate) strategy: Strategy,
    /// The name of the strategy in metrics.
    pub(crate) label: &'static str,
    /// For how long after its grant the lock may go directly to the next request of this instance.
    pub(crate) pass_on: Duration,
    pub(crate) has_left: bool,
    pub(crate) costs: Costs,
    pub(crate) held: Held,
}

/// The lock that a request holds.
#[derive(Debug)]
pub(crate) enum Held {
    /// The strategy takes no lock, or the lock is already released.
    Nothing,
    /// Mutexes of this process. Dropping the guards unlocks them.
    Mutexes { _guards: Vec<Front<()>> },
    /// This request's turn with a lock of the lock cluster, Redis, etcd or Consul.
    Turn(Turn),
    /// A transaction of PostgreSQL. Its locks, if any, end with it.
    Transaction(Box<SectionTransaction>),
}

/// What the write at the end of a section has to check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteRule {
    /// Nothing. The write is what the section has computed from its read.
    Plain,
    /// The row has no newer fencing token than this one. Inventory also checks that the row's version
    /// is unchanged.
    Fenced(u64),
    /// The row has the version that was read. If not, read again.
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
        self.entered.elapsed()
    }

    /// Marks the moment between the read and the write; [`Entry::between_read_and_write`] calls it.
    /// The strategy `raft-early` shows a common mistake: it releases its lock here.
    pub fn before_write(&mut self) {
        if raft_early::releases_before_the_write(self.strategy) {
            self.leave();
        }
    }

    /// Must be called after the section's write. Counts it if the check of its [`WriteRule`] has refused it.
    pub fn after_write(&self, was_refused: bool) {
        self.costs.write(self.label, was_refused);
    }

    /// Compares this holder's token with the `newest` one in the database. Returns `true` if this
    /// holder's is older, so that its write will be refused.
    ///
    /// In that case, this instance asks for a token above `newest` with its next lock. Otherwise a lock
    /// cluster that has lost its data, and counts from the beginning, would grant only useless tokens.
    pub fn learn_token(&mut self, newest: i64) -> bool {
        let is_stale = self.rule.fencing_token().is_some_and(|token| token < newest);
        if is_stale && let Some(turn) = self.held.turn() {
            turn.raise_token_floor(newest.cast_unsigned());
            // Do not pass this lock on: the next request would get the same stale token.
            self.pass_on = Duration::ZERO;
        }
        is_stale
    }

    /// Returns a number that is higher for each later grant of the lock, if the strategy has one.
    pub fn fencing_token(&self) -> Option<u64> {
        self.held.fencing_token()
    }

    /// Whether another request may hold the lock by now.
    pub fn is_lost(&self) -> bool {
        self.held.turn().is_some_and(|turn| turn.lock.is_lost())
    }

    /// Returns the transaction of a strategy that has one. The section must read and write in it.
    /// After a refused write this begins another one, and waits for its locks again.
    pub async fn transaction(&mut self) -> Result<Option<Tx>, GuardError> {
        match &mut self.held {
            Held::Transaction(transaction) => transaction.take().await.map(Some),
            _ => Ok(None),
        }
    }

    /// Ends the section and releases its lock. A second call does nothing.
    fn leave(&mut self) {
        if self.has_left {
            return;
        }
        self.has_left = true;
        self.costs.section(self.label, self.waited, self.inside());
        // The other kinds of locks are released by being dropped.
        if let Held::Turn(turn) = std::mem::replace(&mut self.held, Held::Nothing) {
            self.end_turn(turn);
        }
    }

    /// Passes the lock to the next request of this instance, or releases it in the background.
    fn end_turn(&self, turn: Turn) {
        let Some(releasing) = turn.end(self.pass_on) else { return };
        let costs = self.costs.clone();
        let strategy = self.label;
        let begun = Instant::now();
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(async move {
                releasing.await;
                costs.released(strategy, begun.elapsed());
            });
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.leave();
    }
}

impl Held {
    pub(crate) fn turn(&self) -> Option<&Turn> {
        match self {
            Self::Turn(turn) => Some(turn),
            _ => None,
        }
    }

    /// Makes the request look like a paused process. A keep-alive continues when the result is dropped.
    pub(crate) fn pause(&self) -> Option<Box<dyn Send>> {
        if let Self::Transaction(transaction) = self {
            transaction.pause();
        }
        self.turn().map(Turn::pause)
    }

    pub(crate) fn fencing_token(&self) -> Option<u64> {
        self.turn()?.lock.fencing_token()
    }

    /// Whether the lock came from a lock service, and not from the request before.
    pub(crate) fn is_new_grant(&self) -> bool {
        self.turn().is_some_and(|turn| !turn.was_passed_on)
    }
}
