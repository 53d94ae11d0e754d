//! This member's view of the cluster, built from openraft's latest metrics. It is local, and may be stale.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;
use std::time::Duration;

use lock_api::{ClusterStatus, MemberStatus, Replication, Role};
use openraft::async_runtime::WatchReceiver;
use openraft::{RaftMetrics, ServerState};

use super::address_book::members_of;
use super::consensus::Consensus;
use super::membership::cluster_of;
use super::types::{Cfg, PeerNode};
use crate::replica::Replica;
use crate::runtime::ServiceRt;

impl<R: ServiceRt> Consensus<R> {
    /// This member's view of the cluster, with its replica's session and lock counts.
    pub(crate) fn status(&self, replica: &Replica, commands_queued: usize) -> ClusterStatus {
        // Copied, because the reference holds a lock that openraft needs.
        let metrics: RaftMetrics<Cfg<R>> = self.raft.metrics().borrow_watched().clone();
        let (now, counts) = replica.look(|state| (state.now(), state.counts()));
        ClusterStatus {
            id: self.id,
            cluster_id: cluster_of(&metrics).map(|cluster| cluster.0),
            role: self.role(&metrics),
            term: metrics.current_term,
            leader: self.live_leader(&metrics),
            last_log_index: metrics.last_log_index,
            committed_index: metrics.local_committed.map(|position| position.index),
            applied_index: metrics.last_applied.map(|position| position.index),
            snapshot_index: metrics.snapshot.map(|position| position.index),
            members: self.members(&metrics),
            changing_members: is_changing_voters(&metrics),
            replication: self.replication(&metrics),
            sessions: counts.sessions,
            locks: counts.locks,
            holders: counts.holders,
            waiters: counts.waiters,
            cluster_time_ms: now.as_ms(),
            requests_waiting: replica.waiter_count(),
            commands_queued,
        }
    }

    /// The latest round-trip time to each reachable peer.
    pub(crate) fn round_trips(&self) -> BTreeMap<u64, Duration> {
        self.round_trips.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The longest round-trip time to a reachable peer, capped at `--max-round-trip`.
    pub(super) fn longest_round_trip(&self) -> Option<Duration> {
        let longest = self.round_trips().into_values().max()?;
        Some(longest.min(self.timing.max_round_trip()))
    }

    /// Records the round-trip time to a member, or `None` if it did not respond.
    #[doc(hidden)] // Public only for the simulation.
    pub fn set_round_trip(&self, member: u64, round_trip: Option<Duration>) {
        let mut round_trips = self.round_trips.lock().unwrap_or_else(PoisonError::into_inner);
        match round_trip {
            Some(round_trip) => round_trips.insert(member, round_trip),
            None => round_trips.remove(&member),
        };
    }

    /// Returns the leader, if it is working. openraft keeps naming the last leader, even if it is silent, has
    /// transferred leadership, or has lost its quorum.
    fn live_leader(&self, metrics: &RaftMetrics<Cfg<R>>) -> Option<u64> {
        let leader = metrics.current_leader?;
        let is_live = if leader == self.id {
            metrics.state == ServerState::Leader && !self.cannot_commit()
        } else {
            metrics.state != ServerState::Shutdown && !self.is_leader_silent()
        };
        is_live.then_some(leader)
    }

    fn role(&self, metrics: &RaftMetrics<Cfg<R>>) -> Role {
        match metrics.state {
            ServerState::Leader => Role::Leader,
            ServerState::Shutdown => Role::Stopped,
            _ if self.is_removed(metrics) => Role::Removed,
            ServerState::Learner => Role::Learner,
            ServerState::Follower => Role::Follower,
            ServerState::Candidate => Role::Candidate,
        }
    }

    /// The members in the log, with their current addresses.
    fn members(&self, metrics: &RaftMetrics<Cfg<R>>) -> Vec<MemberStatus> {
        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let log = members_of(metrics);
        let member_status = |(id, logged): (&u64, &PeerNode)| {
            let node = self.addresses.to_show(*id, &log).unwrap_or_else(|| logged.clone());
            MemberStatus {
                id: *id,
                peer_addr: node.peer_addr,
                client_url: node.client_url,
                voter: voters.contains(id),
                disk_recorded: logged.disk.is_some(),
            }
        };
        membership.nodes().map(member_status).collect()
    }

    /// The other members' replication progress, which only a leader knows.
    fn replication(&self, metrics: &RaftMetrics<Cfg<R>>) -> Vec<Replication> {
        let Some(matched_by_member) = &metrics.replication else {
            return Vec::new();
        };
        let log_len = |last_index: Option<u64>| last_index.map_or(0, |index| index + 1);
        let silent_ms = |id: &u64| {
            let acked_at = metrics.heartbeat.as_ref()?.get(id)?.as_ref()?;
            u64::try_from(R::since(**acked_at).as_millis()).ok()
        };

        let mut followers = Vec::new();
        for (id, matched) in matched_by_member {
            if *id == self.id {
                continue;
            }
            let matched_index = matched.as_ref().map(|position| position.index);
            let lag = log_len(metrics.last_log_index).saturating_sub(log_len(matched_index));
            followers.push(Replication { id: *id, matched_index, lag, silent_ms: silent_ms(id) });
        }
        followers
    }
}

/// Whether a change of voters is not committed yet, or is still in joint consensus, where both the old and
/// the new set of voters apply.
fn is_changing_voters<R: ServiceRt>(metrics: &RaftMetrics<Cfg<R>>) -> bool {
    let voter_sets = metrics.membership_config.membership().get_joint_config();
    let committed = &metrics.committed_membership_config;
    let is_joint = voter_sets.len() > 1;
    let is_uncommitted =
        committed.log_id().is_some() && voter_sets != committed.membership().get_joint_config();
    is_joint || is_uncommitted
}
