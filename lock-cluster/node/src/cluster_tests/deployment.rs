//! [`Deployment`]: a cluster as its operator sees it, with the steps that `operations.rs` combines.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use futures::FutureExt as _;

use super::*;

/// A cluster, and the last fencing token that it granted.
pub(super) struct Deployment {
    pub(super) cluster: Cluster,
    token: u64,
    /// The id of a member that stays down.
    pub(super) down: Option<u64>,
    /// The `--member` list of each member. The operator changes it only for a move.
    pub(super) lists: BTreeMap<u64, Vec<Member>>,
}

impl Deployment {
    pub(super) async fn bootstrap() -> Self {
        let mut deployment =
            Self { cluster: Cluster::stopped(3), token: 0, down: None, lists: BTreeMap::new() };
        deployment.start().await;
        deployment.grant().await;
        deployment
    }

    /// Returns a stopped copy. The original's members must be stopped too.
    pub(super) fn copy(&self) -> Self {
        let Cluster { members, founders, dirs, secret, .. } = &self.cluster;
        let (dirs, nodes) = (dirs.iter().map(copy_of).collect(), members.iter().map(|_| None).collect());
        let cluster =
            Cluster { members: members.clone(), founders: *founders, dirs, nodes, secret: secret.clone() };
        Self { cluster, token: self.token, down: self.down, lists: self.lists.clone() }
    }

    pub(super) async fn stop(&mut self) {
        futures::future::join_all(self.cluster.nodes.iter_mut().filter_map(Option::take).map(Node::shutdown))
            .await;
    }

    async fn launch(&mut self, at: usize) -> anyhow::Result<()> {
        let config = self.cluster.config(at);
        let members = self.lists.entry(config.id).or_insert(config.members.clone()).clone();
        self.cluster.nodes[at] = Some(start_node(NodeConfig { members, ..config }).await?);
        Ok(())
    }

    /// Returns the members that should run, but do not.
    pub(super) fn missing(&self) -> Vec<usize> {
        let Cluster { members, nodes, .. } = &self.cluster;
        (0..members.len()).filter(|at| nodes[*at].is_none() && self.down != Some(members[*at].id)).collect()
    }

    pub(super) async fn start(&mut self) {
        self.start_in_order(self.missing(), None).await;
    }

    /// Starts the members in `order`, and acquires a lock as soon as a majority runs, so that later members
    /// cannot correct earlier ones. Only the member `older_copy` may fail to start.
    pub(super) async fn start_in_order(&mut self, order: Vec<usize>, older_copy: Option<usize>) {
        let is_founded = self.token > 0;
        for at in order {
            if is_founded && self.cluster.running().count() > self.cluster.members.len() / 2 {
                self.grant().await;
            }
            if let Err(error) = self.launch(at).await {
                assert_eq!(Some(at), older_copy, "an intact member does not start: {error}");
            }
        }
    }

    /// Starts a follower on `older`, and waits until it has stopped. Returns its newest data.
    pub(super) async fn restore_one(&mut self, at: usize, older: TempDir) -> TempDir {
        self.cluster.stop(at).await;
        let newest = std::mem::replace(&mut self.cluster.dirs[at], older);
        self.launch(at).await.unwrap();
        let why = tokio::time::timeout(DEADLINE, self.cluster.node(at).failed()).await;
        assert!(why.expect("the older copy stops").contains("an older copy"));
        newest
    }

    /// Starts all members in this order, although one is an older copy.
    pub(super) async fn restart_with(&mut self, older_copy: usize, order: Vec<usize>) {
        self.stop().await;
        self.down = None;
        self.start_in_order(order, Some(older_copy)).await;
        self.grant().await;
        assert!(self.cluster.nodes[older_copy].is_none(), "the older copy runs");
    }

    pub(super) async fn add(&mut self, id: u64) {
        let at = self.cluster.members.len();
        let member = on_free_ports(id);
        self.cluster.members.push(member.clone());
        self.cluster.dirs.push(tempfile::tempdir().unwrap());
        self.cluster.nodes.push(None);
        self.cluster.founders = self.cluster.founders.min(at);
        self.launch(at).await.unwrap();
        let cluster = &self.cluster;
        eventually(DEADLINE, "a learner", async || {
            cluster.leader_service().await.add_learner(member.clone()).await.ok()
        })
        .await;
        eventually(DEADLINE, "a voter", async || cluster.leader_service().await.promote(id).await.ok()).await;
    }

