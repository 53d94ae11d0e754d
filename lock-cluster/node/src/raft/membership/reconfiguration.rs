//! Online reconfiguration: adds and removes members while the cluster runs.
//!
//! Adding or removing one voter takes one log entry. A larger change takes two (joint consensus): after the
//! first, both the old and the new majority must agree, and the second leaves only the new one. openraft
//! implements that. This module adds four rules:
//!
//! * **One change at a time.** Each change is computed under a mutex, and passed to openraft as a delta. So
//!   two administrators who each add a member do not undo each other's work.
//! * **A removal must leave a live quorum.** A voter is removed only after a majority of the others has
//!   responded since the request. `learner_promotion.rs` guards additions.
//! * **A pending change names the unresponsive members,** because a voter can still fail right after that
//!   check.
//! * **An interrupted change is completed.** If a leader dies between the two entries, the next one appends
//!   the second ([`Consensus::finish_joint_consensus`]).

use std::collections::BTreeSet;
use std::time::Duration;

use lock_api::{Problem, Reason};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, RaftMetrics};

use crate::config::Member;
use crate::raft::consensus::Consensus;
use crate::raft::types::{Cfg, PeerNode, Position};
use crate::runtime::ServiceRt;

const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a removal or a promotion checks the other members' progress.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a completed change may take to appear in openraft's metrics.
const METRICS_TIMEOUT: Duration = Duration::from_secs(1);
/// A member that has not responded to the leader for this long counts as down.
const LIVENESS_TIMEOUT: Duration = Duration::from_millis(1_200);
/// How long a removal waits for the remaining voters to respond. They get ten heartbeats a second.
const REMAINING_VOTERS_TIMEOUT: Duration = Duration::from_secs(3);
/// openraft's `retain` argument. A removed voter leaves the cluster, instead of becoming a learner.
const RETAIN_AS_LEARNERS: bool = false;

pub(super) type Change = ChangeMembers<u64, PeerNode>;

impl<R: ServiceRt> Consensus<R> {
    /// Adds a member that receives the log without voting. An existing member keeps its role.
    pub(crate) async fn add_learner(&self, member: &Member) -> Result<(), Problem> {
        // Do this first: until its new addresses are in the log, a moved cluster dials only the members in
        // `--member`.
        self.record_addresses().await;

        let peer_addr = member.peer_addr.clone();
        let client_url = member.client_url();
        // The leader records the disk id later, after a handshake with the new member.
        let node = PeerNode { peer_addr, client_url, disk: None, cluster: self.cluster() };
        // The request may be retried after the member has announced another client address.
        let is_retry = |existing: &PeerNode| {
            existing.peer_addr == member.peer_addr
                && (existing.client_url == member.client_url()
                    || self.addresses.has_announced(member.id, &existing.client_url))
        };

        self.change(|view| match view.metrics.membership_config.membership().get_node(&member.id) {
            None if self.bootstraps_alone => Err(membership_refused(self.lone_bootstrap_error())),
            None => Ok(Some(Change::AddNodes([(member.id, node)].into()))),
            Some(existing) if is_retry(existing) => Ok(None),
            Some(existing) => Err(membership_refused(format!(
                "member {} already exists, at {} and {}",
                member.id, existing.peer_addr, existing.client_url
            ))),
        })
        .await
    }

    /// Removes a member, possibly this one. Does nothing if `id` is not a member.
    pub(crate) async fn remove(&self, id: u64) -> Result<(), Problem> {
        self.wait_for_remaining_voters(id).await?;
        self.change(|view| {
            if !view.is_member(id) {
                return Ok(None);
            }
            let mut remaining = view.voters();
            let is_voter = remaining.remove(&id);
            if !is_voter {
                return Ok(Some(Change::RemoveNodes([id].into())));
            }
            if remaining.is_empty() {
                return Err(Reason::LastMember.into());
            }
            view.check_live_quorum(&remaining, view.liveness_timeout)?;
            Ok(Some(Change::RemoveVoters([id].into())))
        })
        .await
    }

