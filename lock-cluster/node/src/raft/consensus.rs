//! The handle on the consensus library that the rest of the crate uses: propose entries, read, report.
//!
//! It turns the library's errors into [`Problem`]s that say what a caller can do. An entry whose fate is not
//! known may still be committed (openraft issue 2095), so its outcome is reported as unknown unless the entry
//! was certainly not appended.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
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

/// How long a read waits for a majority to confirm that this member still leads.
const READ_DEADLINE: Duration = Duration::from_secs(2);
/// How often [`Consensus::stopped`] checks.
const STOPPED_CHECK: Duration = Duration::from_millis(200);
/// After so long without an answer from a majority, a leader should assume that it is cut off; and so should
/// a follower that has heard from no leader.
const CONTACT_TIMEOUT: Duration = Duration::from_millis(1_800);

/// A proposed entry whose outcome is to come.
pub struct Pending<R: ServiceRt>(<R::Oneshot as Oneshot>::Receiver<ClientWriteResult<Cfg<R>>>);

/// One member's part in the consensus. Clones share it.
pub struct Consensus<R: ServiceRt> {
    pub(super) id: u64,
    pub(super) raft: Raft<Cfg<R>, StateMachine<R>>,
    pub(super) log: LogStore<R>,
    /// Held during a change of members, see `membership.rs`.
    pub(super) changing: Arc<tokio::sync::Mutex<()>>,
    /// The newest membership without this process that another member has reported, see `members.rs`.
    pub(super) removed: Arc<Mutex<Option<Position>>>,
    /// The configured members.
    pub(super) configured: Arc<BTreeMap<u64, PeerNode>>,
    pub(crate) timing: Timing,
    /// Whether this member begins elections, see `timers.rs`.
    pub(super) is_campaigning: Arc<AtomicBool>,
    /// Whether this member leads, but cannot grant locks, see `health.rs`.
    pub(super) is_stalled: Arc<AtomicBool>,
    /// The last round trip to each member that answers, see `peer/standby.rs`.
    pub(super) round_trips: Arc<Mutex<BTreeMap<u64, Duration>>>,
    /// Ends the timers.
    pub(super) stopping: CancellationToken,
    pub(super) addresses: Arc<AddressBook>,
    /// For how long no leader has sent anything.
    pub(super) silence: Arc<dyn Fn() -> Duration + Send + Sync>,
}

impl<R: ServiceRt> Clone for Consensus<R> {
    fn clone(&self) -> Self {
        Self {
            id: self.id,
            raft: self.raft.clone(),
            log: self.log.clone(),
            changing: self.changing.clone(),
            removed: self.removed.clone(),
            configured: self.configured.clone(),
            timing: self.timing,
            is_campaigning: self.is_campaigning.clone(),
            is_stalled: self.is_stalled.clone(),
            round_trips: self.round_trips.clone(),
            stopping: self.stopping.clone(),
            addresses: self.addresses.clone(),
            silence: self.silence.clone(),
        }
    }
}

impl<R: ServiceRt> Consensus<R> {
    /// Sets how to find out for how long no leader has sent anything. The library does not know: it names the
    /// last leader for ever.
    pub(crate) fn with_silence(mut self, silence: impl Fn() -> Duration + Send + Sync + 'static) -> Self {
        self.silence = Arc::new(silence);
        self
    }

    /// Sets which addresses of the members clients get.
    pub(crate) fn with_addresses(self, addresses: Arc<AddressBook>) -> Self {
        Self { addresses, ..self }
    }

    /// Whether this is the member that founds the cluster (the lowest id), and its log is empty.
    pub async fn may_found(&self) -> anyhow::Result<bool> {
        let has_lowest_id = self.configured.keys().next() == Some(&self.id);
        Ok(has_lowest_id && !self.raft.is_initialized().await?)
    }

    /// Founds `cluster` with the configured members and their disks. The caller has made sure that there is
    /// no other one.
    pub async fn found(&self, cluster: ClusterId, disks: &BTreeMap<u64, DiskId>) -> anyhow::Result<()> {
        let mut members = (*self.configured).clone();
        for (id, node) in &mut members {
            node.disk = disks.get(id).copied();
            node.cluster = Some(cluster);
        }
        tracing::info!(
            cluster.id = %cluster,
            members = ?members.keys().collect::<Vec<_>>(),
            "founding the cluster"
        );
        self.raft.initialize(members).await?;
        Ok(())
    }

    /// The library's own handle, for what other members send.
    pub fn raft(&self) -> &Raft<Cfg<R>, StateMachine<R>> {
        &self.raft
    }

