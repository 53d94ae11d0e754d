//! Real node processes that are killed, frozen or stop reading, and clocks that jump.
//!
//! The simulation (`lock-sim`) tests the protocol under random faults. These tests cover what it replaces
//! with models: signals, sockets, memory and the system's clocks. Each protects one guarantee.
//!
//! No test here limits how long something takes, so they can run beside any other test. The timing guarantees
//! are checked on virtual clocks: in `cluster_tests::expiry`, and in the simulation's scenario `elections`.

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

/// Three `lock-node` processes, numbered from 0; node 0 has the id 1.
pub(crate) struct Cluster {
    dir: TempDir,
    members: Vec<Member>,
    nodes: Vec<Child>,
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
            let log = File::create(cluster.log(at)).unwrap();
            command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log).kill_on_drop(true);
            cluster.nodes.push(command.spawn().unwrap());
        }
        cluster.leader().await;
        cluster
    }

    fn dir(&self) -> &Path {
        self.dir.path()
    }

    fn log(&self, at: usize) -> PathBuf {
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
        let answer = self.http.get(format!("{}/v1/cluster", self.url(at))).send().await;
        answer.ok()?.json().await.ok()
    }

    /// Waits for a leader. If two nodes claim to lead, returns the one with the higher term.
    async fn leader(&self) -> usize {
        eventually(DEADLINE, "a leader", async || {
            let mut leader = None;
            for at in 0..self.nodes.len() {
                let status = self.status(at).await.filter(|status| status.role == Role::Leader);
                leader = leader.max(status.map(|status| (status.term, at)));
            }
            leader.map(|(_, at)| at)
        })
        .await
    }

    /// Arms a fault point of a node.
    async fn arm(&self, at: usize, point: &str, effect: &str) {
        let url = format!("{}/v1/faults/{point}", self.url(at));
        let rule = json!({ "effect": effect, "percent": 100, "seed": 0 });
        let answer = self.http.put(url).bearer_auth(ADMIN_TOKEN).json(&rule).send().await.unwrap();
        assert!(answer.status().is_success(), "{answer:?}");
    }

    async fn disarm(&self, at: usize, point: &str) {
        let url = format!("{}/v1/faults/{point}", self.url(at));
        let answer = self.http.delete(url).bearer_auth(ADMIN_TOKEN).send().await.unwrap();
        assert!(answer.status().is_success(), "{answer:?}");
    }

    /// Waits until the leader reports no sessions, locks and waiters.
    async fn until_nothing_is_left(&self) {
        eventually(DEADLINE, "nothing to be left", async || {
            let status = self.status(self.leader().await).await?;
            ((status.sessions, status.locks, status.waiters) == (0, 0, 0)).then_some(())
        })
        .await;
    }
}