    /// Makes exactly these members the voters. Each must be a member already; a voter that is left out is
    /// removed.
    pub(crate) async fn change_members(&self, voters: BTreeSet<u64>) -> Result<(), Problem> {
        self.change(|_| Ok(Some(Change::ReplaceAllVoters(voters)))).await
    }

    /// Completes a joint consensus change whose leader died between the two entries.
    pub(crate) async fn finish_joint_consensus(&self) {
        let Ok(_guard) = self.membership_lock.try_lock() else {
            return;
        };
        if self.leader_term().is_err() || !self.view().is_joint_committed() {
            return;
        }

        tracing::info!("completing a membership change that an earlier leader began");
        // Given an empty change, openraft writes only the missing second entry.
        let second_entry =
            self.raft.change_membership(Change::AddVoterIds(BTreeSet::new()), RETAIN_AS_LEARNERS);
        match R::timeout(CHANGE_TIMEOUT, second_entry).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => tracing::warn!(%error, "the membership change is not complete yet"),
            Err(_) => tracing::warn!("the membership change is not complete yet"),
        }
    }

    /// Calls `decide` under the membership lock, and commits the change that it returns, if any.
    pub(super) async fn change(
        &self,
        decide: impl FnOnce(&MembershipView<R>) -> Result<Option<Change>, Problem> + Send,
    ) -> Result<(), Problem> {
        let attempt = async {
            let _guard = self.membership_lock.lock().await;
            self.leader_term()?;
            let view = self.view();
            if !view.is_member(self.id) {
                // openraft cannot change members while the leader itself is being removed.
                return Err(Reason::NoLeader.into());
            }

            let Some(change) = decide(&view)? else {
                // The log already has the wanted members. But a new leader can undo an entry
                // that is not committed.
                return if view.is_committed() { Ok(()) } else { Err(view.pending_error()) };
            };
            self.commit_change(change).await
        };

        match R::timeout(CHANGE_TIMEOUT, attempt).await {
            Ok(result) => result,
            Err(_) if self.leader_term().is_ok() => Err(self.view().pending_error()),
            Err(_) => Err(Reason::OutcomeUnknown.into()),
        }
    }

    /// Proposes a change, and waits until it is committed. The caller holds the membership lock.
    async fn commit_change(&self, change: Change) -> Result<(), Problem> {
        match self.raft.change_membership(change, RETAIN_AS_LEARNERS).await {
            Ok(response) => {
                self.wait_for_metrics(response.log_id).await;
                Ok(())
            }
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
                Err(self.not_leader(&forward))
            }
            Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))) => {
                Err(Reason::OutcomeUnknown.into())
            }
            // An earlier change is still in progress, although its caller has stopped waiting.
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::InProgress(_),
            ))) => Err(self.view().pending_error()),
            // Nothing was written, and the change is not at fault. So the client must retry.
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::UncommittedLeaderLog(_),
            ))) => Err(Problem::new(Reason::NoLeader, "the new leader has not committed an entry yet")),
            Err(RaftError::APIError(error)) => Err(membership_refused(error.to_string())),
            Err(RaftError::Fatal(_)) => Err(Reason::ShuttingDown.into()),
        }
    }

    /// Waits until openraft's metrics show the change at `position`, because the caller and the next change
    /// read them.
    async fn wait_for_metrics(&self, position: Position) {
        let shows_change = |metrics: &RaftMetrics<Cfg<R>>| {
            *metrics.membership_config.log_id() >= Some(position)
                && *metrics.committed_membership_config.log_id() >= Some(position)
        };
        // An error means that the member is stopping or slow. The change is committed anyway.
        let _ = self.raft.wait(Some(METRICS_TIMEOUT)).metrics(shows_change, "a membership change").await;
    }

    /// Waits until a majority of the voters other than `id` has responded since this call began.
    async fn wait_for_remaining_voters(&self, id: u64) -> Result<(), Problem> {
        let started_at = R::now();
        loop {
            self.leader_term()?;
            let view = self.view();
            let mut remaining = view.voters();
            let is_voter = remaining.remove(&id);
            if !is_voter || remaining.is_empty() {
                // Removing a learner cannot cost the quorum, and `remove` rejects the last voter.
                return Ok(());
            }

            match view.check_live_quorum(&remaining, R::since(started_at)) {
                Err(_) if R::since(started_at) <= self.timing.scale(REMAINING_VOTERS_TIMEOUT) => {
                    R::sleep(POLL_INTERVAL).await
                }
                // A stalled leader pauses its heartbeats, so it cannot tell which members are running.
                Err(_) if self.cannot_commit() => {
                    let detail = "a membership change needs a quorum, but too few voters responded in time";
                    return Err(membership_refused(format!("{detail}. Start the voters that are down")));
                }
                Err(problem) => return Err(problem),
                Ok(()) => return Ok(()),
            }
        }
    }

    pub(super) fn view(&self) -> MembershipView<R> {
        MembershipView {
            id: self.id,
            liveness_timeout: self.timing.scale(LIVENESS_TIMEOUT),
            metrics: self.raft.metrics().borrow_watched().clone(),
        }
    }
}

