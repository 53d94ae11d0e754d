//! [`Deployment`]: a cluster as its operator sees it, with the steps that `operations.rs` combines.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use futures::FutureExt as _;

use super::*;

/// A cluster, and the last fencing token that it granted.
pub(super) struct Deployment {
    pub(super) cluster: Cluster,
    /// 0 until the first grant.
    last_token: u64,
    /// The id of a member that stays down.
    pub(super) down_id: Option<u64>,
    /// The `--member` list of each member, by id. The operator changes it only for a move.
    pub(super) member_lists: BTreeMap<u64, Vec<Member>>,
}

impl Deployment {
    /// Starts a new cluster of three members, and checks that it grants a lock.
    pub(super) async fn bootstrap() -> Self {
        let mut deployment = Self {
            cluster: Cluster::stopped(3),
            last_token: 0,
            down_id: None,
            member_lists: BTreeMap::new(),
        };
        deployment.start().await;
        deployment.check_grant().await;
        deployment
    }

    /// Returns a stopped copy. The original's members must be stopped too.
    pub(super) fn copy(&self) -> Self {
        let Cluster { members, founders, dirs, secret, .. } = &self.cluster;
        let dirs = dirs.iter().map(copy_dir).collect();
        let nodes = members.iter().map(|_| None).collect();
        let cluster =
            Cluster { members: members.clone(), founders: *founders, dirs, nodes, secret: secret.clone() };
        Self {
            cluster,
            last_token: self.last_token,
            down_id: self.down_id,
            member_lists: self.member_lists.clone(),
        }
    }

    pub(super) async fn stop(&mut self) {
        let running = self.cluster.nodes.iter_mut().filter_map(Option::take);
        futures::future::join_all(running.map(Node::shutdown)).await;
    }

    /// Starts a member with the `--member` list that it had before, or else with the current members.
    async fn launch(&mut self, index: usize) -> anyhow::Result<()> {
        let config = self.cluster.config(index);
        let members = self.member_lists.entry(config.id).or_insert(config.members.clone()).clone();
        self.cluster.nodes[index] = Some(start_node(NodeConfig { members, ..config }).await?);
        Ok(())
    }

    /// Returns the indexes of the stopped members, except the one that stays down.
    pub(super) fn members_to_start(&self) -> Vec<usize> {
        let Cluster { members, nodes, .. } = &self.cluster;
        (0..members.len())
            .filter(|index| nodes[*index].is_none() && self.down_id != Some(members[*index].id))
            .collect()
    }

    pub(super) async fn start(&mut self) {
        self.start_in_order(self.members_to_start(), None).await;
    }

    /// Starts the members in `order`, and acquires a lock as soon as a majority runs, before the remaining
    /// members can supply data that this majority has lost. Only the member `older_copy` may fail to start.
    pub(super) async fn start_in_order(&mut self, order: Vec<usize>, older_copy: Option<usize>) {
        let is_bootstrapped = self.last_token > 0;
        for index in order {
            let has_quorum = self.cluster.running().count() > self.cluster.members.len() / 2;
            if is_bootstrapped && has_quorum {
                self.check_grant().await;
            }
            if let Err(error) = self.launch(index).await {
                assert_eq!(Some(index), older_copy, "an intact member does not start: {error}");
            }
        }
    }

    /// Restarts a follower on an older copy of its data, and waits until it fails for that reason. Returns
    /// the directory that it had before.
    pub(super) async fn restore_one(&mut self, index: usize, older: TempDir) -> TempDir {
        self.cluster.stop(index).await;
        let newest = std::mem::replace(&mut self.cluster.dirs[index], older);
        self.launch(index).await.unwrap();
        let reason = tokio::time::timeout(DEADLINE, self.cluster.node(index).failed()).await;
        assert!(reason.expect("the older copy stops").contains("an older copy"));
        newest
    }

    /// Restarts all members in `order`, and asserts that only the one at index `older_copy` refuses to start.
    pub(super) async fn restart_with_older_copy(&mut self, older_copy: usize, order: Vec<usize>) {
        self.stop().await;
        self.down_id = None;
        self.start_in_order(order, Some(older_copy)).await;
        self.check_grant().await;
        assert!(self.cluster.nodes[older_copy].is_none(), "the older copy must refuse to start");
    }

