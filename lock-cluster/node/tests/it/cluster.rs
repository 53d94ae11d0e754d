//! Test support: extends `testkit`'s cluster with an admin client, sessions and fault injection.
//!
//! The nodes run inside the test's process. A parameter named `at` is a node's zero-based index, and the node
//! at index 0 has id 1.

use std::ffi::OsString;
use std::ops::{Deref, DerefMut};
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use lock_api::AddMember;
use lock_client::{ClientConfig, ClusterClient, LockClient};
use lock_core::{AcquireId, Command, SessionId};
use lock_node::{Batching, Member, Secret};
use reqwest::Method;
use serde_json::Value;
use testkit::{LockCluster, eventually};

use crate::api::{Api, Session};

/// A deadline under one minute, so that a test cannot pass merely because a wait or a session timed out. For
/// example, a waiter that was cancelled must leave the queue before [`WAIT_MAX`] is over.
pub(crate) const BEFORE_EXPIRY: Duration = Duration::from_secs(40);
/// The deadline for the expiry of a session whose TTL is a few seconds.
pub(crate) const EXPIRY_TIMEOUT: Duration = Duration::from_secs(30);
/// The wait for a lock that must be granted. `testkit::DEADLINE` would exceed [`WAIT_MAX`].
pub(crate) const WAIT: Duration = Duration::from_secs(40);
/// The longest lock wait that the cluster allows.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(60);
/// The time to live of a session that must not expire during a test.
pub(crate) const TTL: Duration = Duration::from_secs(300);
pub(crate) const ADMIN_TOKEN: &str = "let me in";

/// A [`LockCluster`] with a peer secret, an admin token, and fault injection enabled.
pub(crate) struct Cluster {
    nodes: LockCluster,
    pub(crate) api: Api,
}

impl Deref for Cluster {
    type Target = LockCluster;
    fn deref(&self) -> &LockCluster {
        &self.nodes
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut LockCluster {
        &mut self.nodes
    }
}

impl Cluster {
    /// Starts `size` members, and waits for a leader.
    pub(crate) async fn start(size: usize) -> Self {
        Self::start_with_guests(size, 0).await
    }

    /// Starts `founders` members, and prepares `guests` more that can [`Cluster::join`] later.
    pub(crate) async fn start_with_guests(founders: usize, guests: usize) -> Self {
        let mut cluster = Self::stopped(founders, guests);
        cluster.start_all().await;
        cluster
    }

    /// Starts a cluster with a long election timeout, for a test that needs the same leader throughout.
    pub(crate) async fn start_steady(size: usize) -> Self {
        let mut cluster = Self::stopped(size, 0);
        cluster.make_steady();
        cluster.start_all().await;
        cluster
    }

    /// Configures the nodes without starting them.
    fn stopped(founders: usize, guests: usize) -> Self {
        let nodes = LockCluster::stopped(founders, guests, |config| {
            config.peer_secret = Secret::new("a secret of peers");
            config.admin_token = Secret::new(ADMIN_TOKEN);
            config.enable_faults = true;
        });
        let mut api = Api::new(nodes.urls());
        api.is_lone_member = founders + guests == 1;
        Self { api, nodes }
    }

    /// Starts a guest on an empty disk and adds it to the cluster.
    pub(crate) async fn join(&mut self, at: usize, role: JoinAs) {
        self.launch(at).await;
        let Member { id, peer_addr, client_addr } = self.member(at).clone();
        let member = AddMember { id, peer_addr, client_addr, voter: role == JoinAs::Voter };
        self.admin().add_member(&member).await.expect("the member is added");
    }

    /// Removes a member and shuts it down.
    pub(crate) async fn remove(&mut self, at: usize) {
        let id = self.member(at).id;
        self.admin().remove_member(id).await.expect("the member is removed");
        if self.runs(at) {
            self.stop(at).await;
        }
    }

