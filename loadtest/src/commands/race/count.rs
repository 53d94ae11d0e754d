//! Runs `--count-command` for the script.
//!
//! A k6 script cannot start a program, so this module serves the command's output on loopback, under a random
//! path. It ignores the request's content, so the shop cannot inject text into the command. The command and
//! its errors may contain a password, and are never printed.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use axum::http::StatusCode;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tokio::task::JoinSet;

pub(super) const TIME_LIMIT: Duration = Duration::from_secs(30);
const OUTPUT_BYTES_MAX: usize = 64 * 1024;

/// The loopback server. Dropping it stops it.
pub(super) struct Server {
    pub(super) url: String,
    _task: JoinSet<std::io::Result<()>>,
}

impl Server {
    pub(super) async fn start(command: String) -> anyhow::Result<Self> {
        let listener =
            TcpListener::bind("127.0.0.1:0").await.context("--count-command: cannot open a port")?;
        let path = format!("/{:x}", rand::random::<u128>());
        let url = format!("http://{}{path}", listener.local_addr()?);
        let answer = async move || {
            let output = output_of(&command, Stdio::piped(), TIME_LIMIT).await;
            output.map_err(|error| (StatusCode::BAD_GATEWAY, format!("--count-command: {error:#}")))
        };
        let routes = axum::Router::new().route(&path, axum::routing::get(answer));
        Ok(Self { url, _task: JoinSet::from_iter([axum::serve(listener, routes).into_future()]) })
    }
}

/// Runs a shell command with a timeout. Returns its output, which is empty unless `stdout` is piped.
pub(super) async fn output_of(command: &str, stdout: Stdio, limit: Duration) -> anyhow::Result<Vec<u8>> {
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).stdin(Stdio::null()).stdout(stdout).stderr(Stdio::null());
    let mut group = ProcessGroup(shell.process_group(0).spawn().context("cannot start `sh`")?);
    let Ok(output) = tokio::time::timeout(limit, group.output()).await else {
        bail!("the command timed out after {limit:?}; it must not prompt for a password");
    };
    output
}

/// A shell in its own process group. Dropping it while it runs kills the whole group.
struct ProcessGroup(Child);

impl ProcessGroup {
    async fn output(&mut self) -> anyhow::Result<Vec<u8>> {
        let mut output = Vec::new();
        if let Some(stdout) = self.0.stdout.take() {
            stdout.take(OUTPUT_BYTES_MAX as u64).read_to_end(&mut output).await?;
        }
        ensure!(
            output.len() < OUTPUT_BYTES_MAX,
            "the command must print one number, but its output is too long"
        );
        let status = self.0.wait().await?;
        ensure!(status.success(), "the command failed ({status}); run it in a shell to see why");
        Ok(output)
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(leader) = self.0.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            // An error means that the processes have already exited.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_command_that_hangs_is_an_error() {
        let error = output_of("sleep 600 | cat", Stdio::piped(), Duration::from_millis(50))
            .await
            .expect_err("a timeout");
        assert!(error.to_string().contains("timed out"), "{error}");
    }
}
