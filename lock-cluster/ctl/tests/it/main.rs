//! Runs the `lockctl` binary against a real member.
//!
//! Most long-running test commands read their stdin, so they exit when the test closes it, even by panicking.
//! Scripts pass stdin to background jobs with `exec 3<&0`, because a shell gives those `/dev/null`.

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

/// A timeout shorter than the default lock wait, `sleep 60` and [`TTL_LONG`], so that a test cannot pass just
/// because one of those ran out.
const SHORT_DEADLINE: Duration = Duration::from_secs(30);
/// The time to live of a session that must not expire during a test.
const TTL_LONG: &str = "120s";
/// The TTL for a lock that the test breaks. Its holder finds out from a keep-alive, within a third of this
/// time.
const TTL_BROKEN: &str = "6s";
/// The TTL for a session that the test lets expire. Long enough to survive a two-second stall.
const TTL_SHORT: &str = "4s";
const LOCKCTL: &str = env!("CARGO_BIN_EXE_lockctl");
const ADMIN_TOKEN: &str = "let me in";

// The exit codes that `lockctl --help` documents.
const EXIT_FAILURE: i32 = 1;
const EXIT_USAGE: i32 = 2;
const EXIT_UNAVAILABLE: i32 = 69;
const EXIT_LOCK_LOST: i32 = 70;
const EXIT_NOT_ACQUIRED: i32 = 75;

/// A one-member cluster, with helpers to run `lockctl` against it.
struct Shell {
    /// Also has a spare member (a guest), which is not started.
    cluster: LockCluster,
}

impl Shell {
    async fn start() -> Self {
        Self::start_with(|_| {}).await
    }

    async fn start_with(configure: impl Fn(&mut NodeConfig)) -> Self {
        let cluster = LockCluster::start_with_guests(1, 1, |config| {
            config.admin_token = Secret::new(ADMIN_TOKEN);
            // The guest learns about the first member when it is added.
            config.members.retain(|member| member.id == config.id);
            configure(config);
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

    /// Like `command`, but launches `lockctl` through a wrapper program such as `env`.
    fn wrapped_command(&self, wrapper: &[&str], args: &[&str]) -> Command {
        let mut command = testkit::command(wrapper[0]);
        command.args(&wrapper[1..]).arg(LOCKCTL).args(args);
        with_cluster(command, self.url())
    }

    async fn run(&self, args: &[&str]) -> Output {
        self.command(args).output().await.expect("lockctl starts")
    }

    /// Runs `lockctl --json`, asserts that it succeeds, and parses its output.
    async fn json(&self, args: &[&str]) -> Value {
        let args: Vec<&str> = ["--json"].iter().chain(args).copied().collect();
        let output = self.run(&args).await;
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice(&output.stdout).expect("JSON")
    }

    /// Runs a script under a lock, and waits until it prints `held`. Returns the process and its stdin.
    async fn hold(&self, name: &str, ttl: &str, script: &str) -> (Child, ChildStdin) {
        let args = ["lock", name, "--ttl", ttl, "--", "sh", "-c", script];
        spawn_holder(self.command(&args)).await
    }
}

/// Spawns a command and waits until it prints `held`. Returns its stdin separately, because `Child::wait`
/// would close it.
async fn spawn_holder(mut command: Command) -> (Child, ChildStdin) {
    let mut holder = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("lockctl starts");

    let stdout = holder.stdout.take().expect("a pipe");
    let mut lines = BufReader::new(stdout).lines();
    let line = tokio::time::timeout(DEADLINE, lines.next_line()).await;
    let line = line.expect("a line in time").expect("readable output");
    assert_eq!(line.as_deref(), Some("held"));

    let stdin = holder.stdin.take().expect("a pipe");
    (holder, stdin)
}

/// Waits up to `deadline` for `lockctl` to exit. Returns its exit code, or `None` if a signal killed it.
async fn wait_for_exit(lockctl: &mut Child, deadline: Duration) -> Option<i32> {
    let status = tokio::time::timeout(deadline, lockctl.wait()).await.expect("lockctl exits in time");
    status.expect("an exit status").code()
}

/// Builds a `lockctl` command for the cluster at `url`.
fn lockctl(url: &str, args: &[&str]) -> Command {
    let mut command = testkit::command(LOCKCTL);
    command.args(args);
    with_cluster(command, url)
}

/// Sets the cluster's URL and admin token, and kills the process on drop.
fn with_cluster(mut command: Command, url: &str) -> Command {
    command.env("LOCK_URLS", url).env("LOCK_ADMIN_TOKEN", ADMIN_TOKEN).stdin(Stdio::null());
    command.kill_on_drop(true);
    command
}

/// Whether a process is running. Zombies do not count.
fn is_alive(pid: &str) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", pid.trim())).unwrap_or_default();
    // The state follows the name, which is in parentheses and may contain parentheses itself (proc(5)).
    let state = stat.rsplit(") ").next().and_then(|rest| rest.chars().next());
    // Z is a zombie, and X is a dead process.
    state.is_some_and(|state| !matches!(state, 'Z' | 'X'))
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
