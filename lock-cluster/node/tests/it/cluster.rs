//! Test support: extends `testkit`'s cluster with an admin client, sessions and fault injection.

use std::ffi::OsString;
use std::ops::{Deref, DerefMut};
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use lock_api::AddMember;
use lock_client::{ClientConfig, ClusterClient, LockClient};
use lock_core::{AcquireId, Command, SessionId};
use lock_node::{Member, Secret};
use reqwest::Method;
use serde_json::Value;
use testkit::{LockCluster, eventually};

use crate::api::{Api, Session};

/// The deadline for a condition that a one-minute timeout would make true anyway. For example, a waiter that
/// was cancelled must leave the queue before [`WAIT_MAX`] is over.
pub(crate) const BEFORE_EXPIRY: Duration = Duration::from_secs(40);
/// A session with a time to live of a few seconds must have ended after this time.
pub(crate) const EXPIRES_WITHIN: Duration = Duration::from_secs(30);
/// The wait for a lock that must be granted. `testkit::DEADLINE` would exceed [`WAIT_MAX`].
pub(crate) const WAIT: Duration = Duration::from_secs(40);
/// The longest lock wait that the cluster allows.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(60);
/// The time to live of a session that must not expire during a test.
pub(crate) const TTL: Duration = Duration::from_secs(300);
pub(crate) const ADMIN_TOKEN: &str = "let me in";

/// A [`LockCluster`] with secrets and faults.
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
    pub(crate) async fn start(size: usize) -> Self {
        Self::start_with_guests(size, 0).await
    }

    /// Starts `founders` members, and prepares `guests` more that can [`Cluster::join`] later.
    pub(crate) async fn start_with_guests(founders: usize, guests: usize) -> Self {
        let mut cluster = Self::stopped(founders, guests);
        cluster.start_all().await;
        cluster
    }

    /// For a test that needs the same leader throughout: see [`LockCluster::make_steady`].
    pub(crate) async fn start_steady(size: usize) -> Self {
        let mut cluster = Self::stopped(size, 0);
        cluster.make_steady();
        cluster.start_all().await;
        cluster
    }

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
    pub(crate) async fn join(&mut self, at: usize, voter: bool) {
        self.launch(at).await;
        let Member { id, peer_addr, client_addr } = self.member(at).clone();
        let member = AddMember { id, peer_addr, client_addr, voter };
        self.admin().add_member(&member).await.expect("it is taken in");
    }

    /// Removes a member and shuts it down.
    pub(crate) async fn remove(&mut self, at: usize) {
        let id = self.member(at).id;
        self.admin().remove_member(id).await.expect("it is removed");
        if self.runs(at) {
            self.stop(at).await;
        }
    }

    /// The voters, as the leader knows them.
    pub(crate) async fn voters(&self) -> Vec<u64> {
        let leader = self.leader().await;
        let members = self.node(leader).service().status().members;
        let voters = members.iter().filter(|member| member.voter);
        voters.map(|member| member.id).collect()
    }

    /// Opens a session over plain HTTP, as a curl user would.
    pub(crate) async fn session(&self) -> Session {
        self.session_with(TTL).await
    }

    pub(crate) async fn session_with(&self, ttl: Duration) -> Session {
        self.api.open_session(ttl).await
    }

    pub(crate) async fn client(&self, label: &str, ttl: Duration) -> LockClient {
        let config =
            ClientConfig { urls: self.urls(), ttl, label: label.to_owned(), ..ClientConfig::default() };
        LockClient::connect(config).await.expect("a client")
    }

    pub(crate) fn admin(&self) -> ClusterClient {
        let mut config = ClientConfig::new(self.urls());
        config.token = Some(ADMIN_TOKEN.to_owned());
        ClusterClient::new(config).expect("a client")
    }

    /// Releases ids that were never acquired, so that the cluster has to remember them. This is much faster
    /// than over HTTP.
    pub(crate) async fn use_up(&self, session: &Session, ids: impl Iterator<Item = u64>) {
        let (service, session_id) = (self.node(self.leader().await).service(), SessionId::new(session.id));
        let release = |id| service.propose(Command::Release { session_id, acquire_id: AcquireId::new(id) });
        for answer in join_all(ids.map(release)).await {
            answer.expect("an answer");
        }
    }

    /// Arms a fault point of a node.
    pub(crate) async fn arm(&self, at: usize, point: &str, effect: Value) {
        let url = format!("{}/v1/faults/{point}", self.url(at));
        let reply = self.api.once(Method::PUT, &url, Some(&effect)).await;
        reply.expect("the node answers").expect(200);
    }

    /// Disarms a fault point of a node.
    pub(crate) async fn disarm(&self, at: usize, point: &str) {
        let url = format!("{}/v1/faults/{point}", self.url(at));
        let reply = self.api.once(Method::DELETE, &url, None).await;
        reply.expect("the node answers").expect(204);
    }

    /// Returns the leader's counts of sessions, locks and waiters.
    pub(crate) async fn counts(&self) -> (usize, usize, usize) {
        let leader = self.leader().await;
        let status = self.node(leader).service().status();
        (status.sessions, status.locks, status.waiters)
    }

    /// Waits until nothing is held or waited for.
    pub(crate) async fn nothing_is_left(&self) {
        eventually(BEFORE_EXPIRY, "no lock and no waiter", async || {
            let (_, locks, waiters) = self.counts().await;
            ((locks, waiters) == (0, 0)).then_some(())
        })
        .await;
    }
}

/// Returns the flags with which the program `lock-node` bootstraps a cluster as the member `at`. Its files
/// are in `dirs/<id>`.
pub(crate) fn founder_flags(members: &[Member], at: usize, dirs: &Path) -> Vec<OsString> {
    let id = members[at].id.to_string();
    let mut flags = Vec::from(["--id", &id, "--bootstrap", "--data-dir"].map(OsString::from));
    flags.push(dirs.join(&id).into());
    for Member { id, peer_addr, client_addr } in members {
        flags.extend(["--member".into(), format!("{id}={peer_addr},{client_addr}").into()]);
    }
    flags
}
