//! The `lock-node` binary under hostile clients, wrong tokens, failing disks, bad networks and operator
//! mistakes.
//!
//! Nodes are processes here, because the tests look at their logs, their open files and their exit codes.

mod abuse;
mod disk;
mod folders;
mod logs;
mod mixed;
mod network;
mod readiness;
mod replacing;
mod split_brain;
mod tokens;

use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};

use lock_api::ClusterStatus;
use lock_client::{ClientConfig, ClusterClient, LockClient};
use lock_node::Member;
use tempfile::TempDir;
use testkit::{DEADLINE, eventually, lock_members};
use tokio::process::{Child, Command};

use crate::cluster::{TTL, WAIT, founder_flags};

const PEER_SECRET: &str = "only-the-members-know";
const ADMIN_TOKEN: &str = "what-administrators-say";
const CLIENT_TOKEN: &str = "what-clients-say";

/// A cluster of `lock-node` processes, each with a log file. `at` is a node's zero-based index.
struct Fleet {
    members: Vec<Member>,
    /// Holds the nodes' data directories and log files.
    root_dir: TempDir,
    /// `None` while a node is stopped.
    nodes: Vec<Option<Child>>,
    /// Environment variables for the nodes that are started from now on.
    environment: Vec<(String, String)>,
    /// The open-file limit for the nodes that are started from now on.
    open_files_max: Option<u64>,
}

impl Fleet {
    /// Prepares three nodes, without starting them.
    fn new() -> Self {
        Self::with_size(3)
    }

    fn with_size(size: usize) -> Self {
        Self {
            members: lock_members(size),
            root_dir: tempfile::tempdir().expect("a temporary directory"),
            nodes: (0..size).map(|_| None).collect(),
            environment: vec![("LOCK_NODE_PEER_SECRET".to_owned(), PEER_SECRET.to_owned())],
            open_files_max: None,
        }
    }

    fn set_env(&mut self, variable: &str, value: &str) {
        self.environment.push((variable.to_owned(), value.to_owned()));
    }

    /// Starts the stopped nodes, and waits until all know a leader.
    async fn start_all(&mut self) {
        for at in 0..self.nodes.len() {
            if self.nodes[at].is_none() {
                self.start(at, &[]);
            }
        }
        for at in 0..self.nodes.len() {
            self.until_ready(at).await;
        }
    }

    /// Starts a node with these additional flags. Does not wait until it is ready.
    fn start(&mut self, at: usize, flags: &[String]) {
        let command = self.command(at, flags);
        self.spawn(at, command);
    }

    /// Starts a node without `--member`, and without `--bootstrap` unless that is among the flags.
    fn start_without_member_list(&mut self, at: usize, flags: &[&str]) {
        let Member { id, peer_addr, client_addr } = &self.members[at];
        let mut command = testkit::command(env!("CARGO_BIN_EXE_lock-node"));
        command.args(["--id", &id.to_string(), "--peer-addr", peer_addr, "--client-addr", client_addr]);
        command.arg("--data-dir").arg(self.data_dir(at)).args(flags).envs(self.environment.clone());
        self.spawn(at, command);
    }

