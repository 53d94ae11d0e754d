//! [`Consensus`]: the lock service's handle on openraft. It proposes entries and performs linearizable reads.
//!
//! It maps openraft's errors to [`Problem`]s that tell the caller what to do next. A failed proposal may
//! still be committed later (openraft issue 2095), so its outcome is reported as unknown unless the entry was
//! certainly not appended.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use lock_api::{Leader, Problem, Reason};
use lock_core::Reply;
use openraft::async_runtime::{Oneshot, WatchReceiver};
use openraft::errors::{ClientWriteError, ForwardToLeader, LinearizableReadError, RaftError};
use openraft::impls::OneshotResponder;
use openraft::raft::ClientWriteResult;
use openraft::{Raft, ReadPolicy};
use tokio_util::sync::CancellationToken;

use super::address_book::AddressBook;
use super::ids::{ClusterId, DiskId};
use super::storage::StateMachine;
use super::storage::log::LogStore;
use super::types::{Batch, Cfg, PeerNode, Position};
use crate::config::Member;
use crate::runtime::ServiceRt;
use crate::timing::Timing;

/// How long a read waits for a quorum to confirm this member's leadership.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
const STOPPED_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A leader without a response from a quorum for this long assumes that it is partitioned. So does a follower
/// without a message from a leader.
const CONTACT_TIMEOUT: Duration = Duration::from_millis(1_800);

/// A proposed entry whose outcome is not known yet.
pub struct Pending<R: ServiceRt>(<R::Oneshot as Oneshot>::Receiver<ClientWriteResult<Cfg<R>>>);

/// One member's Raft instance. Clones share it.
pub struct Consensus<R: ServiceRt> {
    pub(crate) id: u64,
    pub(super) raft: Raft<Cfg<R>, StateMachine<R>>,
    pub(super) log: LogStore<R>,
    /// Serializes membership changes (`membership/reconfiguration.rs`).
    pub(super) membership_lock: Arc<tokio::sync::Mutex<()>>,
    /// The newest membership without this member that a peer has reported (`membership/members.rs`).
    pub(super) reported_removal: Arc<Mutex<Option<Position>>>,
    /// The members in this process's configuration, which may differ from those in the log.
    pub(super) configured: Arc<BTreeMap<u64, PeerNode>>,
    pub(crate) timing: Timing,
    /// Whether this member starts elections (`leadership/timers.rs`).
    pub(super) is_campaigning: Arc<AtomicBool>,
    /// Whether this member leads, but cannot commit (`leadership/health.rs`).
    pub(super) is_stalled: Arc<AtomicBool>,
    /// Why this leader must not serve requests now, if another cluster may exist (`membership/bootstrap.rs`).
    pub(super) suspension: Arc<Mutex<Option<&'static str>>>,
    /// Whether this member has `--bootstrap` and lists only itself. On an empty disk it creates a cluster
    /// without asking anyone, so it must never belong to a larger one.
    pub(super) bootstraps_alone: bool,
    /// Whether this member's process has begun to shut down. Only logging uses this.
    pub(crate) is_stopping: Arc<AtomicBool>,
    /// The latest round-trip time to each reachable peer (`transport/prober.rs`).
    pub(super) round_trips: Arc<Mutex<BTreeMap<u64, Duration>>>,
    /// Stops the timers when cancelled.
    pub(super) stopping: CancellationToken,
    /// Supplies the members' current addresses, which may be newer than those in the log.
    pub(super) addresses: Arc<AddressBook>,
    /// Returns the time since the last message from a leader.
    pub(super) since_leader_contact: Arc<dyn Fn() -> Duration + Send + Sync>,
}

impl<R: ServiceRt> Clone for Consensus<R> {
    fn clone(&self) -> Self {
        Self {
            id: self.id,
            raft: self.raft.clone(),
            log: self.log.clone(),
            membership_lock: self.membership_lock.clone(),
            reported_removal: self.reported_removal.clone(),
            configured: self.configured.clone(),
            timing: self.timing,
            is_campaigning: self.is_campaigning.clone(),
            is_stalled: self.is_stalled.clone(),
            suspension: self.suspension.clone(),
            bootstraps_alone: self.bootstraps_alone,
            is_stopping: self.is_stopping.clone(),
            round_trips: self.round_trips.clone(),
            stopping: self.stopping.clone(),
            addresses: self.addresses.clone(),
            since_leader_contact: self.since_leader_contact.clone(),
        }
    }
}

