//! In-process cluster tests with real sockets and files, and the [`Cluster`] fixture that they share.
//!
//! These tests are inside the crate because they need what clients cannot reach: a snapshot every few
//! entries, a node's disk, its fault points. The tests over HTTP are in `tests/it`. `testkit::LockCluster`
//! does not fit here: its nodes are those of a second copy of this crate, whose private parts these tests
//! cannot reach.
//!
//! Tests propose `Command::Expire` when any log entry will do, because it ends only what is due anyway.

mod bootstrap;
mod bounds;
mod cancelled;
mod consistency;
mod deployment;
mod disks;
mod divergence;
mod expiry;
mod large_snapshot;
mod leader;
mod leadership_transfer;
mod network;
mod operations;
mod reconfiguration;
mod waiting;

use std::assert_matches;
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use lock_api::{Problem, Reason, Role};
use lock_core::{
    AcquireId, AcquireStatus, Command, EndReason, Label, LockName, LockNames, Reply, SessionId, TtlMs, WaitMs,
};
use service_core::faults::Rule;
use tempfile::TempDir;
use testkit::{DEADLINE, eventually, free_ports};
use uuid::Uuid;

use self::leader::RETRYABLE;
pub(crate) use self::leader::retry_on;
use crate::{Batching, LockService, Member, Node, NodeConfig, NodeSetup, Secret};

/// A TTL that outlasts a test, so that its sessions need no keep-alives.
const LONG_TTL_MS: u64 = 300_000;
/// A lock wait that is not meant to time out.
const LONG_WAIT_MS: u64 = 60_000;
/// A deadline below [`LONG_WAIT_MS`], so that a test cannot pass merely because its waiter timed out.
const BEFORE_WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// Log entries between two snapshots: few, so that a short test reaches log compaction.
const SNAPSHOT_EVERY: u64 = 40;

/// A cluster whose members can be stopped and restarted individually, keeping their data directories.
/// Methods identify a member by its index in `members`, not by its id.
struct Cluster {
    /// The founders, then the members that were added later.
    members: Vec<Member>,
    /// How many members are founders, which bootstrap the cluster.
    founders: usize,
    dirs: Vec<TempDir>,
    /// `None` while the member is stopped.
    nodes: Vec<Option<Node>>,
    /// The peer secret for members that are launched from now on.
    secret: Option<Secret>,
}

impl Cluster {
    async fn start(size: usize) -> Self {
        let mut cluster = Self::stopped(size);
        for index in 0..size {
            cluster.launch(index).await;
        }
        cluster
    }

    /// Configures `size` members without starting them.
    fn stopped(size: usize) -> Self {
        let ports = free_ports(2 * size);
        let loopback_addr = |port: u16| format!("127.0.0.1:{port}");
        let member = |index: usize| Member {
            id: member_id(index),
            peer_addr: loopback_addr(ports[2 * index]),
            client_addr: loopback_addr(ports[2 * index + 1]),
        };
        Self {
            members: (0..size).map(member).collect(),
            founders: size,
            dirs: (0..size).map(|_| tempfile::tempdir().unwrap()).collect(),
            nodes: (0..size).map(|_| None).collect(),
            secret: Secret::new("only the members know"),
        }
    }

    fn config(&self, index: usize) -> NodeConfig {
        let config = NodeConfig::member(self.members[index].id, &self.members, self.dirs[index].path());
        NodeConfig {
            bootstrap: index < self.founders,
            peer_secret: self.secret.clone(),
            enable_faults: true,
            ..config.unwrap()
        }
    }

    async fn launch(&mut self, index: usize) {
        self.nodes[index] = Some(start_node(self.config(index)).await.unwrap());
    }

    /// Adds a new member with an empty disk as a voter, and returns its index.
    async fn add_voter(&mut self) -> usize {
        let index = self.add_learner().await;
        self.promote(index).await.unwrap();
        index
    }

    /// Adds a new member with an empty disk as a learner, and returns its index.
    async fn add_learner(&mut self) -> usize {
        let index = self.members.len();
        self.members.push(member_on_free_ports(member_id(index)));
        self.dirs.push(tempfile::tempdir().unwrap());
        self.nodes.push(None);
        if index == 1 {
            // A founder that lists only itself adds no members, so restart it with the longer list.
            self.leader().await;
            self.stop(0).await;
            self.launch(0).await;
        }
        self.launch(index).await;
        self.add(index).await.unwrap();
        index
    }

    async fn stop(&mut self, index: usize) {
        self.nodes[index].take().unwrap().shutdown().await;
    }

    /// Gives a stopped member an empty data directory, as if it had lost its disk.
    fn wipe_disk(&mut self, index: usize) {
        self.dirs[index] = tempfile::tempdir().unwrap();
    }

    fn node(&self, index: usize) -> &Node {
        self.nodes[index].as_ref().unwrap()
    }