    /// Starts a new member, and makes it a voter.
    pub(super) async fn add(&mut self, id: u64) {
        let index = self.cluster.members.len();
        let member = member_on_free_ports(id);
        self.cluster.members.push(member.clone());
        self.cluster.dirs.push(tempfile::tempdir().unwrap());
        self.cluster.nodes.push(None);
        // After a removal, the new member can have a founder's index, but it must not bootstrap.
        self.cluster.founders = self.cluster.founders.min(index);
        self.launch(index).await.unwrap();

        let cluster = &self.cluster;
        eventually(DEADLINE, "a learner", async || {
            cluster.leader_service().await.add_learner(member.clone()).await.ok()
        })
        .await;
        eventually(DEADLINE, "a voter", async || cluster.leader_service().await.promote(id).await.ok()).await;
    }

    /// Removes a member from the cluster, and returns it if it is still running.
    pub(super) async fn remove(&mut self, index: usize) -> Option<(Node, TempDir)> {
        let cluster = &mut self.cluster;
        let id = cluster.members[index].id;
        eventually(DEADLINE, "the removal", async || {
            let _ = cluster.leader_service().await.remove_member(id).await;
            let status = cluster.leader_service().await.status();
            let is_smaller = status.members.len() < cluster.members.len();
            (status.id != id && !status.changing_members && is_smaller).then_some(())
        })
        .await;

        cluster.members.remove(index);
        let dir = cluster.dirs.remove(index);
        cluster.nodes.remove(index).map(|node| (node, dir))
    }

    /// Waits until each running member has the current addresses of all running members in its log.
    pub(super) async fn wait_for_logged_addresses(&self) {
        let has_current_addresses = |node: &Node| {
            let log = node.consensus.logged_members();
            self.cluster.running().all(|(index, _)| {
                let member = &self.cluster.members[index];
                let record = log.get(&member.id);
                record.is_some_and(|record| {
                    record.peer_addr == member.peer_addr && record.client_url == member.client_url()
                })
            })
        };
        eventually(DEADLINE, "the current addresses in each log", async || {
            self.cluster.running().all(|(_, node)| has_current_addresses(node)).then_some(())
        })
        .await;
    }

    /// Gives a member new ports, and updates everyone's `--member` list from the next start.
    pub(super) fn move_member(&mut self, index: usize) {
        self.member_lists.clear();
        let member = &mut self.cluster.members[index];
        *member = member_on_free_ports(member.id);
    }

    pub(super) fn move_all(&mut self) {
        for index in 0..self.cluster.members.len() {
            self.move_member(index);
        }
    }

    /// Grants a lock with a higher token, and waits until the leader knows that all running members have it.
    pub(super) async fn check_grant(&mut self) {
        let session_id = SessionId::new(Uuid::now_v7());
        let ttl = TtlMs::new(LONG_TTL_MS).unwrap();
        let label = Label::default();
        let lock_names = names(&[&Uuid::now_v7().to_string()]);

        let new_token = eventually(DEADLINE, "a grant that all members have", async || {
            for (index, node) in self.cluster.running() {
                assert_eq!(node.failed().now_or_never(), None, "member {index} has stopped");
            }

            let leader = self.cluster.leader_service().await;
            leader
                .propose(Batching::AtOnce, Command::OpenSession { session_id, ttl, label: label.clone() })
                .await
                .ok()?;
            let response = leader
                .acquire(Batching::AtOnce, session_id, AcquireId::new(1), lock_names.clone(), WaitMs::ZERO)
                .await
                .ok()?;

            let grant_index = leader.status().applied_index;
            let is_running =
                |id| self.cluster.running().any(|(index, _)| self.cluster.members[index].id == id);
            let is_replicated = || {
                let followers = leader.status().replication;
                followers
                    .iter()
                    .all(|follower| !is_running(follower.id) || follower.matched_index >= grant_index)
            };
            // On a timeout, start over, because the leader may have changed.
            testkit::found_within(Duration::from_secs(1), async || is_replicated().then_some(())).await?;
            Some(token(&response))
        })
        .await;

        assert!(new_token > self.last_token, "the token has fallen from {} to {new_token}", self.last_token);
        self.last_token = new_token;
    }
}

/// Copies a data directory recursively.
pub(super) fn copy_dir(dir: &TempDir) -> TempDir {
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
    let new_dir = tempfile::tempdir().unwrap();
    copy(dir.path(), new_dir.path());
    new_dir
}
