//! The machines of a simulation run: nodes, clients, and the network between them. Fault injection and the
//! scripted scenarios crash, pause and repair them through [`World`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use lock_api::{ClusterStatus, Role};
use lock_core::LockName;
use openraft::AsyncRuntime;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::client::{Caller, Client, Recorder};
use crate::cluster::{Agreement, Machine, Member};
use crate::disk::Disk;
use crate::network::{FaultRates, Network};
use crate::plan::Plan;
use crate::runtime::{Scope, SimRt, true_ns};
use crate::site::{Endpoint, Site, client_endpoint, endpoint_name};
use crate::trace::Trace;

/// The maximum clock drift in either direction, in parts per million. Quartz clocks drift by about 100, and a
/// clock being slewed by up to 500.
pub(crate) const DRIFT_PPM_MAX: i64 = 250;
const LOCK_NAMES: [&str; 4] = ["gate", "yard", "event/rock", "event/jazz"];
/// The number of log entries between two snapshots. Each run draws one value.
const SNAPSHOT_EVERY: std::ops::Range<u64> = 15..120;

/// How often each kind of event happened.
pub type Counts = BTreeMap<&'static str, u64>;

/// Everything that is simulated in one run, and the records that the checks read.
pub(crate) struct World {
    pub(crate) network: Network,
    pub(crate) trace: Trace,
    pub(crate) agreement: Agreement,
    pub(crate) recorder: Recorder,
    pub(crate) lock_names: Arc<[LockName]>,
    rng: SmallRng,
    /// Each node's configuration and disk, which survive its crashes.
    machines: BTreeMap<Endpoint, Machine>,
    /// The tasks of each running node. A restarted node has a new scope.
    scopes: BTreeMap<Endpoint, Arc<Scope>>,
    paused: BTreeSet<Endpoint>,
    clients: BTreeMap<Endpoint, Client>,
    counts: Counts,
}

/// Returns a node's entry in the cluster configuration: its id and addresses.
pub(crate) fn member_config(id: Endpoint) -> lock_node::Member {
    let name = endpoint_name(id);
    lock_node::Member { id, peer_addr: format!("{name}:8600"), client_addr: format!("{name}:8500") }
}

/// Returns the id of the node with this URL, such as 2 for `http://n2:8500`.
pub(crate) fn node_id(url: &str) -> Endpoint {
    let id = url.strip_prefix("http://n").and_then(|rest| rest.split(':').next()?.parse().ok());
    id.expect("the URL of a simulated member")
}

impl World {
    /// Starts all nodes and clients.
    pub(crate) async fn start_all(plan: &Plan, site: Site, trace: Trace) -> Self {
        trace.record_text(format!("{site:?}"));
        let mut rng = SmallRng::seed_from_u64(plan.seed);
        let network = Network::new(rng.random(), site.clone(), trace.clone());
        let agreement = Agreement::new(trace.clone());

        let snapshot_every = rng.random_range(SNAPSHOT_EVERY);
        let mut machines = BTreeMap::new();
        for id in 1..=plan.nodes {
            let machine = Machine {
                id,
                members: (1..=plan.nodes).map(member_config).collect(),
                disk: Disk::new(id, rng.random(), site.flush_latency(id), trace.clone(), plan.plant),
                network: network.clone(),
                agreement: agreement.clone(),
                snapshot_every,
                plant: plan.plant,
            };
            machines.insert(id, machine);
        }

        let mut world = Self {
            network,
            recorder: Recorder::new(trace.clone()),
            trace,
            agreement,
            lock_names: LOCK_NAMES.iter().map(|name| LockName::parse(name).expect("a name")).collect(),
            rng,
            machines,
            scopes: BTreeMap::new(),
            paused: BTreeSet::new(),
            clients: BTreeMap::new(),
            counts: Counts::new(),
        };
        for id in 1..=plan.nodes {
            world.start(id).await;
        }
        for number in 1..=plan.clients {
            world.start_client(client_endpoint(number));
        }
        world
    }

    /// Returns the virtual time since the run began.
    pub(crate) fn elapsed(&self) -> Duration {
        Duration::from_nanos(true_ns())
    }

    pub(crate) fn node_count(&self) -> u64 {
        self.machines.len() as u64
    }

    /// Returns the ids of all nodes, including crashed ones.
    pub(crate) fn node_ids(&self) -> impl Iterator<Item = Endpoint> {
        self.machines.keys().copied()
    }

    pub(crate) fn clients(&self) -> Vec<Endpoint> {
        self.clients.keys().copied().collect()
    }

    pub(crate) fn disk(&self, id: Endpoint) -> &Disk {
        &self.machines[&id].disk
    }

    /// Returns the leader with the highest term, since a deposed leader may still claim the role.
    pub(crate) fn leader(&self) -> Option<Arc<Member>> {
        let leaders = self.statuses().into_iter().filter(|status| status.role == Role::Leader);
        leaders.max_by_key(|status| status.term).and_then(|status| self.network.member(status.id))
    }