    fn service(&self, index: usize) -> &LockService {
        self.node(index).service()
    }

    /// Partitions a member from the other founders.
    fn isolate(&self, index: usize) {
        for point in self.peer_fault_points(index) {
            self.node(index).faults().switches().arm(&point, always("error=503")).unwrap();
        }
    }

    /// Ends the partition that [`Cluster::isolate`] began.
    fn heal(&self, index: usize) {
        for point in self.peer_fault_points(index) {
            self.node(index).faults().switches().set(&point, None).unwrap();
        }
    }

    /// Returns the fault points of a member's links to the other founders.
    fn peer_fault_points(&self, index: usize) -> impl Iterator<Item = String> {
        let own_id = self.members[index].id;
        self.members[..self.founders]
            .iter()
            .filter(move |member| member.id != own_id)
            .map(|member| format!("raft.peer/{}", member.id))
    }

    fn running(&self) -> impl Iterator<Item = (usize, &Node)> {
        self.nodes.iter().enumerate().filter_map(|(index, node)| Some((index, node.as_ref()?)))
    }

    /// Waits for a leader that can commit, and returns its index.
    async fn leader(&self) -> usize {
        eventually(DEADLINE, "a leader", async || {
            for (index, node) in self.running() {
                if node.service().status().role == Role::Leader
                    && node.service().propose(Batching::AtOnce, Command::Expire).await.is_ok()
                {
                    return Some(index);
                }
            }
            None
        })
        .await
    }

    async fn leader_service(&self) -> &LockService {
        self.node(self.leader().await).service()
    }

    /// Waits until all running nodes have applied as much as the leader has now.
    async fn wait_for_catch_up(&self) {
        let target = self.leader_service().await.status().applied_index;
        eventually(DEADLINE, "every node to catch up", async || {
            self.running().all(|(_, node)| node.service().status().applied_index >= target).then_some(())
        })
        .await;
    }
}

/// Returns the id that [`Cluster`] gives the member at `index`.
fn member_id(index: usize) -> u64 {
    index as u64 + 1
}

fn member_on_free_ports(id: u64) -> Member {
    let ports = free_ports(2);
    Member {
        id,
        peer_addr: format!("127.0.0.1:{}", ports[0]),
        client_addr: format!("127.0.0.1:{}", ports[1]),
    }
}

/// Starts a member that takes a snapshot every [`SNAPSHOT_EVERY`] entries.
async fn start_node(config: NodeConfig) -> anyhow::Result<Node> {
    Node::start_from(NodeSetup { snapshot_every: Some(SNAPSHOT_EVERY), ..NodeSetup::new(config) }).await
}

fn names(names: &[&str]) -> LockNames {
    LockNames::new(names.iter().map(|name| LockName::parse(name).unwrap()).collect::<Vec<_>>()).unwrap()
}

fn wait(ms: u64) -> WaitMs {
    WaitMs::new(ms).unwrap()
}

fn open_command(session_id: SessionId, ttl_ms: u64) -> Command {
    Command::OpenSession {
        session_id,
        ttl: TtlMs::new(ttl_ms).unwrap(),
        label: Label::parse("test").unwrap(),
    }
}

/// Opens a session on a lone member. With several, use [`Cluster::open_session`].
async fn open_session(service: &LockService, ttl_ms: u64) -> SessionId {
    let session_id = SessionId::new(Uuid::now_v7());
    let reply = service.propose(Batching::AtOnce, open_command(session_id, ttl_ms)).await.unwrap();
    assert_matches!(reply, Reply::SessionOpened { created: true, .. });
    session_id
}

/// Tries to acquire a lock on a lone member, without waiting. With several, use [`Cluster::acquire_now`].
async fn acquire_now(service: &LockService, session_id: SessionId, id: u64, name: &str) -> AcquireStatus {
    service
        .acquire(Batching::AtOnce, session_id, AcquireId::new(id), names(&[name]), WaitMs::ZERO)
        .await
        .unwrap()
}

/// Waits until exactly `count` acquires are queued for locks.
async fn wait_for_waiters(service: &LockService, count: usize) {
    eventually(DEADLINE, "the acquire to be queued", async || {
        (service.status().waiters == count).then_some(())
    })
    .await;
}

#[track_caller]
fn assert_granted(response: &AcquireStatus) {
    assert_matches!(response, AcquireStatus::Granted { .. }, "not granted: {response:?}");
}

/// Returns the fencing token of a grant. Panics if the acquire was not granted.
fn token(response: &AcquireStatus) -> u64 {
    match response {
        AcquireStatus::Granted { fencing_token, .. } => fencing_token.get(),
        other => panic!("not granted: {other:?}"),
    }
}

/// Returns a fault rule that triggers every time.
fn always(effect: &str) -> Rule {
    Rule {
        effect: serde_json::from_value(effect.into()).unwrap(),
        percent: 100.try_into().unwrap(),
        seed: 0,
        scope: None,
    }
}
