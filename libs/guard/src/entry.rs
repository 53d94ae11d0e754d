//! [`Entry`]: a request that is inside a critical section, and what its write has to check.

use std::time::{Duration, Instant};

use service_db::Tx;
use service_kit::Problem;
use service_kit::faults::Hit;
use ticketing_types::stepping::{Report, Step};
use ticketing_types::{CallContext, Strategy};
use tokio::runtime::Handle;

use crate::GuardError;
use crate::cost::Costs;
use crate::passing::Turn;
use crate::queue::Front;
use crate::strategy::raft_early;
use crate::strategy::transaction::LockedTransaction;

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
    /// Up to which age the lock may be passed on.
    pub(crate) pass_on: Duration,
    pub(crate) has_left: bool,
    pub(crate) costs: Costs,
    pub(crate) turn: Option<Turn>,
    pub(crate) transaction: Option<LockedTransaction>,
    pub(crate) _mutexes: Vec<Front<()>>,
}

/// What the write at the end of a section has to check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteRule {
    /// Nothing. The write is what the section has computed from its read.
    Plain,
    /// The row has no newer fencing token than this one. A row with a version also has the version that was read.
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

    /// Must be called between the section's read and its write. `raft-early` releases its lock here.
    pub fn before_write(&mut self) {
        if raft_early::releases_before_the_write(self.strategy) {
            self.leave();
        }
    }

    /// Passes the fault point between the section's read and its write. `pause` also stops the keep-alive of the lock.
    pub async fn between_read_and_write(&mut self, point: Hit<'_>) -> Result<(), Problem> {
        self.before_write();
        let (mut paused, turn) = (None, self.turn.as_ref());
        point.on_pause(|| paused = turn.map(Turn::pause)).hit().await?;
        drop(paused);
        Ok(())
    }

    /// Must be called after the section's write. Counts it if the check of its [`WriteRule`] has refused it.
    pub fn after_write(&self, was_refused: bool) {
        self.costs.write(self.label, was_refused);
    }

    /// Waits behind a step of the section, if the presenter runs this request step by step.
    pub async fn breakpoint(&mut self, context: &CallContext, step: Step) {
        self.breakpoint_with(context, step, None).await;
    }

    /// [`Entry::breakpoint`] behind a read or a write, with the statement of the section's write.
    pub async fn breakpoint_with(&mut self, context: &CallContext, step: Step, sql: Option<&str>) {
        if let Some(request) = &context.fault.controlled {
            let report = Report { step, sql: sql.map(str::to_owned), waited_us: 0 };
            let turn = self.turn.as_ref();
            // Boxed, so that the future of an ordinary request does not grow.
            Box::pin(request.wait_at(step.breakpoint(), report, || turn.map(Turn::pause))).await;
        }
    }

    /// Takes the newest fencing token of the database. Returns whether that will refuse this holder's write. The next lock of
    /// this instance then has a higher token, even if the lock cluster has lost its data and counts from the beginning.
    pub fn learn_token(&mut self, newest: i64) -> bool {
        let is_stale = self.rule.fencing_token().is_some_and(|token| token < newest);
        if is_stale && let Some(turn) = &self.turn {
            turn.raise_token_floor(newest.cast_unsigned());
            self.pass_on = Duration::ZERO;
        }
        is_stale
    }

    /// Releases the lock in the background, once.
    fn leave(&mut self) {
        if std::mem::replace(&mut self.has_left, true) {
            return;
        }
        self.costs.section(self.label, self.waited, self.inside());
        let Some(releasing) = self.turn.take().and_then(|turn| turn.end(self.pass_on)) else { return };
        let (costs, strategy, begun) = (self.costs.clone(), self.label, Instant::now());
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(async move {
                releasing.await;
                costs.released(strategy, begun.elapsed());
            });
        }
    }

    /// Returns a number that is higher for each later holder of the lock, if the strategy has one.
    pub fn fencing_token(&self) -> Option<u64> {
        self.turn.as_ref()?.lock.fencing_token()
    }

    /// Whether another request may hold the lock by now.
    pub fn is_lost(&self) -> bool {
        self.turn.as_ref().is_some_and(|turn| turn.lock.is_lost())
    }

    /// Stops the keep-alive of the lock until the result is dropped. To the lock service this looks like a process that is paused.
    pub fn pause_keep_alive(&self) -> Option<Box<dyn Send>> {
        self.turn.as_ref().map(Turn::pause)
    }

    /// Returns the transaction that contains the locks of `row` and `advisory`. The section must read and write in it. After a
    /// refused write this waits for the locks again.
    pub async fn transaction(&mut self) -> Result<Option<Tx>, GuardError> {
        match &mut self.transaction {
            Some(transaction) => transaction.take().await.map(Some),
            None => Ok(None),
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.leave();
    }
}
