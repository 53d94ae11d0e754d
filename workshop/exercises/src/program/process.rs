//! Runs the learner's program in its own process group, and captures its output.

use std::io;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};

use super::{Program, RunError};

/// The limit on one run's standard output and standard error combined.
pub(crate) const OUTPUT_BYTES_MAX: usize = 1 << 20;
/// How much of the end of the output the learner sees.
const SHOWN_BYTES_MAX: usize = 2_000;
const SHOWN_LINES_MAX: usize = 20;

/// A running program. Dropping it kills its whole process group.
pub(super) struct Process {
    child: Child,
    /// The process group's id, until the group has been killed.
    group: Option<Pid>,
    /// Receives both standard output and standard error.
    pipe: pipe::Receiver,
    output: Vec<u8>,
}

impl Process {
    /// Starts the program with these additional environment variables.
    pub(super) fn start(program: &Program, variables: &[(&str, &str)]) -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        let pipe = pipe::Receiver::from_owned_fd(reader.into())?;
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let mut command = Command::new(&program.name);
        command.args(&program.args).envs(variables.iter().copied());

        // A proxy cannot reach the judge, and not every client reads `no_proxy`.
        for proxy in ["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"] {
            command.env_remove(proxy);
        }
        for no_proxy in ["no_proxy", "NO_PROXY"] {
            let hosts = std::env::var(no_proxy).unwrap_or_else(|_| "localhost".into());
            command.env(no_proxy, format!("127.0.0.1,{hosts}"));
        }

        // Otherwise the output of a Python program that hangs stays in its buffer.
        command.env("PYTHONUNBUFFERED", "1");
        // Force a rebuild even if a source file was replaced by an older one. Cargo misses that, but tracks
        // this variable because shop.rs reads it.
        command.env("SOURCES_STAMP", program.sources_stamp.to_string());

        command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
        let child = command.process_group(0).kill_on_drop(true).spawn()?;
        let group = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        Ok(Self { child, group, pipe, output: Vec::new() })
    }

    /// Collects the output until the process exits. Cancel-safe.
    pub(super) async fn wait(&mut self) -> Result<(), RunError> {
        let mut status = None;
        while status.is_none() && !self.exceeds_output_limit() {
            tokio::select! {
                Ok(1..) = self.pipe.read_buf(&mut self.output) => {}
                exit = self.child.wait() => status = Some(exit.map_err(RunError::Io)?),
            }
        }

        self.kill_group();
        self.read_available();
        match status {
            None => Err(RunError::TooMuchOutput),
            Some(_) if self.exceeds_output_limit() => Err(RunError::TooMuchOutput),
            Some(status) if status.success() => Ok(()),
            Some(status) => Err(RunError::Crashed(status)),
        }
    }

    /// Returns the last lines, without characters that would control the terminal.
    pub(super) fn output_tail(&mut self) -> String {
        self.read_available();

        let first_byte = self.output.len().saturating_sub(SHOWN_BYTES_MAX);
        let text = String::from_utf8_lossy(&self.output[first_byte..]);
        let text = text.replace(|c: char| c.is_control() && c != '\n' && c != '\t', "");

        let lines: Vec<_> = text.trim_end().lines().collect();
        let first_line = lines.len().saturating_sub(SHOWN_LINES_MAX);
        lines[first_line..].join("\n")
    }

    /// Reads buffered output without waiting for EOF, because a child process may keep the pipe open.
    fn read_available(&mut self) {
        let mut buffer = [0; 8192];
        while !self.exceeds_output_limit()
            && let Ok(length @ 1..) = rustix::io::read(&self.pipe, &mut buffer)
        {
            self.output.extend_from_slice(&buffer[..length]);
        }
    }

    fn exceeds_output_limit(&self) -> bool {
        self.output.len() > OUTPUT_BYTES_MAX
    }

    fn kill_group(&mut self) {
        // Kill only once, because the group id may be reused afterwards.
        if let Some(group) = self.group.take() {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill_group();
    }
}