    /// Returns the status of each node that has not crashed.
    pub(crate) fn statuses(&self) -> Vec<ClusterStatus> {
        let running = self.scopes.keys().filter_map(|id| self.network.member(*id));
        running.map(|member| member.service().status()).collect()
    }

    /// Whether a node is running, is not paused, and has no slow-disk fault. Ignores the network.
    pub(crate) fn is_healthy(&self, id: Endpoint) -> bool {
        self.scopes.contains_key(&id) && !self.paused.contains(&id) && !self.disk(id).is_slow()
    }

    pub(crate) fn crashed_nodes(&self) -> Vec<Endpoint> {
        self.node_ids().filter(|id| !self.scopes.contains_key(id)).collect()
    }

    /// Starts or restarts a node from the contents of its disk.
    pub(crate) async fn start(&mut self, id: Endpoint) {
        self.trace.record_text(format!("{} starts", endpoint_name(id)));
        let scope = Scope::new(endpoint_name(id), self.random_drift_ppm());
        self.scopes.insert(id, scope.clone());
        self.machines[&id].start(scope).await;
    }

    /// Kills a node, if it is running. Its disk may lose unflushed writes.
    pub(crate) async fn crash(&mut self, id: Endpoint) {
        let Some(scope) = self.scopes.remove(&id) else {
            return;
        };
        self.trace.record_text(format!("{} crashes", endpoint_name(id)));
        self.count("member crashes");

        self.paused.remove(&id);
        scope.kill();
        self.network.set_member(id, None);

        // Yield, so that the node's tasks are dropped.
        SimRt::sleep(Duration::from_nanos(1)).await;
        assert_eq!(scope.task_count(), 0, "no task of a dead member continues");
        self.machines[&id].disk.crash();
    }

    /// Freezes a running node's tasks until [`Self::resume_all`].
    pub(crate) fn pause(&mut self, id: Endpoint) {
        if let Some(scope) = self.scopes.get(&id)
            && self.paused.insert(id)
        {
            scope.pause();
            self.count("pauses");
        }
    }

    /// Resumes all paused nodes and clients.
    pub(crate) fn resume_all(&mut self) {
        for id in std::mem::take(&mut self.paused) {
            self.trace.record_text(format!("{} continues", endpoint_name(id)));
            self.scopes[&id].resume();
        }
        for client in self.clients.values() {
            client.resume();
        }
    }

    pub(crate) fn repair_disks(&self) {
        for machine in self.machines.values() {
            machine.disk.set_slow(false);
        }
    }

    pub(crate) fn pause_client(&self, id: Endpoint) {
        self.clients[&id].pause();
    }

    /// Kills a client and starts another one.
    pub(crate) fn replace_client(&mut self, id: Endpoint) {
        if let Some(client) = self.clients.remove(&id) {
            client.kill();
            self.count("client crashes");
        }
        self.start_client(id);
    }

    fn start_client(&mut self, id: Endpoint) {
        let caller = Caller::new(self.network.clone(), id, self.node_count(), self.rng.random());
        let scope = Scope::new(endpoint_name(id), self.random_drift_ppm());
        let recorder = self.recorder.clone();
        let lock_names = self.lock_names.clone();
        self.clients.insert(id, Client::start(caller, self.rng.random(), scope, recorder, lock_names));
    }

    /// Repairs the network and the disks, resumes what is paused, and restarts crashed nodes.
    pub(crate) async fn repair(&mut self) {
        self.trace.record_text("everything is repaired");
        self.network.heal_paths();
        self.network.set_fault_rates(FaultRates::default());
        self.repair_disks();
        self.resume_all();
        for id in self.crashed_nodes() {
            self.start(id).await;
        }
    }

    pub(crate) fn stop_clients(&self) {
        for client in self.clients.values() {
            client.stop();
        }
    }

    pub(crate) fn clients_have_finished(&self) -> bool {
        self.clients.values().all(Client::has_finished)
    }

    pub(crate) fn counts(&self) -> Counts {
        let mut counts = self.counts.clone();
        counts.extend([
            ("messages", self.network.messages_sent()),
            ("messages lost", self.network.messages_lost()),
            ("writes lost", self.machines.values().map(|machine| machine.disk.writes_lost()).sum()),
            ("entries applied", self.agreement.entries_applied()),
            ("snapshots installed", self.agreement.snapshots_installed()),
        ]);
        counts
    }

    pub(crate) fn count(&mut self, event: &'static str) {
        *self.counts.entry(event).or_default() += 1;
    }

    fn random_drift_ppm(&mut self) -> i64 {
        self.rng.random_range(-DRIFT_PPM_MAX..=DRIFT_PPM_MAX)
    }
}
