//! The liveness check: a healthy, connected quorum must commit entries even while faults are active.

use std::collections::BTreeSet;
use std::time::Duration;

use lock_core::Command;
use openraft::AsyncRuntime;
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::mpsc;

use crate::network::FaultRates;
use crate::runtime::{Scope, SimRt};
use crate::site::Endpoint;
use crate::world::World;

/// Time for messages that are still delayed, for new connections, and for two elections.
const PROGRESS_MAX: Duration = Duration::from_secs(15);
const TRY_EVERY: Duration = Duration::from_millis(100);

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
        let took = self.next_commit().await;
        self.network.set_fault_rates(fault_rates);
        // Check again: a membership change may have invalidated that majority meanwhile.
        match (took, self.healthy_majority()) {
            (None, Some(nodes)) => Err(format!(
                "progress: members {nodes:?} are connected, but nothing was committed in the \
                 {PROGRESS_MAX:?} before {:?}",
                self.elapsed()
            )),
            _ => Ok(()),
        }
    }

    /// Keeps proposing a command on all nodes. Returns the time until one commits, or `None` on timeout.
    pub(crate) async fn next_commit(&self) -> Option<Duration> {
        let began = self.elapsed();
        let (committed, mut first) = mpsc::unbounded_channel();
        while self.elapsed() - began < PROGRESS_MAX {
            for member in self.ids().filter_map(|id| self.network.member(id)) {
                let service = member.service().clone();
                let committed = committed.clone();
                let propose =
                    async move { service.propose(Command::Expire).await.map(|_| committed.send(())) };
                drop(Scope::spawn(Some(member.scope().clone()), propose));
            }
            if SimRt::timeout(TRY_EVERY, first.recv()).await.is_ok() {
                return Some(self.elapsed() - began);
            }
        }
        None
    }

    /// Returns healthy, fully connected nodes that form a majority of every voter set known to a running
    /// node. At least one of them must have a membership configuration.
    fn healthy_majority(&self) -> Option<BTreeSet<Endpoint>> {
        let voters = |id: Endpoint| match self.network.member(id) {
            Some(member) => member
                .raft()
                .metrics()
                .borrow_watched()
                .membership_config
                .membership()
                .get_joint_config()
                .clone(),
            None => Vec::new(),
        };
        let known: Vec<BTreeSet<Endpoint>> = self.ids().flat_map(voters).collect();
        let subset = |bits: u64| self.ids().filter(|id| bits >> (id - 1) & 1 == 1).collect::<BTreeSet<_>>();
        (1..1 << self.nodes()).map(subset).find(|nodes| {
            let reaches_all = |from| nodes.iter().all(|to| from == *to || self.network.is_open(from, *to));
            nodes.iter().all(|id| self.is_healthy(*id) && reaches_all(*id))
                && nodes.iter().any(|id| !voters(*id).is_empty())
                && known.iter().all(|voters| voters.intersection(nodes).count() > voters.len() / 2)
        })
    }
}
