//! `lockctl` as a shell runs it, against a real node.
//!
//! What it runs here ends with its standard input, whose other end the test holds: so it ends with the test,
//! however that ends. (`exec 3<&0`: a shell gives what it starts in the background another input.)

mod admin;
mod backup;
mod clock_jumps;
mod descendants;
mod exit_codes;
mod input;
mod lock;
mod lost;
mod passwords;
mod signals;
mod status;

use std::process::{Output, Stdio};
use std::time::Duration;

use lock_node::{NodeConfig, Secret};
use serde_json::Value;
use testkit::{DEADLINE, LockCluster};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStdin, Command};

/// The deadline for what would also happen when a wait, a `sleep 60` or [`TTL_LONG`] is over.
const BEFORE_EXPIRY: Duration = Duration::from_secs(30);
/// The time to live of a session that must not expire during a test.
const TTL_LONG: &str = "120s";
/// For a lock that the test breaks. Its holder learns of that with a keep-alive, after a third of this time.
const TTL_BROKEN: &str = "6s";
/// For a session whose end the test waits for. Until then, it survives a stall of two seconds.
const TTL_SHORT: &str = "4s";
const LOCKCTL: &str = env!("CARGO_BIN_EXE_lockctl");
const ADMIN_TOKEN: &str = "let me in";

/// One node, and the means to run `lockctl` against it.
struct Shell {
    /// The node, and a guest that is not started.
    cluster: LockCluster,
}

impl Shell {
    async fn start() -> Self {
        Self::start_with(|_| {}).await
    }

    async fn start_with(change: impl Fn(&mut NodeConfig)) -> Self {
        let cluster = LockCluster::start_with_guests(1, 1, |config| {
            config.admin_token = Secret::new(ADMIN_TOKEN);
            // The guest learns the other member when it is added.
            config.members.retain(|member| member.id == config.id);
            change(config);
        })
        .await;
        testkit::wait_ready(DEADLINE, &cluster.url(0)).await;
        Self { cluster }
    }

    fn url(&self) -> &str {
        self.cluster.node(0).client_url()
    }

    fn command(&self, args: &[&str]) -> Command {
        lockctl(self.url(), args)
    }

    /// The same, started by another program that has its say before.
    fn command_by(&self, starter: &[&str], args: &[&str]) -> Command {
        let mut command = testkit::command(starter[0]);
        command.args(&starter[1..]).arg(LOCKCTL).args(args);
        at(command, self.url())
    }

    async fn run(&self, args: &[&str]) -> Output {
        self.command(args).output().await.expect("it runs")
    }

    async fn json(&self, args: &[&str]) -> Value {
        let args: Vec<&str> = ["--json"].iter().chain(args).copied().collect();
        let output = self.run(&args).await;
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice(&output.stdout).expect("JSON")
    }

    /// Runs a script under a lock, and waits until it says that it holds. With its input.
    async fn hold(&self, name: &str, ttl: &str, script: &str) -> (Child, ChildStdin) {
        let args = ["lock", name, "--ttl", ttl, "--", "sh", "-c", script];
        held(self.command(&args)).await
    }
}

/// Starts a command that says `held` when it holds its lock. Its input is taken from it: to wait for it would
/// close that.
async fn held(mut command: Command) -> (Child, ChildStdin) {
    let mut holder = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
    let stdout = holder.stdout.take().expect("a pipe");
    let mut lines = BufReader::new(stdout).lines();
    let line = tokio::time::timeout(DEADLINE, lines.next_line()).await;
    let line = line.expect("it says so in time").expect("it can be read");
    assert_eq!(line.as_deref(), Some("held"));
    let input = holder.stdin.take().expect("a pipe");
    (holder, input)
}

fn lockctl(url: &str, args: &[&str]) -> Command {
    let mut command = testkit::command(LOCKCTL);
    command.args(args);
    at(command, url)
}

/// Tells `lockctl` where its cluster is.
fn at(mut command: Command, url: &str) -> Command {
    command.env("LOCK_URLS", url).env("LOCK_ADMIN_TOKEN", ADMIN_TOKEN).stdin(Stdio::null());
    command.kill_on_drop(true);
    command
}

/// Whether a process is running. A process that has ended may still exist until its parent has noticed.
fn is_alive(pid: &str) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", pid.trim())).unwrap_or_default();
    // The state follows the name, which is in brackets and may contain brackets itself (proc(5)).
    let state = stat.rsplit(") ").next().and_then(|rest| rest.chars().next());
    state.is_some_and(|state| !"ZX".contains(state))
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