    /// The term in which this member leads, as far as it knows.
    pub(crate) fn leader_term(&self) -> Result<u64, Problem> {
        match self.raft.as_leader() {
            Ok(leader) => Ok(leader.leader_id().term),
            Err(forward) => Err(self.not_leader(&forward)),
        }
    }

    /// Whether this member leads, but no majority has answered it or accepted its entries for long.
    pub(crate) fn has_lost_quorum(&self) -> bool {
        let answered = self.raft.as_leader().ok().and_then(|leader| leader.last_quorum_acked());
        // This also holds directly after a pause of the process, which the timers do not count.
        let is_unanswered = answered.is_some_and(|at| R::since(at) > self.timing.scale(CONTACT_TIMEOUT));
        self.is_stalled.load(Ordering::Relaxed) || (is_unanswered && self.has_other_voters())
    }

    /// A lone voter needs no answers, and the library never renews the time of the last one for it.
    pub(super) fn has_other_voters(&self) -> bool {
        self.raft.metrics().borrow_watched().membership_config.voter_ids().any(|id| id != self.id)
    }

    /// Whether no leader has sent anything for long. Without meaning on the leader itself.
    pub(super) fn is_leader_silent(&self) -> bool {
        (self.silence)() > self.timing.scale(CONTACT_TIMEOUT)
    }

    /// Gives an entry to the library. It is appended in this order and in `term`, whose clock it carries, or
    /// not at all.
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
            Ok(Ok(written)) => {
                tracing::Span::current().record("raft.log_index", written.log_id.index);
                Ok(written.data)
            }
            // It was not appended.
            Ok(Err(ClientWriteError::ForwardToLeader(forward))) => Err(self.not_leader(&forward)),
            Ok(Err(ClientWriteError::LogEntryDiscarded(_))) | Err(_) => Err(Reason::OutcomeUnknown.into()),
            Ok(Err(error)) => {
                tracing::error!(%error, "the consensus library refused an entry for an unexpected reason");
                Err(Reason::OutcomeUnknown.into())
            }
        }
    }

    /// Waits until this member has applied everything that was committed before the call, and a majority has
    /// confirmed that it still leads. A lease would be faster, and wrong on a member that was stopped for a
    /// while.
    pub(crate) async fn read_index(&self) -> Result<(), Problem> {
        // A read sends heartbeats, which would keep the followers from replacing this leader.
        if self.has_lost_quorum() {
            return Err(Reason::NoLeader.into());
        }
        let deadline = self.timing.scale(READ_DEADLINE);
        match R::timeout(deadline, self.raft.ensure_linearizable(ReadPolicy::ReadIndex)).await {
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

    /// Waits until the library has stopped by itself, and returns the reason: its disk failed, or the state
    /// panicked.
    pub async fn stopped(&self) -> String {
        let mut metrics = self.raft.metrics();
        loop {
            if let Err(reason) = &metrics.borrow_watched().running_state {
                return reason.to_string();
            }
            // The metrics change several times with every entry. Waking this task each time would cost more
            // than the rest of a lone commit.
            R::sleep(STOPPED_CHECK).await;
            if metrics.changed().await.is_err() {
                return "the consensus library has ended".to_owned();
            }
        }
    }

    /// How often the log has called fdatasync; 0 after a shutdown.
    pub(crate) fn log_syncs(&self) -> u64 {
        self.log.syncs()
    }

    /// Stops taking part, and closes the log.
    pub async fn shutdown(&self) {
        // First, because the library logs an error for each call after its end.
        self.stopping.cancel();
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "the consensus library did not stop cleanly");
        }
        self.log.close();
    }

    pub(super) fn not_leader(&self, forward: &ForwardToLeader<Cfg<R>>) -> Problem {
        match forward.leader_id {
            Some(id) if id != self.id && !self.is_leader_silent() => {
                let node = self.addresses.to_show(id, &self.logged_members());
                let node = node.or_else(|| forward.leader_node.clone());
                let client_url = node.map(|node| node.client_url).unwrap_or_default();
                Problem::not_leader(Leader { id, client_url })
            }
            // If it is this member, it has lost its lease or is handing over: there is no leader until that
            // is done.
            _ => Reason::NoLeader.into(),
        }
    }
}

/// The members as the log records them.
pub(crate) fn nodes(members: &[Member]) -> BTreeMap<u64, PeerNode> {
    let node = |member: &Member| PeerNode {
        peer_addr: member.peer_addr.clone(),
        client_url: member.client_url(),
        disk: None,
        cluster: None,
    };
    members.iter().map(|member| (member.id, node(member))).collect()
}