    /// Returns the ids of the voters, as the leader knows them.
    pub(crate) async fn voters(&self) -> Vec<u64> {
        let leader = self.leader().await;
        let members = self.node(leader).service().status().members;
        let voters = members.iter().filter(|member| member.voter);
        voters.map(|member| member.id).collect()
    }

    /// Opens a session over plain HTTP, as a curl user would.
    pub(crate) async fn session(&self) -> Session {
        self.session_with_ttl(TTL).await
    }

    pub(crate) async fn session_with_ttl(&self, ttl: Duration) -> Session {
        self.api.open_session(ttl).await
    }

    /// Connects a Rust client, which sends its own keep-alives.
    pub(crate) async fn client(&self, label: &str, ttl: Duration) -> LockClient {
        let config =
            ClientConfig { urls: self.urls(), ttl, label: label.to_owned(), ..ClientConfig::default() };
        LockClient::connect(config).await.expect("a client")
    }

    /// Returns a client that has the admin token.
    pub(crate) fn admin(&self) -> ClusterClient {
        let mut config = ClientConfig::new(self.urls());
        config.token = Some(ADMIN_TOKEN.to_owned());
        ClusterClient::new(config).expect("a client")
    }

    /// Releases ids that were never acquired, so that the cluster has to remember them. This is much faster
    /// than over HTTP.
    pub(crate) async fn use_up_acquire_ids(&self, session: &Session, ids: impl Iterator<Item = u64>) {
        let leader = self.leader().await;
        let service = self.node(leader).service();
        let session_id = SessionId::new(session.id);

        let release = |id| {
            service.propose(Batching::AtOnce, Command::Release { session_id, acquire_id: AcquireId::new(id) })
        };
        for result in join_all(ids.map(release)).await {
            result.expect("a response");
        }
    }

    /// Injects a fault at one of a node's fault points, which `src/faults.rs` lists.
    pub(crate) async fn arm(&self, at: usize, point: &str, effect: Value) {
        let url = format!("{}/v1/faults/{point}", self.url(at));
        let reply = self.api.send_once(Method::PUT, &url, Some(&effect)).await;
        reply.expect("the node responds").expect(200);
    }

    /// Removes the fault that [`Self::arm`] injected.
    pub(crate) async fn disarm(&self, at: usize, point: &str) {
        let url = format!("{}/v1/faults/{point}", self.url(at));
        let reply = self.api.send_once(Method::DELETE, &url, None).await;
        reply.expect("the node responds").expect(204);
    }

    /// Returns the leader's counts of sessions, locks and waiters.
    pub(crate) async fn counts(&self) -> Counts {
        let leader = self.leader().await;
        let status = self.node(leader).service().status();
        Counts { sessions: status.sessions, locks: status.locks, waiters: status.waiters }
    }

    /// Waits until no lock is held or waited for. Sessions may remain open.
    pub(crate) async fn until_all_locks_free(&self) {
        eventually(BEFORE_EXPIRY, "no lock and no waiter", async || {
            let counts = self.counts().await;
            (counts.locks == 0 && counts.waiters == 0).then_some(())
        })
        .await;
    }
}

/// How much state the cluster holds.
#[derive(PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) sessions: usize,
    pub(crate) locks: usize,
    pub(crate) waiters: usize,
}

impl Counts {
    pub(crate) const ZERO: Self = Self { sessions: 0, locks: 0, waiters: 0 };
}

/// The role of a new member. A learner replicates the log, but does not vote.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum JoinAs {
    Voter,
    Learner,
}

/// Returns the flags with which the `lock-node` binary bootstraps a cluster as the member `at`. Its data
/// directory is `root_dir/<id>`.
pub(crate) fn founder_flags(members: &[Member], at: usize, root_dir: &Path) -> Vec<OsString> {
    let id = members[at].id.to_string();
    let mut flags = Vec::from(["--id", &id, "--bootstrap", "--data-dir"].map(OsString::from));
    flags.push(root_dir.join(&id).into());
    for Member { id, peer_addr, client_addr } in members {
        flags.extend(["--member".into(), format!("{id}={peer_addr},{client_addr}").into()]);
    }
    flags
}
