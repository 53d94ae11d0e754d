//! The layer of `testkit` for tests with a lock cluster. It includes all of [`testkit_core`].
//!
//! A [`LockCluster`] runs inside the test's process: real nodes, with ports on the loopback and files in a
//! temporary folder.
//!
//! *Founders* are the nodes that bootstrap the cluster, and *guests* are spare nodes that a test can add
//! later. Tests address a node by its zero-based index, founders first. The node at index 0 has id 1.

use std::net::TcpStream;
use std::time::Duration;

use futures::future::join_all;
use lock_node::{Member, Node, NodeConfig, NodeSetup, Timing};
use tempfile::TempDir;
pub use testkit_core::*;

/// The network round-trip time that [`LockCluster::make_steady`] configures. A node derives its timeouts from
/// it, and waits five seconds for a silent leader instead of one.
const STEADY_ROUND_TRIP: Duration = Duration::from_millis(1_500);

/// Lock nodes that can be stopped and started again. A node keeps its ports and its files.
///
/// All methods panic if a node cannot start, or if it is not in the state that they need.
pub struct LockCluster {
    /// `None` while a node is stopped.
    nodes: Vec<Option<Node>>,
    configs: Vec<NodeConfig>,
    founder_count: usize,
    /// Applies to nodes that start from now on.
    timing: Timing,
    /// Contains the data folders of all nodes, and deletes them when dropped.
    _dir: TempDir,
}

impl LockCluster {
    /// Starts a cluster without secrets, and waits for its leader. One node is enough for a test that stops
    /// none.
    pub async fn start(size: usize) -> Self {
        Self::start_with(size, |_| {}).await
    }

    /// Starts a cluster, and waits for its leader. `configure` edits the configuration of each node.
    pub async fn start_with(size: usize, configure: impl Fn(&mut NodeConfig)) -> Self {
        Self::start_with_guests(size, 0, configure).await
    }

    /// Like [`Self::start_with`], but also prepares guests, which a test can [`launch`](Self::launch) and
    /// then add to the cluster.
    pub async fn start_with_guests(
        founders: usize,
        guests: usize,
        configure: impl Fn(&mut NodeConfig),
    ) -> Self {
        let mut cluster = Self::stopped(founders, guests, configure);
        cluster.start_all().await;
        cluster
    }

    /// Prepares the founders and the guests, and starts none of them.
    pub fn stopped(founders: usize, guests: usize, configure: impl Fn(&mut NodeConfig)) -> Self {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let members = lock_members(founders + guests);

        let mut configs = Vec::new();
        for (index, member) in members.iter().enumerate() {
            // Every node knows the founders. A guest must also find itself in its member list.
            let is_founder = index < founders;
            let mut known_members = members[..founders].to_vec();
            if !is_founder {
                known_members.push(member.clone());
            }

            let data_dir = dir.path().join(member.id.to_string());
            let mut config = NodeConfig::member(member.id, &known_members, data_dir).expect("addresses");
            config.bootstrap = is_founder;
            configure(&mut config);
            configs.push(config);
        }

        let nodes = members.iter().map(|_| None).collect();
        Self { nodes, configs, founder_count: founders, timing: Timing::default(), _dir: dir }
    }

    /// Lengthens the election timeout of nodes that start from now on, so that a short machine stall causes
    /// no election. This is for a test that needs the same leader throughout. It makes a failover slow.
    pub fn make_steady(&mut self) {
        self.timing = Timing::new(STEADY_ROUND_TRIP).expect("a supported time");
    }

    /// Starts every founder that is stopped, and waits for a leader.
    pub async fn start_all(&mut self) {
        let stopped: Vec<usize> = (0..self.founder_count).filter(|&index| !self.runs(index)).collect();
        let started = join_all(stopped.iter().map(|&index| Node::start_from(self.setup(index)))).await;
        for (index, node) in stopped.into_iter().zip(started) {
            self.nodes[index] = Some(node.expect("a node starts"));
        }
        self.leader().await;
    }