impl<R: ServiceRt> Consensus<R> {
    /// Sets the source for the time since the last message from a leader. openraft does not track it, and
    /// keeps naming a leader that has gone.
    pub(crate) fn with_leader_contact(
        mut self,
        since_leader_contact: impl Fn() -> Duration + Send + Sync + 'static,
    ) -> Self {
        self.since_leader_contact = Arc::new(since_leader_contact);
        self
    }

    /// Sets the address book that supplies the members' addresses for clients.
    pub(crate) fn with_addresses(self, addresses: Arc<AddressBook>) -> Self {
        Self { addresses, ..self }
    }

    /// Sets whether this member was started with `--bootstrap`.
    pub(crate) fn with_bootstrap_flag(self, has_flag: bool) -> Self {
        Self { bootstraps_alone: has_flag && self.configured.len() == 1, ..self }
    }

    /// Whether this member may found (bootstrap) the cluster: it has the lowest configured id, and its log is
    /// empty.
    pub async fn may_found(&self) -> anyhow::Result<bool> {
        let has_lowest_id = self.configured.keys().next() == Some(&self.id);
        Ok(has_lowest_id && !self.raft.is_initialized().await?)
    }

    /// Bootstraps `cluster` with the configured members and their disk ids. The caller must have checked that
    /// no cluster exists yet.
    pub async fn found(&self, cluster: ClusterId, disks: &BTreeMap<u64, DiskId>) -> anyhow::Result<()> {
        let mut members = (*self.configured).clone();
        for (id, node) in &mut members {
            node.disk = disks.get(id).copied();
            node.cluster = Some(cluster);
        }

        tracing::info!(
            cluster.id = %cluster,
            members = ?members.keys().collect::<Vec<_>>(),
            "bootstrapping the cluster"
        );
        self.raft.initialize(members).await?;
        Ok(())
    }

    /// Returns openraft's handle, to which the transport passes incoming RPCs.
    pub fn raft(&self) -> &Raft<Cfg<R>, StateMachine<R>> {
        &self.raft
    }

    /// Returns the term in which this member believes that it leads. This check is local, so a deposed leader
    /// can still pass it.
    pub(crate) fn leader_term(&self) -> Result<u64, Problem> {
        if let Some(reason) = self.suspension() {
            return Err(Problem::new(Reason::NoLeader, reason));
        }
        match self.raft.as_leader() {
            Ok(leader) => Ok(leader.leader_id().term),
            Err(forward) => Err(self.not_leader(&forward)),
        }
    }

