//! Runs the user's count and reset commands. A command and its stderr may contain a password, and are never
//! printed.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};

/// How long a count command or a reset may take.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
const OUTPUT_BYTES_MAX: usize = 64 * 1024;

/// Runs a shell command with a timeout. Returns its output, which is empty unless `stdout` is piped.
pub(super) async fn run_shell(command: &str, stdout: Stdio, timeout: Duration) -> anyhow::Result<Vec<u8>> {
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).stdin(Stdio::null()).stdout(stdout).stderr(Stdio::null());
    // Start a new process group, so that a timeout also kills the shell's children.
    let leader = shell.process_group(0).spawn().context("cannot start `sh`")?;
    let mut group = ProcessGroup { leader };

    let Ok(output) = tokio::time::timeout(timeout, group.output()).await else {
        bail!("the command timed out after {timeout:?}; it must not prompt for a password");
    };
    output
}

/// A shell in its own process group. Dropping it while it runs kills the whole group.
struct ProcessGroup {
    leader: Child,
}

impl ProcessGroup {
    async fn output(&mut self) -> anyhow::Result<Vec<u8>> {
        let mut output = Vec::new();
        if let Some(stdout) = self.leader.stdout.take() {
            stdout.take(OUTPUT_BYTES_MAX as u64).read_to_end(&mut output).await?;
        }
        ensure!(
            output.len() < OUTPUT_BYTES_MAX,
            "the command must print one number, but its output is too long"
        );

        let status = self.leader.wait().await?;
        ensure!(status.success(), "the command failed ({status}); run it in a shell to see why");
        Ok(output)
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(leader) = self.leader.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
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
        let error = run_shell("sleep 600 | cat", Stdio::piped(), Duration::from_millis(50))
            .await
            .expect_err("a timeout");
        assert!(error.to_string().contains("timed out"), "{error}");
    }
}
