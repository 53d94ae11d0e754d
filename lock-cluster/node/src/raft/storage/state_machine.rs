//! Implements openraft's state machine: applies committed entries to the replica, and builds snapshots of it.
//!
//! The state is in memory only. After a restart, openraft installs the stored snapshot and replays the log
//! after it, which reproduces the state.

use std::any::Any;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use lock_api::ActionKind;
use lock_core::{LockState, Reply};
use openraft::OptionalSend;
use openraft::impls::EntryPayload;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};

use super::snapshot::SnapshotStore;
use crate::raft::types::{Cfg, LogEntry, Membership, Meta, Position, Snapshot};
use crate::replica::{BatchContent, ClusterClock, Replica};
use crate::runtime::ServiceRt;

/// How long `apply` runs before it yields to other tasks. A member that catches up applies thousands of
/// entries, and has to respond to heartbeats meanwhile.
const APPLY_TIME_MAX: Duration = Duration::from_millis(10);

/// Connects one member's replica, its copy of the sessions and locks, to openraft.
pub struct StateMachine<R: ServiceRt> {
    replica: Arc<Replica>,
    clock: Arc<ClusterClock<R>>,
    snapshots: Arc<dyn SnapshotStore>,
    last_applied: Option<Position>,
    membership: Membership,
}

impl<R: ServiceRt> StateMachine<R> {
    /// Creates an empty state machine. openraft installs the snapshot in `snapshots` when it starts.
    pub fn new(
        replica: Arc<Replica>,
        clock: Arc<ClusterClock<R>>,
        snapshots: Arc<dyn SnapshotStore>,
    ) -> Self {
        Self { replica, clock, snapshots, last_applied: None, membership: Membership::default() }
    }

    /// Applies one entry, and returns the replies to its commands.
    fn apply_entry(&mut self, entry: LogEntry) -> io::Result<Vec<Reply>> {
        let Position { leader_id, index } = entry.log_id;
        let is_new_term = self.last_applied.is_none_or(|last| last.leader_id.term < leader_id.term);
        if is_new_term {
            self.replica.end_waits_before(leader_id.term);
        }

        let replies = match entry.payload {
            EntryPayload::Normal(batch) => self.apply_batch(index, leader_id.term, batch.decode()?)?,
            EntryPayload::Membership(membership) => {
                self.membership = Membership::new(Some(entry.log_id), membership);
                self.replica.record_raft_entry(index, leader_id.term, ActionKind::Members);
                Vec::new()
            }
            EntryPayload::Blank => {
                self.replica.record_raft_entry(index, leader_id.term, ActionKind::NewLeader);
                Vec::new()
            }
        };

        self.last_applied = Some(entry.log_id);
        // The first entry of a term, of any kind, starts the clock of its leader.
        self.clock.on_entry_applied(leader_id.term, || self.replica.look(LockState::now));
        Ok(replies)
    }

    /// Applies a batch, and converts a panic (a violated invariant) into an error, which stops the member.
    /// The panic would end only one of openraft's tasks, and leave a member that looks alive but applies
    /// nothing.
    fn apply_batch(&self, index: u64, term: u64, content: BatchContent) -> io::Result<Vec<Reply>> {
        let apply = AssertUnwindSafe(|| self.replica.apply(index, term, content));
        catch_unwind(apply).map_err(|panic| {
            let message = panic_message(panic.as_ref());
            io::Error::other(format!("applying log entry {index} broke the state: {message}"))
        })
    }
}

impl<R: ServiceRt> RaftStateMachine<Cfg<R>> for StateMachine<R> {
    type SnapshotData = Bytes;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<Position>, Membership)> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Cfg<R>>>> + Unpin + OptionalSend,
    {
        let mut yielded_at = R::now();
        while let Some((entry, responder)) = entries.try_next().await? {
            let replies = self.apply_entry(entry)?;
            if let Some(responder) = responder {
                responder.send(replies);
            }
            if R::since(yielded_at) > APPLY_TIME_MAX {
                R::let_others_run().await;
                yielded_at = R::now();
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        // Only the copy delays the next entries. It is encoded and written later.
        SnapshotBuilder {
            meta: Meta { last_log_id: self.last_applied, last_membership: self.membership.clone() },
            state: Some(self.replica.look(LockState::snapshot)),
            snapshots: self.snapshots.clone(),
        }
    }

    async fn install_snapshot(&mut self, meta: &Meta, state: Bytes) -> io::Result<()> {
        let encoded = state.clone();
        let restored = R::compute(move || restore(&encoded)).await??;

        // Persist the snapshot first, because openraft then purges the log that it covers.
        self.snapshots.save(Snapshot { meta: meta.clone(), snapshot: state }).await?;
        let old_state = self.replica.replace(restored, meta.last_log_id.map(|last| last.index));
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();

        // Like decoding, freeing a large state is slow enough to delay heartbeats.
        R::compute(move || drop(old_state)).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        self.snapshots.load().await
    }
}

/// Returns the text in a panic's payload, which is a `String` or a `&str` unless the panic has no text.
fn panic_message(payload: &(dyn Any + Send)) -> &str {
    if let Some(message) = payload.downcast_ref::<String>() {
        return message;
    }
    payload.downcast_ref::<&str>().copied().unwrap_or("a panic")
}

/// Decodes and checks the state in a snapshot.
fn restore(encoded: &[u8]) -> io::Result<LockState> {
    let invalid = |message| io::Error::new(io::ErrorKind::InvalidData, message);
    let state = postcard::from_bytes(encoded)
        .map_err(|error| invalid(format!("the state in the snapshot is unreadable: {error:?}")))?;
    LockState::restore(state).map_err(|error| invalid(error.to_string()))
}

/// Encodes and stores a copy of the state.
pub struct SnapshotBuilder {
    meta: Meta,
    /// `None` once the snapshot has been built.
    state: Option<lock_core::Snapshot>,
    snapshots: Arc<dyn SnapshotStore>,
}

impl<R: ServiceRt> RaftSnapshotBuilder<Cfg<R>> for SnapshotBuilder {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let state = self.state.take().ok_or_else(|| io::Error::other("a snapshot builder builds once"))?;
        let encode = move || postcard::to_vec(&state).expect("plain values always encode into memory");
        let encoded = R::compute(encode).await?;

        let snapshot = Snapshot { meta: self.meta.clone(), snapshot: encoded.into() };
        self.snapshots.save(snapshot.clone()).await?;
        Ok(snapshot)
    }
}
