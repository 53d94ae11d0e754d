//! The liveness check: a healthy, connected quorum must commit entries even while faults are active.

use std::collections::BTreeSet;
use std::time::Duration;

use lock_core::Command;
use lock_node::Batching;
use openraft::AsyncRuntime;
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::mpsc;

use crate::network::FaultRates;
use crate::runtime::{Scope, SimRt};
use crate::site::Endpoint;
use crate::world::World;

/// Leaves time for delayed messages to arrive, for reconnecting, and for two elections.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(15);
const PROPOSE_INTERVAL: Duration = Duration::from_millis(100);

impl World {
    /// Fails if a healthy majority exists but commits nothing. Crashes, pauses, partitions and slow disks
    /// stay active. Random message faults are suspended, because the delay they can cause is unbounded.
    pub(crate) async fn check_progress(&mut self) -> Result<(), String> {
        if self.healthy_majority().is_none() {
            return Ok(());
        }

        self.count("demands for progress");
        self.trace.record_text("a majority is healthy, so the cluster has to commit");
        let fault_rates = self.network.set_fault_rates(FaultRates::default());
        let commit_latency = self.next_commit().await;
        self.network.set_fault_rates(fault_rates);

        // Check again: a membership change may have invalidated that majority meanwhile.
        match (commit_latency, self.healthy_majority()) {
            (None, Some(nodes)) => Err(format!(
                "progress: members {nodes:?} are connected, but nothing was committed in the \
                 {COMMIT_TIMEOUT:?} before {:?}",
                self.elapsed()
            )),
            _ => Ok(()),
        }
    }

    /// Keeps proposing a command on all nodes. Returns the time until one commits, or `None` on timeout.
    pub(crate) async fn next_commit(&self) -> Option<Duration> {
        let started_at = self.elapsed();
        let (committed_tx, mut committed_rx) = mpsc::unbounded_channel();
        while self.elapsed() - started_at < COMMIT_TIMEOUT {
            for member in self.node_ids().filter_map(|id| self.network.member(id)) {
                let service = member.service().clone();
                let committed_tx = committed_tx.clone();
                // Any command would do, and `Expire` needs no session.
                let propose = async move {
                    service.propose(Batching::AtOnce, Command::Expire).await.map(|_| committed_tx.send(()))
                };
                drop(Scope::spawn(Some(member.scope().clone()), propose));
            }
            if SimRt::timeout(PROPOSE_INTERVAL, committed_rx.recv()).await.is_ok() {
                return Some(self.elapsed() - started_at);
            }
        }
        None
    }

    /// Returns healthy, fully connected nodes that form a majority of every voter set known to a running
    /// node. At least one of them must have a membership configuration.
    fn healthy_majority(&self) -> Option<BTreeSet<Endpoint>> {
        let known_voter_sets: Vec<_> = self.node_ids().flat_map(|id| self.voter_sets(id)).collect();

        // Try every non-empty subset of the nodes. Bit 0 of the mask stands for node 1.
        for mask in 1..(1_u64 << self.node_count()) {
            let nodes: BTreeSet<Endpoint> =
                self.node_ids().filter(|id| (mask >> (id - 1)) & 1 == 1).collect();
            let reaches_all = |from| nodes.iter().all(|&to| from == to || self.network.is_open(from, to));
            if !nodes.iter().all(|&id| self.is_healthy(id) && reaches_all(id)) {
                continue;
            }

            let knows_membership = nodes.iter().any(|&id| !self.voter_sets(id).is_empty());
            if knows_membership && known_voter_sets.iter().all(|voters| is_majority(&nodes, voters)) {
                return Some(nodes);
            }
        }
        None
    }

    /// Returns the voter sets that a node knows: two during a membership change, and none if it has crashed.
    fn voter_sets(&self, id: Endpoint) -> Vec<BTreeSet<Endpoint>> {
        let Some(member) = self.network.member(id) else { return Vec::new() };
        member.raft().metrics().borrow_watched().membership_config.membership().get_joint_config().clone()
    }
}

fn is_majority(nodes: &BTreeSet<Endpoint>, voters: &BTreeSet<Endpoint>) -> bool {
    voters.intersection(nodes).count() > voters.len() / 2
}