    /// Starts one founder or guest. Does not wait for a leader.
    pub async fn launch(&mut self, index: usize) {
        self.nodes[index] = Some(Node::start_from(self.setup(index)).await.expect("a node starts"));
    }

    /// Restarts a sole founder without `--bootstrap`, with which it could not add members.
    pub async fn allow_growth(&mut self) {
        self.stop(0).await;
        self.configs[0].bootstrap = false;
        self.start_all().await;
    }

    /// Stops one node.
    pub async fn stop(&mut self, index: usize) {
        stop_node(self.nodes[index].take().expect("the node runs"), &self.configs[index]).await;
    }

    /// Stops all running nodes.
    pub async fn stop_all(&mut self) {
        let nodes = self.nodes.iter_mut().zip(&self.configs);
        join_all(nodes.filter_map(|(node, config)| Some(stop_node(node.take()?, config)))).await;
    }

    /// Stops all nodes, and removes their files.
    pub async fn shutdown(mut self) {
        self.stop_all().await;
    }

    /// Removes the files of a stopped node.
    pub fn lose_disk(&self, index: usize) {
        assert!(!self.runs(index), "stop node {index} before removing its files");
        std::fs::remove_dir_all(&self.configs[index].data_dir).expect("the node had a folder");
    }

    /// Waits until all running nodes agree on a running leader, and returns its index.
    pub async fn leader(&self) -> usize {
        eventually(DEADLINE, "one leader that all nodes know", async || self.agreed_leader()).await
    }

    /// Waits for a leader, and returns the index of another running node.
    pub async fn follower(&self) -> usize {
        let leader = self.leader().await;
        (0..self.nodes.len()).find(|&index| index != leader && self.runs(index)).expect("more than one node")
    }

    /// Whether a node has been started, and not stopped since.
    pub fn runs(&self, index: usize) -> bool {
        self.nodes[index].is_some()
    }

    /// Returns a running node.
    pub fn node(&self, index: usize) -> &Node {
        self.nodes[index].as_ref().expect("the node runs")
    }

    /// Returns the id and the addresses of a node.
    pub fn member(&self, index: usize) -> &Member {
        self.configs[index].me().expect("a node is among its members")
    }

    /// Returns a node's client URL.
    pub fn url(&self, index: usize) -> String {
        self.member(index).client_url()
    }

    /// Returns the URLs of all founders and guests.
    pub fn urls(&self) -> Vec<String> {
        (0..self.nodes.len()).map(|index| self.url(index)).collect()
    }

    /// Returns the leader's index, if it is running and all running nodes report it as their leader.
    fn agreed_leader(&self) -> Option<usize> {
        let running_nodes = self.nodes.iter().flatten();
        let mut reported_leaders = running_nodes.map(|node| node.service().status().leader);
        let leader_id = reported_leaders.next().flatten()?;
        let index = self.configs.iter().position(|config| config.id == leader_id)?;
        if !self.runs(index) {
            return None;
        }

        let all_agree = reported_leaders.all(|reported| reported == Some(leader_id));
        all_agree.then_some(index)
    }

    fn setup(&self, index: usize) -> NodeSetup {
        let mut setup = NodeSetup::new(self.configs[index].clone());
        setup.timing = self.timing;
        setup
    }
}

/// Stops a node, and waits until its ports are free for a restart. A child process that another test is
/// spawning holds copies of the listening sockets until its `exec`.
async fn stop_node(node: Node, config: &NodeConfig) {
    node.shutdown().await;
    for addr in [config.client_addr, config.peer_addr] {
        eventually(DEADLINE, "a closed port", async || TcpStream::connect(addr).err()).await;
    }
}

/// Returns members with free ports and the ids 1 to `size`, for a test that starts its nodes itself.
pub fn lock_members(size: usize) -> Vec<Member> {
    let ports = free_ports(2 * size);
    (1..)
        .zip(ports.chunks(2))
        .map(|(id, port_pair)| Member {
            id,
            peer_addr: format!("127.0.0.1:{}", port_pair[0]),
            client_addr: format!("127.0.0.1:{}", port_pair[1]),
        })
        .collect()
}
