//! The locks of the two *copies* (processes) of the learner's program, decided by the state machine of the
//! real lock cluster.
//!
//! The clock never advances: a session ends only when its copy exits or is paused. No request is queued. The
//! search delays a call until its lock is free, which the program cannot distinguish from queueing.

use std::sync::Arc;

use lock_core::limits::TTL_MS_MAX;
use lock_core::{
    AcquireId, AcquireStatus, ClusterTime, Command, Delivery, Label, LockNames, LockState, Reply, SessionId,
    TtlMs, WaitMs,
};
use uuid::Uuid;

use super::CopyId;
use super::call::Name;

/// The lock state. Clones are copy-on-write.
#[derive(Clone, Default)]
pub(super) struct Locks {
    state: Arc<CloneableState>,
    /// The number of acquires so far, which gives each one a new id.
    acquire_count: u64,
}

/// Makes [`LockState`] cloneable, by way of a snapshot.
#[derive(Default)]
struct CloneableState(LockState);

impl Clone for CloneableState {
    fn clone(&self) -> Self {
        Self(LockState::restore(self.0.snapshot()).expect("a state accepts its own snapshot"))
    }
}

impl Locks {
    /// Takes all locks together and returns their token, or takes none.
    pub(super) fn acquire(&mut self, who: CopyId, names: &[Name]) -> Option<u64> {
        let session_id = session(who);
        let ttl = TtlMs::new(TTL_MS_MAX).expect("the limit is in range");
        self.apply(Command::OpenSession { session_id, ttl, label: Label::default() });

        self.acquire_count += 1;
        let acquire = Command::Acquire {
            session_id,
            acquire_id: AcquireId::new(self.acquire_count),
            names: LockNames::new(names.iter().cloned()).expect("the names were checked with the request"),
            wait: WaitMs::ZERO,
            delivery: Delivery::new(0),
        };
        match self.apply(acquire) {
            Reply::Acquire(AcquireStatus::Granted { fencing_token, .. }) => Some(fencing_token.get()),
            _ => None,
        }
    }

    /// Releases a lock, and those that were granted with it. Does nothing if the copy does not hold it.
    pub(super) fn release(&mut self, who: CopyId, name: &Name) {
        if let Some(acquire_id) = self.acquisition(who, name) {
            self.apply(Command::Release { session_id: session(who), acquire_id });
        }
    }

    /// Releases all locks of a copy, as the expiry of its session would.
    pub(super) fn end_session(&mut self, who: CopyId) {
        self.apply(Command::CloseSession { session_id: session(who) });
    }

    pub(super) fn holds(&self, who: CopyId, name: &Name) -> bool {
        self.acquisition(who, name).is_some()
    }

    pub(super) fn held_by(&self, who: CopyId) -> Vec<Name> {
        let all_locks = self.state.0.locks("", usize::MAX);
        all_locks.into_iter().map(|lock| lock.name).filter(|name| self.holds(who, name)).collect()
    }

    /// Returns the id of the acquire through which the copy holds this lock, if it does.
    fn acquisition(&self, who: CopyId, name: &Name) -> Option<AcquireId> {
        let holder = self.state.0.lock(name.as_str())?.holder?;
        (holder.session_id == session(who)).then_some(holder.acquire_id)
    }

    fn apply(&mut self, command: Command) -> Reply {
        Arc::make_mut(&mut self.state).0.apply(ClusterTime::ZERO, command).reply
    }
}

/// Returns the fixed session id of a copy.
fn session(who: CopyId) -> SessionId {
    SessionId::new(Uuid::from_u128(who as u128))
}