    /// Returns why this member, the only voter of its cluster, must not serve requests now.
    pub(crate) fn suspension(&self) -> Option<&'static str> {
        *self.suspension.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets or clears the suspension, and returns the previous one.
    pub(super) fn set_suspension(&self, reason: Option<&'static str>) -> Option<&'static str> {
        std::mem::replace(&mut self.suspension.lock().unwrap_or_else(PoisonError::into_inner), reason)
    }

    /// Whether this member leads, but is suspended, or no quorum has acknowledged its heartbeats or entries
    /// in time.
    pub(crate) fn cannot_commit(&self) -> bool {
        let quorum_acked_at = self.raft.as_leader().ok().and_then(|leader| leader.last_quorum_acked());
        // The timers do not count a pause of the process, so `is_stalled` misses a leader that has just
        // resumed. The age of the last acknowledgement reveals that case.
        let is_ack_overdue =
            quorum_acked_at.is_some_and(|at| R::since(at) > self.timing.scale(CONTACT_TIMEOUT));
        self.is_stalled.load(Ordering::Relaxed)
            || (is_ack_overdue && self.has_other_voters())
            || self.suspension().is_some()
    }

    /// Whether other voters exist. If not, openraft never updates the time of the last quorum
    /// acknowledgement.
    pub(super) fn has_other_voters(&self) -> bool {
        self.raft.metrics().borrow_watched().membership_config.voter_ids().any(|id| id != self.id)
    }

    /// Whether no leader has sent anything within the contact timeout. Meaningless on the leader itself.
    pub(super) fn is_leader_silent(&self) -> bool {
        (self.since_leader_contact)() > self.timing.scale(CONTACT_TIMEOUT)
    }

    /// Proposes an entry. Entries are appended in the order of submission, and only in `term`, because a
    /// batch's timestamp comes from that term's clock.
    pub(crate) async fn submit(&self, term: u64, batch: Batch) -> Result<Pending<R>, Problem> {
        let (responder, outcome) = OneshotResponder::new_pair();
        match self.raft.write(batch).with_leader(term).responder(responder).await {
            Ok(()) => Ok(Pending(outcome)),
            Err(_stopped) => Err(Reason::ShuttingDown.into()),
        }
    }

    /// Waits until a submitted entry is applied.
    pub(crate) async fn outcome(&self, Pending(outcome): Pending<R>) -> Result<Vec<Reply>, Problem> {
        match outcome.await {
            Ok(Ok(response)) => {
                tracing::Span::current().record("raft.log_index", response.log_id.index);
                Ok(response.data)
            }
            // The entry was not appended.
            Ok(Err(ClientWriteError::ForwardToLeader(forward))) => Err(self.not_leader(&forward)),
            // Another member may have the entry, and commit it later.
            Ok(Err(ClientWriteError::LogEntryDiscarded(_))) | Err(_) => Err(Reason::OutcomeUnknown.into()),
            Ok(Err(error)) => {
                tracing::error!(%error, "openraft rejected an entry unexpectedly");
                Err(Reason::OutcomeUnknown.into())
            }
        }
    }

    /// Performs Raft's ReadIndex: confirms this member's leadership with a quorum, then waits until it has
    /// applied every entry that was committed before the call. A lease read would be faster, but can be stale
    /// after a pause of the process.
    pub(crate) async fn read_index(&self) -> Result<(), Problem> {
        // ReadIndex sends heartbeats, which would prevent the followers from replacing a stalled leader.
        if self.cannot_commit() {
            return Err(self
                .suspension()
                .map_or(Reason::NoLeader.into(), |why| Problem::new(Reason::NoLeader, why)));
        }

        let timeout = self.timing.scale(READ_TIMEOUT);
        let confirmation = self.raft.ensure_linearizable(ReadPolicy::ReadIndex);
        match R::timeout(timeout, confirmation).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)))) => {
                Err(self.not_leader(&forward))
            }
            Ok(Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)))) | Err(_) => {
                Err(Reason::NoLeader.into())
            }
            Ok(Err(RaftError::Fatal(_))) => Err(Reason::ShuttingDown.into()),
        }
    }

    /// Waits until openraft has stopped on a fatal error, and returns the reason: a disk failure, or a panic
    /// in the state machine.
    pub async fn stopped(&self) -> String {
        let mut metrics = self.raft.metrics();
        loop {
            if let Err(reason) = &metrics.borrow_watched().running_state {
                return reason.to_string();
            }
            // Poll, because the metrics change several times per entry. Waking this task for each change
            // would cost more than the rest of an unbatched commit.
            R::sleep(STOPPED_POLL_INTERVAL).await;
            if metrics.changed().await.is_err() {
                return "openraft has stopped".to_owned();
            }
        }
    }

    /// How many times the log has called fdatasync; 0 after a shutdown.
    pub(crate) fn log_syncs(&self) -> u64 {
        self.log.syncs()
    }

    /// Stops openraft, and closes the log.
    pub async fn shutdown(&self) {
        // Stop the timers first, because openraft logs an error for each call after its shutdown.
        self.stopping.cancel();
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "openraft did not stop cleanly");
        }
        self.log.close();
    }

    /// Returns the error for a request that needs the leader. It redirects the client if a live leader is
    /// known.
    pub(super) fn not_leader(&self, forward: &ForwardToLeader<Cfg<R>>) -> Problem {
        match forward.leader_id {
            Some(id) if id != self.id && !self.is_leader_silent() => {
                let node = self.addresses.to_show(id, &self.logged_members());
                let node = node.or_else(|| forward.leader_node.clone());
                let client_url = node.map_or_default(|node| node.client_url);
                Problem::not_leader(Leader { id, client_url })
            }
            // No leader is usable. If openraft names this member, it has lost contact with its quorum or is
            // transferring leadership.
            _ => Reason::NoLeader.into(),
        }
    }
}

/// Converts configured members to the records that the log stores.
pub(crate) fn nodes(members: &[Member]) -> BTreeMap<u64, PeerNode> {
    let to_node = |member: &Member| PeerNode {
        peer_addr: member.peer_addr.clone(),
        client_url: member.client_url(),
        disk: None,
        cluster: None,
    };
    members.iter().map(|member| (member.id, to_node(member))).collect()
}
