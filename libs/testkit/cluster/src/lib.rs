//! The layer of `testkit` for tests with a lock cluster. It includes all of [`testkit_core`].
//!
//! A [`LockCluster`] runs inside the test's process: real nodes, with ports on the loopback and files in a
//! temporary folder.
//!
//! Tests address a node by its zero-based index. The node at index 0 has id 1.

use std::time::Duration;

use futures::future::join_all;
use lock_node::{Member, Node, NodeConfig, NodeSetup, Timing};
use tempfile::TempDir;
pub use testkit_core::*;

/// With this setting, a node waits five seconds for a silent leader, instead of one.
const STEADY_ROUND_TRIP: Duration = Duration::from_millis(1_500);

/// Lock nodes that can be stopped and started again. A node keeps its ports and its files.
///
/// All methods panic if a node cannot start, or if it is not in the state that they need.
pub struct LockCluster {
    /// `None` while a node is stopped.
    nodes: Vec<Option<Node>>,
    configs: Vec<NodeConfig>,
    /// The number of nodes that bootstrap the cluster. The remaining ones are guests, which can join later.
    founders: usize,
    /// Applies to nodes that start from now on.
    timing: Timing,
    _dir: TempDir,
}

impl LockCluster {
    /// Starts a cluster without secrets, and waits for its leader. One node is enough for a test that stops
    /// none.
    pub async fn start(size: usize) -> Self {
        Self::start_with(size, |_| {}).await
    }

    /// Starts a cluster, and waits for its leader. `change` edits the configuration of each node.
    pub async fn start_with(size: usize, change: impl Fn(&mut NodeConfig)) -> Self {
        Self::start_with_guests(size, 0, change).await
    }

    /// Also prepares guests: nodes that a test can [`launch`](Self::launch) and then add to the cluster.
    pub async fn start_with_guests(founders: usize, guests: usize, change: impl Fn(&mut NodeConfig)) -> Self {
        let mut cluster = Self::stopped(founders, guests, change);
        cluster.start_all().await;
        cluster
    }

    /// Prepares the founders and the guests, and starts none of them.
    pub fn stopped(founders: usize, guests: usize, change: impl Fn(&mut NodeConfig)) -> Self {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let members = lock_members(founders + guests);
        let mut configs = Vec::new();
        for (at, member) in members.iter().enumerate() {
            let is_founder = at < founders;
            let mut known = members[..founders].to_vec();
            if !is_founder {
                known.push(member.clone());
            }
            let data_dir = dir.path().join(member.id.to_string());
            let mut config = NodeConfig::member(member.id, &known, data_dir).expect("addresses");
            config.bootstrap = is_founder;
            change(&mut config);
            configs.push(config);
        }
        let nodes = members.iter().map(|_| None).collect();
        Self { nodes, configs, founders, timing: Timing::default(), _dir: dir }
    }

    /// Lets the nodes that start from now on keep their leader through a short stall of the machine.
    /// This is for a test that needs the same leader throughout. It makes a failover slow.
    pub fn make_steady(&mut self) {
        self.timing = Timing::new(STEADY_ROUND_TRIP).expect("a supported time");
    }

    /// Starts every founder that is stopped, and waits for a leader.
    pub async fn start_all(&mut self) {
        let stopped: Vec<usize> = (0..self.founders).filter(|&at| !self.runs(at)).collect();
        let started = join_all(stopped.iter().map(|&at| Node::start_from(self.setup(at)))).await;
        for (at, node) in stopped.into_iter().zip(started) {
            self.nodes[at] = Some(node.expect("a node starts"));
        }
        self.leader().await;
    }

    /// Starts one founder or guest. Does not wait for a leader.
    pub async fn launch(&mut self, at: usize) {
        self.nodes[at] = Some(Node::start_from(self.setup(at)).await.expect("a node starts"));
    }

    /// Stops one node.
    pub async fn stop(&mut self, at: usize) {
        self.nodes[at].take().expect("the node runs").shutdown().await;
    }

    /// Stops all running nodes.
    pub async fn stop_all(&mut self) {
        join_all(self.nodes.iter_mut().filter_map(Option::take).map(Node::shutdown)).await;
    }

    /// Stops all nodes, and removes their files.
    pub async fn shutdown(mut self) {
        self.stop_all().await;
    }

    /// Removes the files of a stopped node.
    pub fn lose_disk(&self, at: usize) {
        assert!(!self.runs(at), "the node runs");
        std::fs::remove_dir_all(&self.configs[at].data_dir).expect("the node had a folder");
    }

    /// Waits until all running nodes agree on a running leader, and returns its index.
    pub async fn leader(&self) -> usize {
        eventually(DEADLINE, "one leader that all nodes know", async || {
            let mut named = self.nodes.iter().flatten().map(|node| node.service().status().leader);
            let id = named.next()??;
            let at = self.configs.iter().position(|config| config.id == id)?;
            (self.runs(at) && named.all(|other| other == Some(id))).then_some(at)
        })
        .await
    }

    /// Waits for a leader, and returns the index of another running node.
    pub async fn follower(&self) -> usize {
        let leader = self.leader().await;
        (0..self.nodes.len()).find(|&at| at != leader && self.runs(at)).expect("more than one node")
    }

    /// Whether a node has been started, and not stopped since.
    pub fn runs(&self, at: usize) -> bool {
        self.nodes[at].is_some()
    }

    /// Returns a running node.
    pub fn node(&self, at: usize) -> &Node {
        self.nodes[at].as_ref().expect("the node runs")
    }

    /// Returns the id and the addresses of a node.
    pub fn member(&self, at: usize) -> &Member {
        self.configs[at].me().expect("a node is among its members")
    }

    /// Returns a node's client URL.
    pub fn url(&self, at: usize) -> String {
        self.member(at).client_url()
    }

    /// Returns the URLs of all founders and guests.
    pub fn urls(&self) -> Vec<String> {
        (0..self.nodes.len()).map(|at| self.url(at)).collect()
    }

    fn setup(&self, at: usize) -> NodeSetup {
        let mut setup = NodeSetup::new(self.configs[at].clone());
        setup.timing = self.timing;
        setup
    }
}

/// Returns members with free ports and the ids from 1, for a test that starts its nodes itself.
pub fn lock_members(size: usize) -> Vec<Member> {
    let member = |(ports, id): (&[u16], u64)| Member {
        id,
        peer_addr: format!("127.0.0.1:{}", ports[0]),
        client_addr: format!("127.0.0.1:{}", ports[1]),
    };
    free_ports(2 * size).chunks(2).zip(1..).map(member).collect()
}
