//! One member's replica of the state machine, and the requests that wait on it.
//!
//! One mutex protects both. It is held while one log entry is applied, and never across an `.await`. The
//! applying thread then wakes the requests whose locks were granted, so a contended lock passes to its next
//! holder without delay.
//!
//! A panic here means that the state machine violated an invariant. The mutex stays poisoned, and every later
//! access panics too, because such a member must stop serving requests.

mod clock;
mod expired;
mod recent;
mod waiters;

use std::mem;
use std::sync::{Mutex, MutexGuard};

use lock_api::{ActionKind, LoggedEntry};
use lock_core::{
    AcquireId, AcquireStatus, Applied, ClusterTime, Command, Delivery, Event, LockState, Reply, SessionId,
};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

pub use clock::ClusterClock;
use expired::ExpiredHolder;
use recent::RecentEntries;
pub(crate) use recent::Summary;
use waiters::Waiters;

/// The content of one log entry.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BatchContent {
    /// The cluster time, as stamped by the leader.
    pub(crate) at: ClusterTime,
    /// The commands to apply, in order.
    pub(crate) commands: Vec<Command>,
}

/// The replica of one member.
#[derive(Default)]
pub struct Replica {
    inner: Mutex<Inner>,
    observer: Option<Box<dyn Observer>>,
}

/// Observes every change to a replica. The simulation uses this to compare replicas. The methods run while
/// the replica is locked, and must not access it.
pub trait Observer: Send + Sync + 'static {
    /// The commands of the entry at `index` were applied, with these events.
    fn applied(&self, index: u64, events: &[Event], state: &LockState);
    /// The state was replaced by a snapshot of everything up to `index`.
    fn restored(&self, index: Option<u64>, state: &LockState);
}

#[derive(Default)]
struct Inner {
    state: LockState,
    waiters: Waiters,
    recent: RecentEntries,
    /// See [`Replica::take_expired`].
    expired: Vec<ExpiredHolder>,
    /// See [`Replica::orphan_cleanup`].
    orphan_cleanup: Vec<Command>,
}

impl Inner {
    /// Applies one command. For `Expire`, also records which lock holders it ended.
    fn apply(&mut self, at: ClusterTime, command: Command) -> Applied {
        if !matches!(command, Command::Expire) {
            return self.state.apply(at, command);
        }
        let (applied, holders) = expired::expire(&mut self.state, at);
        self.expired = holders;
        applied
    }
}

impl Replica {
    /// Creates an empty replica with an observer.
    pub fn observed(observer: Box<dyn Observer>) -> Self {
        Self { observer: Some(observer), ..Self::default() }
    }

    /// Applies one entry's commands in order, and wakes the requests whose wait has ended.
    pub(crate) fn apply(
        &self,
        index: u64,
        term: u64,
        BatchContent { at, commands }: BatchContent,
    ) -> Vec<Reply> {
        let mut replies = Vec::with_capacity(commands.len());
        let mut events = Vec::new();
        let mut wakeups = Vec::new();
        {
            let mut inner = self.lock();
            let mut summary = Summary::default();
            for command in commands {
                let acquire_names = match &command {
                    Command::Acquire { names, .. } => Some(names.clone()),
                    _ => None,
                };
                let applied = inner.apply(at, command);
                summary.add_applied(acquire_names.as_ref(), &applied);
                events.extend(applied.events);
                replies.push(applied.reply);
            }
            inner.recent.add(index, term, summary);

            for event in &events {
                inner.waiters.collect_wakeups(event, &mut wakeups);
            }
            if let Some(observer) = &self.observer {
                observer.applied(index, &events, &inner.state);
            }
        }

        // Wake the requests only after the mutex is released.
        for (wake_tx, response) in wakeups {
            // If the request was just dropped, `AbandonOnDrop` releases its locks.
            let _ = wake_tx.send(response);
        }
        replies
    }

    /// Records one of Raft's own entries (a new leader or membership), for `GET /v1/cluster/log`.
    pub(crate) fn record_raft_entry(&self, index: u64, term: u64, kind: ActionKind) {
        self.lock().recent.add(index, term, Summary::from_kind(kind));
    }

    /// Takes the lock holders whose sessions the last `Expire` command ended.
    pub(crate) fn take_expired(&self) -> Vec<ExpiredHolder> {
        mem::take(&mut self.lock().expired)
    }

    /// Returns the last applied entries that concern a lock, the leader or the membership.
    pub(crate) fn recent_entries(&self) -> Vec<LoggedEntry> {
        self.lock().recent.entries()
    }

    /// Replaces the state with a snapshot's, and returns the old state. Only followers receive snapshots, so
    /// this ends all waits on this member.
    pub(crate) fn replace(&self, state: LockState, index: Option<u64>) -> LockState {
        let mut inner = self.lock();
        inner.waiters.end_before(u64::MAX);
        if let Some(observer) = &self.observer {
            observer.restored(index, &state);
        }
        mem::replace(&mut inner.state, state)
    }

    /// Reads this member's local state, which may be stale. `LockService::read` is the linearizable
    /// alternative.
    pub fn look<T>(&self, query: impl FnOnce(&LockState) -> T) -> T {
        query(&self.lock().state)
    }

    /// Returns how many requests wait for a lock on this member.
    pub(crate) fn waiter_count(&self) -> usize {
        self.lock().waiters.len()
    }

    /// Registers a request that will wait for its locks. Returns `None` if too many are waiting.
    pub(crate) fn register(
        &self,
        session_id: SessionId,
        acquire_id: AcquireId,
        delivery: Delivery,
        term: u64,
    ) -> Option<oneshot::Receiver<AcquireStatus>> {
        self.lock().waiters.register((session_id, acquire_id), delivery, term)
    }

    /// Removes a request that has stopped waiting.
    pub(crate) fn forget(&self, session_id: SessionId, acquire_id: AcquireId, delivery: Delivery) {
        self.lock().waiters.forget((session_id, acquire_id), delivery);
    }

    /// Returns an `Abandon` command for each acquire that was waiting when the newest term began. The new
    /// leader proposes them after the retry window. A client that retries in time gets a new delivery id, and
    /// so keeps its position or its locks.
    pub(crate) fn orphan_cleanup(&self) -> Vec<Command> {
        self.lock().orphan_cleanup.clone()
    }

    /// Ends the waits that began before `term` (see `waiters.rs`). This runs before that term's first entry
    /// is applied, so these requests never learn of a later grant.
    pub(crate) fn end_waits_before(&self, term: u64) {
        let mut inner = self.lock();
        inner.waiters.end_before(term);
        let abandon =
            |(session_id, acquire_id, delivery)| Command::Abandon { session_id, acquire_id, delivery };
        inner.orphan_cleanup = inner.state.waiting_deliveries().map(abandon).collect();
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("applying panicked before: this member's state cannot be trusted")
    }
}
