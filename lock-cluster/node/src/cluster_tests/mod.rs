//! In-process cluster tests with real sockets and files, in which one or all members fail.
//!
//! These tests are inside the crate because they need what clients cannot reach: a snapshot every few
//! entries, a node's disk, its fault points. The tests over HTTP are in `tests/it`. `testkit::LockCluster`
//! does not fit here: its nodes are those of a second copy of this crate, whose private parts these tests
//! cannot reach.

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

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use lock_api::{Problem, Reason, Role};
use lock_core::{
    AcquireAnswer, AcquireId, Command, EndReason, Label, LockName, LockNames, Reply, SessionId, TtlMs, WaitMs,
};
use service_kit::faults::Rule;
use tempfile::TempDir;
use testkit::{DEADLINE, eventually, free_ports};
use uuid::Uuid;

use self::leader::TEMPORARY;
pub(crate) use self::leader::retry_on;
use crate::{LockService, Member, Node, NodeConfig, NodeSetup, Secret};

/// A deadline below the one-minute lock wait in these tests, after which a waiter would time out anyway.
const BEFORE_EXPIRY: Duration = Duration::from_secs(30);
const SNAPSHOT_EVERY: u64 = 40;

/// A cluster whose members can be stopped and restarted individually, keeping their data directories.
struct Cluster {
    /// The founders, then the members that were added later.
    members: Vec<Member>,
    founders: usize,
    dirs: Vec<TempDir>,
    nodes: Vec<Option<Node>>,
    secret: Option<Secret>,
}

impl Cluster {
    async fn start(size: usize) -> Self {
        let mut cluster = Self::stopped(size);
        for at in 0..size {
            cluster.launch(at).await;
        }
        cluster
    }

    fn stopped(size: usize) -> Self {
        let ports = free_ports(2 * size);
        let local = |port: u16| format!("127.0.0.1:{port}");
        let member = |at: usize| Member {
            id: at as u64 + 1,
            peer_addr: local(ports[2 * at]),
            client_addr: local(ports[2 * at + 1]),
        };
        Self {
            members: (0..size).map(member).collect(),
            founders: size,
            dirs: (0..size).map(|_| tempfile::tempdir().unwrap()).collect(),
            nodes: (0..size).map(|_| None).collect(),
            secret: Secret::new("only the members know"),
        }
    }

    fn config(&self, at: usize) -> NodeConfig {
        let config = NodeConfig::member(self.members[at].id, &self.members, self.dirs[at].path());
        NodeConfig {
            bootstrap: at < self.founders,
            peer_secret: self.secret.clone(),
            enable_faults: true,
            ..config.unwrap()
        }
    }

    async fn launch(&mut self, at: usize) {
        self.nodes[at] = Some(start_node(self.config(at)).await.unwrap());
    }

    /// Adds a new member with an empty disk as a voter.
    async fn add_voter(&mut self) -> usize {
        let at = self.add_learner().await;
        self.promote(at).await.unwrap();
        at
    }

    /// Adds a new member with an empty disk as a learner.
    async fn add_learner(&mut self) -> usize {
        let at = self.members.len();
        let ports = free_ports(2);
        self.members.push(Member {
            id: at as u64 + 1,
            peer_addr: format!("127.0.0.1:{}", ports[0]),
            client_addr: format!("127.0.0.1:{}", ports[1]),
        });
        self.dirs.push(tempfile::tempdir().unwrap());
        self.nodes.push(None);
        self.launch(at).await;
        self.add(at).await.unwrap();
        at
    }

    async fn stop(&mut self, at: usize) {
        self.nodes[at].take().unwrap().shutdown().await;
    }

    fn node(&self, at: usize) -> &Node {
        self.nodes[at].as_ref().unwrap()
    }

    fn service(&self, at: usize) -> &LockService {
        self.node(at).service()
    }

    /// Partitions a member from the other founders.
    fn isolate(&self, at: usize) {
        for point in self.links(at) {
            self.node(at).faults().switches().arm(&point, always("error=503")).unwrap();
        }
    }

    fn heal(&self, at: usize) {
        for point in self.links(at) {
            self.node(at).faults().switches().set(&point, None).unwrap();
        }
    }

    fn links(&self, at: usize) -> impl Iterator<Item = String> {
        let me = self.members[at].id;
        self.members[..self.founders]
            .iter()
            .filter(move |member| member.id != me)
            .map(|member| format!("raft.peer/{}", member.id))
    }

    fn running(&self) -> impl Iterator<Item = (usize, &Node)> {
        self.nodes.iter().enumerate().filter_map(|(at, node)| Some((at, node.as_ref()?)))
    }

    /// Waits for a node that leads and can commit.
    async fn leader(&self) -> usize {
        eventually(DEADLINE, "a leader", async || {
            for (at, node) in self.running() {
                if node.service().status().role == Role::Leader
                    && node.service().propose(Command::Expire).await.is_ok()
                {
                    return Some(at);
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

/// For a lone member. With several, use [`Cluster::open_session`].
async fn open_session(service: &LockService, ttl_ms: u64) -> SessionId {
    let session_id = SessionId::new(Uuid::now_v7());
    let reply = service.propose(open_command(session_id, ttl_ms)).await.unwrap();
    assert!(matches!(reply, Reply::SessionOpened { created: true, .. }), "{reply:?}");
    session_id
}

/// For a lone member. With several, use [`Cluster::acquire_now`].
async fn acquire_now(service: &LockService, session_id: SessionId, id: u64, name: &str) -> AcquireAnswer {
    service.acquire(session_id, AcquireId::new(id), names(&[name]), WaitMs::ZERO).await.unwrap()
}

fn token(answer: &AcquireAnswer) -> u64 {
    match answer {
        AcquireAnswer::Granted { fencing_token, .. } => fencing_token.get(),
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
