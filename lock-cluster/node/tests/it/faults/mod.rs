//! Real node processes that are killed, frozen or stop reading, and clocks that jump.
//!
//! The simulation (`lock-sim`) tests the protocol under random faults. These tests cover what it replaces
//! with models: signals, sockets, memory and the system's clocks.
//!
//! Their deadlines are generous, so they can run in parallel with other tests. The timing guarantees are
//! checked on virtual clocks: in `cluster_tests::expiry`, and in the simulation's scenario `elections`.

#![allow(clippy::unwrap_used)]

mod client_death;
mod distance;
mod elections;
mod frozen_leader;
mod memory;
mod raw_session;
mod waiting;
mod wall_clock;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lock_api::{ClusterStatus, Role};
use lock_client::{ClientConfig, ClusterClient};
use lock_node::Member;
use serde_json::json;
use tempfile::TempDir;
use testkit::{DEADLINE, eventually, lock_members};
use tokio::process::Child;

use crate::cluster::founder_flags;

const ADMIN_TOKEN: &str = "let me in";
/// The request timeout. If a node is frozen during a request, the test needs time left to ask another.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Three `lock-node` processes. `at` is a node's zero-based index, and the node at index 0 has id 1.
pub(crate) struct Cluster {
    /// Holds the nodes' data directories and log files.
    dir: TempDir,
    members: Vec<Member>,
    nodes: Vec<Child>,
    /// Which nodes are frozen. [`Self::status`] skips them, because a request would hang.
    frozen: [AtomicBool; 3],
    http: reqwest::Client,
}

impl Cluster {
    async fn start() -> Self {
        Self::start_with(|_| Vec::new()).await
    }

    /// Starts each node with the environment variables that `environment` returns for it.
    async fn start_with(environment: impl Fn(usize) -> Vec<(String, String)>) -> Self {
        let http = reqwest::Client::builder().no_proxy().timeout(REQUEST_TIMEOUT).build().unwrap();
        let dir = tempfile::tempdir().unwrap();
        let mut cluster =
            Self { dir, members: lock_members(3), nodes: Vec::new(), frozen: Default::default(), http };

        for at in 0..cluster.members.len() {
            let mut command = testkit::command(env!("CARGO_BIN_EXE_lock-node"));
            command.args(founder_flags(&cluster.members, at, cluster.dir())).arg("--enable-faults");
            command.env("LOCK_NODE_ADMIN_TOKEN", ADMIN_TOKEN).envs(environment(at));
            let log = File::create(cluster.log_file(at)).unwrap();
            command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log).kill_on_drop(true);
            cluster.nodes.push(command.spawn().unwrap());
        }

        cluster.leader().await;
        cluster
    }

    fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Returns the file that receives a node's stdout and stderr.
    fn log_file(&self, at: usize) -> PathBuf {
        self.dir().join(format!("node-{at}.log"))
    }

    fn url(&self, at: usize) -> String {
        self.members[at].client_url()
    }

    fn client_config(&self) -> ClientConfig {
        let mut config = ClientConfig::new(self.members.iter().map(Member::client_url));
        config.token = Some(ADMIN_TOKEN.to_owned());
        config
    }

    fn cluster_client(&self) -> ClusterClient {
        ClusterClient::new(self.client_config()).unwrap()
    }

    fn process_ids(&self) -> Vec<u32> {
        self.nodes.iter().filter_map(Child::id).collect()
    }

    /// Freezes a node with SIGSTOP. Its connections stay open.
    fn freeze(&self, at: usize) {
        self.frozen[at].store(true, Ordering::Relaxed);
        self.signal(at, "STOP");
    }

    /// Resumes a frozen node.
    fn thaw(&self, at: usize) {
        self.signal(at, "CONT");
        self.frozen[at].store(false, Ordering::Relaxed);
    }

    fn signal(&self, at: usize, signal: &str) {
        testkit::signal(self.nodes[at].id().expect("the node runs"), signal);
    }

    /// Returns the status of a node, or `None` if it is frozen or does not respond.
    async fn status(&self, at: usize) -> Option<ClusterStatus> {
        if self.frozen[at].load(Ordering::Relaxed) {
            return None;
        }
        let response = self.http.get(format!("{}/v1/cluster", self.url(at))).send().await;
        response.ok()?.json().await.ok()
    }

    /// Waits for a leader. If two nodes claim to lead, returns the one with the higher term.
    async fn leader(&self) -> usize {
        eventually(DEADLINE, "a leader", async || {
            let mut claims = Vec::new();
            for at in 0..self.nodes.len() {
                let Some(status) = self.status(at).await else { continue };
                if status.role == Role::Leader {
                    claims.push((status.term, at));
                }
            }
            let (_term, leader) = claims.into_iter().max()?;
            Some(leader)
        })
        .await
    }

    /// Injects a fault at one of a node's fault points, which `src/faults.rs` lists.
    async fn arm(&self, at: usize, point: &str, effect: &str) {
        let url = format!("{}/v1/faults/{point}", self.url(at));
        let rule = json!({ "effect": effect, "percent": 100, "seed": 0 });
        let response = self.http.put(url).bearer_auth(ADMIN_TOKEN).json(&rule).send().await.unwrap();
        assert!(response.status().is_success(), "{response:?}");
    }

    /// Removes the fault that [`Self::arm`] injected.
    async fn disarm(&self, at: usize, point: &str) {
        let url = format!("{}/v1/faults/{point}", self.url(at));
        let response = self.http.delete(url).bearer_auth(ADMIN_TOKEN).send().await.unwrap();
        assert!(response.status().is_success(), "{response:?}");
    }

    /// Waits until the leader reports no sessions, locks or waiters.
    async fn until_nothing_is_left(&self) {
        eventually(DEADLINE, "nothing to be left", async || {
            let status = self.status(self.leader().await).await?;
            (status.sessions == 0 && status.locks == 0 && status.waiters == 0).then_some(())
        })
        .await;
    }
}
