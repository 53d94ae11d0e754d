//! One member's copy of the replicated state, and the requests that wait for a change of it.
//!
//! One mutex protects both. It is held while one log entry is applied, and never across an `.await`. After
//! that the same thread wakes the requests whose locks were granted, so that a contended lock is handed over
//! at once.
//!
//! A panic here means that the state broke its own rules. The mutex stays poisoned, and every later use of
//! the replica panics as well: such a member must not answer any more.

mod clock;
mod recent;
mod waiters;

use std::mem;
use std::sync::{Mutex, MutexGuard};

use lock_api::{ActionKind, LoggedEntry};
use lock_core::{
    AcquireAnswer, AcquireId, ClusterTime, Command, Delivery, Event, LockState, Reply, SessionId,
};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

pub use clock::ClusterClock;
use recent::Recent;
pub(crate) use recent::Summary;
use waiters::Waiters;

/// The content of one log entry.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchContent {
    /// The cluster time, as the leader has set it.
    pub at: ClusterTime,
    /// What to apply, in this order.
    pub commands: Vec<Command>,
}

/// The replica of one member.
#[derive(Default)]
pub struct Replica {
    inner: Mutex<Inner>,
    observer: Option<Box<dyn Observer>>,
}

/// Sees every change of a replica. The simulation compares all replicas with it. It is called while the
/// replica is locked, and must not use the replica.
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
    recent: Recent,
    /// See [`Replica::unattended`].
    unattended: Vec<Command>,
}

impl Replica {
    /// Creates an empty replica with an observer.
    pub fn observed(observer: Box<dyn Observer>) -> Self {
        Self { observer: Some(observer), ..Self::default() }
    }

    /// Applies the commands of one entry in order, and wakes the requests that waited for their effects.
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
                let acquired = match &command {
                    Command::Acquire { names, .. } => Some(names.clone()),
                    _ => None,
                };
                let applied = inner.state.apply(at, command);
                summary.add_applied(acquired.as_ref(), &applied);
                events.extend(applied.events);
                replies.push(applied.reply);
            }
            inner.recent.add(index, term, summary);
            for event in &events {
                inner.waiters.take_for(event, &mut wakeups);
            }
            if let Some(observer) = &self.observer {
                observer.applied(index, &events, &inner.state);
            }
        }
        for (waiter, answer) in wakeups {
            // If the request was dropped just now, `AbandonOnDrop` gives the locks back.
            let _ = waiter.send(answer);
        }
        replies
    }

    /// Remembers an applied entry that has no commands.
    pub(crate) fn note(&self, index: u64, term: u64, kind: ActionKind) {
        self.lock().recent.add(index, term, Summary::of(kind));
    }

    /// Returns the last applied entries that have actions.
    pub(crate) fn recent(&self) -> Vec<LoggedEntry> {
        self.lock().recent.entries()
    }

    /// Replaces the state by that of a snapshot, and returns the old one. Only followers receive snapshots,
    /// so all waits on this member end.
    pub(crate) fn replace(&self, state: LockState, index: Option<u64>) -> LockState {
        let mut inner = self.lock();
        inner.waiters.end_before(u64::MAX);
        if let Some(observer) = &self.observer {
            observer.restored(index, &state);
        }
        mem::replace(&mut inner.state, state)
    }

    /// Reads this member's state, which may be older than the cluster's: see `LockService::read`.
    pub fn look<T>(&self, look: impl FnOnce(&LockState) -> T) -> T {
        look(&self.lock().state)
    }

    /// How many requests at this member wait for a lock.
    pub(crate) fn waiting(&self) -> usize {
        self.lock().waiters.len()
    }

    /// Registers a request that will wait for its locks; `None` if too many wait.
    pub(crate) fn register(
        &self,
        session_id: SessionId,
        acquire_id: AcquireId,
        delivery: Delivery,
        term: u64,
    ) -> Option<oneshot::Receiver<AcquireAnswer>> {
        self.lock().waiters.register((session_id, acquire_id), delivery, term)
    }

    /// Removes a request that does not wait any more.
    pub(crate) fn forget(&self, session_id: SessionId, acquire_id: AcquireId, delivery: Delivery) {
        self.lock().waiters.forget((session_id, acquire_id), delivery);
    }

    /// Commands that abandon the acquires that were queued when the newest term began. Its leader uses them.
    /// A client that repeats its acquire in time has a new delivery, and keeps its place or its locks.
    pub(crate) fn unattended(&self) -> Vec<Command> {
        self.lock().unattended.clone()
    }

    /// Ends the waits that began before `term`: see `waiters.rs`. Called before its first entry is applied,
    /// so no member tells these requests of a later grant.
    pub(crate) fn end_waits_before(&self, term: u64) {
        let mut inner = self.lock();
        inner.waiters.end_before(term);
        let abandon =
            |(session_id, acquire_id, delivery)| Command::Abandon { session_id, acquire_id, delivery };
        inner.unattended = inner.state.waiting_deliveries().map(abandon).collect();
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("applying panicked before: this member's state cannot be trusted")
    }
}
