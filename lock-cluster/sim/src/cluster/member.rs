//! A simulated [`Machine`], and the [`Member`] that runs on it: the real Raft node and lock service, wired to
//! the simulated disk and network.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lock_core::{Command, SessionId};
use lock_node::raft::log::LogStore;
use lock_node::raft::{Cfg, ClusterId, Consensus, StateMachine};
use lock_node::replica::{ClusterClock, Replica};
use lock_node::{Batching, LockService, NodeFaults, Timing};
use openraft::{AsyncRuntime, Raft};

use super::agreement::{Agreement, ReplicaObserver};
use super::link::Links;
use super::spares::Spares;
use crate::disk::Disk;
use crate::network::{Network, Path};
use crate::plan::Plant;
use crate::runtime::{Scope, SimRt, local_time};
use crate::site::Endpoint;

/// A running node. Each restart creates a new `Member`.
pub(crate) struct Member {
    id: Endpoint,
    scope: Arc<Scope>,
    consensus: Consensus<SimRt>,
    service: LockService<SimRt>,
}

impl Member {
    pub(crate) fn id(&self) -> Endpoint {
        self.id
    }

    pub(crate) fn scope(&self) -> &Arc<Scope> {
        &self.scope
    }

    pub(crate) fn service(&self) -> &LockService<SimRt> {
        &self.service
    }

    /// Transfers leadership, as on graceful shutdown.
    pub(crate) async fn hand_over(&self) {
        self.consensus.hand_over(&self.service.status()).await;
    }

    /// Keeps the node from starting an election, except for a leadership transfer.
    pub(crate) fn stop_campaigning(&self) {
        self.consensus.set_campaigning(false);
    }

    pub(crate) fn raft(&self) -> Raft<Cfg<SimRt>, StateMachine<SimRt>> {
        self.consensus.raft().clone()
    }
}

/// The parts of a node that survive a crash: its configuration, disk and network.
#[derive(Clone)]
pub(crate) struct Machine {
    pub(crate) id: Endpoint,
    pub(crate) members: Vec<lock_node::Member>,
    pub(crate) disk: Disk,
    pub(crate) network: Network,
    pub(crate) agreement: Agreement,
    /// Log entries between two snapshots.
    pub(crate) snapshot_every: u64,
    pub(crate) plant: Option<Plant>,
}

impl Machine {
    /// Boots the node and attaches it to the network, unless `scope` is killed first.
    pub(crate) async fn start(&self, scope: Arc<Scope>) {
        let machine = self.clone();
        let boot_task = Scope::spawn(Some(scope.clone()), async move { machine.boot(scope).await });
        if let Ok(member) = boot_task.await {
            self.network.set_member(self.id, Some(member));
        }
    }

    /// Assembles the node like `Node::start`, but with simulated devices and no HTTP server.
    async fn boot(self, scope: Arc<Scope>) -> Arc<Member> {
        let log = LogStore::<SimRt>::new(self.disk.open_log());
        let observer = ReplicaObserver::new(self.agreement, self.id);
        let replica = Arc::new(Replica::observed(Box::new(observer)));
        let clock = Arc::new(ClusterClock::default());
        let state_machine = StateMachine::new(replica.clone(), clock.clone(), self.disk.snapshots());

        let mut spares = BTreeMap::new();
        for peer in self.members.iter().filter(|member| member.id != self.id) {
            let path = Path { from: self.id, to: peer.id };
            spares.insert(peer.id, Spares::new(self.network.clone(), path));
        }
        let links = Links { spares: spares.clone(), plant: self.plant };
        let timing = Timing::default();
        let consensus =
            Consensus::start(self.id, &self.members, log, state_machine, links, self.snapshot_every, timing)
                .await
                .expect("a member starts with everything that a crash can leave on its disk");
        for spares in spares.into_values() {
            drop(SimRt::spawn(spares.maintain(consensus.clone())));
        }

        // Unlike a real node, bootstrap without asking the peers first: a simulated disk is never lost
        // completely.
        if consensus.may_found().await.expect("Raft is running right after its start") {
            let founded = consensus.found(ClusterId::from_u128(1), &BTreeMap::new()).await;
            founded.expect("no other task founds the cluster");
        }

        // The simulation injects its faults from outside, so the node's own fault injection stays off.
        let faults_enabled = false;
        let faults = NodeFaults::new(faults_enabled, &self.members);
        let service = LockService::start(consensus.clone(), replica, clock, faults);
        if self.plant == Some(Plant::ExpireRegardless) {
            drop(SimRt::spawn(expire_regardless(service.clone())));
        }
        Arc::new(Member { id: self.id, scope, consensus, service })
    }
}

/// Plants [`Plant::ExpireRegardless`]: closes each session a second after it is first seen holding a lock.
async fn expire_regardless(service: LockService<SimRt>) {
    let mut deadlines: BTreeMap<SessionId, Duration> = BTreeMap::new();
    loop {
        SimRt::sleep(Duration::from_millis(50)).await;
        let holder_sessions = service.read(|state| {
            let holders = state.locks("", usize::MAX).into_iter().filter_map(|lock| lock.holder);
            holders.map(|holder| holder.session_id).collect::<Vec<_>>()
        });
        for session_id in holder_sessions.await.unwrap_or_default() {
            deadlines.entry(session_id).or_insert(local_time() + Duration::from_secs(1));
        }

        let now = local_time();
        for (&session_id, _) in deadlines.iter().filter(|(_, deadline)| **deadline < now) {
            let _ = service.propose(Batching::AtOnce, Command::CloseSession { session_id }).await;
        }
        deadlines.retain(|_, deadline| *deadline >= now);
    }
}