    /// Runs `command` as the node `at`, and appends its stderr to that node's log file.
    fn spawn(&mut self, at: usize, mut command: Command) {
        let log = std::fs::File::options().create(true).append(true).open(self.log_file(at));
        command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log.expect("a file for its log"))
            .kill_on_drop(true);
        self.nodes[at] = Some(command.spawn().expect("the node starts"));
    }

    /// Builds a node's command line. With an open-file limit, a shell sets the limit and then runs the node.
    fn command(&self, at: usize, flags: &[String]) -> Command {
        let program = env!("CARGO_BIN_EXE_lock-node");
        let mut command = match self.open_files_max {
            None => testkit::command(program),
            Some(files) => {
                let mut shell = testkit::command("sh");
                shell.args(["-c", &format!("ulimit -n {files}; exec \"$0\" \"$@\""), program]);
                shell
            }
        };
        command
            .args(founder_flags(&self.members, at, self.root_dir.path()))
            .args(["--log-format", "json"])
            .args(flags)
            .envs(self.environment.iter().map(|(variable, value)| (variable, value)));
        command
    }

    /// Appends a node's command line and environment to `wrapper`, a program such as `sh` that runs the node.
    fn wrap_command(&self, at: usize, wrapper: &mut Command) {
        let node = self.command(at, &[]);
        let node = node.as_std();
        wrapper.arg(node.get_program()).args(node.get_args());
        wrapper.envs(node.get_envs().filter_map(|(name, value)| Some((name, value?))));
    }

    /// Kills a node with SIGKILL.
    async fn kill(&mut self, at: usize) {
        let mut node = self.nodes[at].take().expect("the node is running");
        node.kill().await.expect("the node is killed");
    }

    async fn kill_all(&mut self) {
        for mut node in self.nodes.iter_mut().filter_map(Option::take) {
            node.kill().await.expect("the node is killed");
        }
    }

    /// Waits for a node to exit by itself.
    async fn wait_for_exit(&mut self, at: usize) -> ExitStatus {
        let mut node = self.nodes[at].take().expect("the node is running");
        let result = tokio::time::timeout(DEADLINE, node.wait()).await;
        result.expect("the node exits in time").expect("an exit status")
    }

    fn is_running(&mut self, at: usize) -> bool {
        let node = self.nodes[at].as_mut().expect("the node was started");
        node.try_wait().expect("the process status").is_none()
    }

    async fn until_ready(&self, at: usize) {
        testkit::wait_ready(DEADLINE, &self.url(at)).await;
    }

    fn pid(&self, at: usize) -> u32 {
        let node = self.nodes[at].as_ref().expect("the node is running");
        node.id().expect("a process id")
    }

    fn url(&self, at: usize) -> String {
        self.members[at].client_url()
    }

    fn urls(&self) -> Vec<String> {
        self.members.iter().map(Member::client_url).collect()
    }

    fn data_dir(&self, at: usize) -> PathBuf {
        self.root_dir.path().join(self.members[at].id.to_string())
    }

    fn log_file(&self, at: usize) -> PathBuf {
        self.root_dir.path().join(format!("{}.log", self.members[at].id))
    }

    fn log(&self, at: usize) -> String {
        std::fs::read_to_string(self.log_file(at)).unwrap_or_default()
    }

    /// Waits until one of these nodes has logged `message`.
    async fn until_logged(&self, nodes: &[usize], message: &str) {
        eventually(DEADLINE, message, async || {
            nodes.iter().any(|at| self.log(*at).contains(message)).then_some(())
        })
        .await;
    }

    fn client_config(&self, token: Option<&str>) -> ClientConfig {
        let mut config = ClientConfig::new(self.urls());
        config.ttl = TTL;
        config.token = token.map(str::to_owned);
        config
    }

    async fn client(&self) -> LockClient {
        let config = self.client_config(None);
        LockClient::connect(config).await.expect("a session")
    }

    /// Waits for a leader, and returns its index.
    async fn leader(&self) -> usize {
        let cluster = ClusterClient::new(self.client_config(Some(ADMIN_TOKEN))).expect("a client");
        crate::process::wait_for_leader(&cluster, DEADLINE).await
    }

    async fn status(&self, at: usize) -> ClusterStatus {
        let cluster = ClusterClient::new(self.client_config(None)).expect("a client");
        cluster.status_of(&self.url(at)).await.expect("a status").status
    }

    /// Asserts that the cluster grants locks.
    async fn assert_grants(&self) {
        let client = self.client().await;
        let grant = client.acquire(&["a gate".to_owned()], WAIT).await.expect("granted");
        grant.release().await.expect("released");
        client.close().await;
    }
}