    /// Removes a member from the cluster, and returns it if it is still running.
    pub(super) async fn remove(&mut self, at: usize) -> Option<(Node, TempDir)> {
        let cluster = &mut self.cluster;
        let id = cluster.members[at].id;
        eventually(DEADLINE, "the removal", async || {
            let _ = cluster.leader_service().await.remove_member(id).await;
            let status = cluster.leader_service().await.status();
            let is_smaller = status.members.len() < cluster.members.len();
            (status.id != id && !status.changing_members && is_smaller).then_some(())
        })
        .await;
        cluster.members.remove(at);
        let dir = cluster.dirs.remove(at);
        cluster.nodes.remove(at).map(|node| (node, dir))
    }

    /// Waits until each running member has the current addresses of all running members in its log.
    pub(super) async fn until_addresses_are_logged(&self) {
        let has_all = |node: &Node| {
            let log = node.consensus.logged_members();
            self.cluster.running().all(|(at, _)| {
                let member = &self.cluster.members[at];
                let record = log.get(&member.id);
                record.is_some_and(|it| {
                    it.peer_addr == member.peer_addr && it.client_url == member.client_url()
                })
            })
        };
        eventually(DEADLINE, "the present addresses in each log", async || {
            self.cluster.running().all(|(_, node)| has_all(node)).then_some(())
        })
        .await;
    }

    pub(super) fn move_member(&mut self, at: usize) {
        self.lists.clear();
        let member = &mut self.cluster.members[at];
        *member = on_free_ports(member.id);
    }

    pub(super) fn move_all(&mut self) {
        (0..self.cluster.members.len()).for_each(|at| self.move_member(at));
    }

    /// Grants a lock with a higher token, and waits until the leader knows that all running members have it.
    pub(super) async fn grant(&mut self) {
        let session_id = SessionId::new(Uuid::now_v7());
        let (ttl, label) = (TtlMs::new(300_000).unwrap(), Label::default());
        let name = names(&[&Uuid::now_v7().to_string()]);
        let granted = eventually(DEADLINE, "a grant that all members have", async || {
            for (at, node) in self.cluster.running() {
                assert_eq!(node.failed().now_or_never(), None, "member {at} has stopped");
            }
            let leader = self.cluster.leader_service().await;
            leader.propose(Command::OpenSession { session_id, ttl, label: label.clone() }).await.ok()?;
            let answer =
                leader.acquire(session_id, AcquireId::new(1), name.clone(), WaitMs::ZERO).await.ok()?;
            let index = leader.status().applied_index;
            let runs = |id| self.cluster.running().any(|(at, _)| self.cluster.members[at].id == id);
            let all_have_it =
                || leader.status().replication.iter().all(|it| !runs(it.id) || it.matched_index >= index);
            // On a timeout, start over, because the leader may have changed.
            testkit::found_within(Duration::from_secs(1), async || all_have_it().then_some(())).await?;
            Some(token(&answer))
        });
        let granted = granted.await;
        assert!(granted > self.token, "the token has fallen from {} to {granted}", self.token);
        self.token = granted;
    }
}

pub(super) fn on_free_ports(id: u64) -> Member {
    let ports = free_ports(2);
    format!("{id}=127.0.0.1:{},127.0.0.1:{}", ports[0], ports[1]).parse().unwrap()
}

pub(super) fn copy_of(dir: &TempDir) -> TempDir {
    fn copy(from: &Path, to: &Path) {
        for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
            let target = to.join(file.file_name());
            if file.file_type().unwrap().is_dir() {
                fs::create_dir(&target).unwrap();
                copy(&file.path(), &target);
            } else {
                fs::copy(file.path(), target).unwrap();
            }
        }
    }
    let new = tempfile::tempdir().unwrap();
    copy(dir.path(), new.path());
    new
}