/// The membership as of openraft's latest metrics.
pub(super) struct MembershipView<R: ServiceRt> {
    /// This member's id.
    id: u64,
    liveness_timeout: Duration,
    pub(super) metrics: RaftMetrics<Cfg<R>>,
}

impl<R: ServiceRt> MembershipView<R> {
    pub(super) fn is_member(&self, id: u64) -> bool {
        self.metrics.membership_config.membership().get_node(&id).is_some()
    }

    /// Returns the voters. During joint consensus, this is the new set.
    pub(super) fn voters(&self) -> BTreeSet<u64> {
        let membership = self.metrics.membership_config.membership();
        membership.get_joint_config().last().cloned().unwrap_or_default()
    }

    /// Whether the newest membership entry is committed.
    fn is_committed(&self) -> bool {
        self.metrics.membership_config.log_id() == self.metrics.committed_membership_config.log_id()
    }

    /// Whether the newest membership is a joint configuration, and is committed.
    fn is_joint_committed(&self) -> bool {
        self.metrics.membership_config.membership().get_joint_config().len() > 1 && self.is_committed()
    }

    /// Whether a member has responded to the leader in the last `within`.
    pub(super) fn is_responsive(&self, id: u64, within: Duration) -> bool {
        let acked_at = self.metrics.heartbeat.as_ref().and_then(|acks| acks.get(&id)?.as_ref());
        id == self.id || acked_at.is_some_and(|acked_at| R::since(**acked_at) < within)
    }

    /// Fails unless a majority of `voters` has responded in the last `within`.
    fn check_live_quorum(&self, voters: &BTreeSet<u64>, within: Duration) -> Result<(), Problem> {
        let responsive = voters.iter().filter(|id| self.is_responsive(**id, within)).count();
        if responsive > voters.len() / 2 {
            return Ok(());
        }
        Err(membership_refused(format!(
            "only {responsive} of the remaining voters {voters:?} responded, so the cluster would lose \
             its quorum"
        )))
    }

    /// Returns the error for an unfinished change, naming any unresponsive voters.
    fn pending_error(&self) -> Problem {
        let summary = "the membership change is waiting for a quorum";
        let voters: BTreeSet<u64> = self.metrics.membership_config.membership().voter_ids().collect();
        let unresponsive: Vec<u64> =
            voters.into_iter().filter(|id| !self.is_responsive(*id, self.liveness_timeout)).collect();
        let detail = match unresponsive.as_slice() {
            [] => format!("{summary}. The leader completes it as soon as it can"),
            unresponsive => format!("{summary}. Members {unresponsive:?} are not responding: restart them"),
        };
        Problem::new(Reason::MembershipPending, detail)
    }
}

pub(super) fn membership_refused(detail: String) -> Problem {
    Problem::new(Reason::MembershipRefused, detail)
}
