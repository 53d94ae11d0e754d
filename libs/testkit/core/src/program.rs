//! [`Program`]: a child process that a test can start, pause, stop and kill.
//!
//! Each line that it prints is copied to the test's output, prefixed with the program's name. Dropping a
//! [`Program`] kills it.

use std::{
    ffi::OsStr,
    process::{ExitStatus, Stdio},
    time::Duration,
};

use anyhow::Context as _;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, BufReader},
    process::{Child, Command},
    sync::watch,
};

use crate::{DEADLINE, binary, signals};

/// A running program.
#[derive(Debug)]
pub struct Program {
    name: String,
    child: Child,
    /// The URL in the line `ready <url>`, once the program has printed it.
    ready_url: watch::Receiver<Option<String>>,
}

/// Returns this many free ports on 127.0.0.1.
///
/// # Panics
/// If there are too few.
pub fn free_ports(count: usize) -> Vec<u16> {
    crate::allow_many_files();
    // The test is about to start servers, so machine stalls matter from now on.
    crate::stalls::start_watchdog();
    kit_host::free_ports(count).expect("enough free ports")
}

impl Program {
    /// Starts a program of this workspace. `name` marks its output, for example "inventory-2".
    pub fn start<A: AsRef<OsStr>>(name: &str, program: &str, args: impl IntoIterator<Item = A>) -> Self {
        let mut command = crate::command(binary(program));
        command.args(args);
        Self::spawn(name, command).unwrap_or_else(|error| panic!("{error:#}"))
    }

    /// Starts any [`command`](crate::command()).
    pub fn spawn(name: &str, mut command: Command) -> anyhow::Result<Self> {
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().with_context(|| format!("cannot start {name}"))?;

        let (ready_tx, ready_url) = watch::channel(None);
        let stdout = child.stdout.take().context("stdout is a pipe")?;
        let stderr = child.stderr.take().context("stderr is a pipe")?;
        tokio::spawn(forward_output(name.to_owned(), stdout, Some(ready_tx)));
        tokio::spawn(forward_output(name.to_owned(), stderr, None));

        Ok(Self { name: name.to_owned(), child, ready_url })
    }

    /// Waits for the line `ready <url>` on stdout and returns the URL.
    ///
    /// # Panics
    /// If the line does not come in time, or if the program ends before that.
    pub async fn ready(&mut self, timeout: Duration) -> String {
        let name = &self.name;
        match tokio::time::timeout(timeout, self.ready_url.wait_for(Option::is_some)).await {
            Ok(Ok(url)) => url.clone().expect("the URL is there"),
            Ok(Err(_closed)) => panic!("{name} exited before it was ready"),
            Err(_elapsed) => panic!("{name} was not ready within {timeout:?}"),
        }
    }

    /// Returns the process id, or `None` once the program has exited and been waited for.
    pub fn pid(&self) -> Option<u32> {
        self.child.id()
    }

    /// Kills the program with SIGKILL, and waits for it to exit.
    pub async fn kill(&mut self) {
        self.child.kill().await.unwrap_or_else(|error| panic!("cannot kill {}: {error}", self.name));
    }

    /// Sends SIGTERM, and waits for the program to exit.
    ///
    /// # Panics
    /// If it does not end in time.
    pub async fn terminate(&mut self, timeout: Duration) -> ExitStatus {
        self.signal("TERM");
        self.wait(timeout).await
    }

    /// Sends SIGINT, like Ctrl-C, and waits for the program to exit.
    ///
    /// # Panics
    /// If it does not end in time.
    pub async fn interrupt(&mut self, timeout: Duration) -> ExitStatus {
        self.signal("INT");
        self.wait(timeout).await
    }

    /// Pauses the program with SIGSTOP, and waits until it has stopped. Its connections stay open.
    pub async fn pause(&self) {
        self.signal("STOP");

        // Signals are asynchronous: on a busy machine, the program's other threads keep running until one
        // thread has received the signal.
        let pid = self.pid().expect("a program that was just signalled has a process id");
        let has_stopped = async || signals::has_stopped(pid).then_some(());
        crate::eventually(DEADLINE, &format!("{} to stop", self.name), has_stopped).await;
    }

    /// Resumes a paused program.
    pub async fn resume(&self) {
        self.signal("CONT");
    }

    /// Waits until the program ends.
    ///
    /// # Panics
    /// If it does not end in time.
    pub async fn wait(&mut self, timeout: Duration) -> ExitStatus {
        let name = &self.name;
        match tokio::time::timeout(timeout, self.child.wait()).await {
            Ok(Ok(status)) => status,
            Ok(Err(error)) => panic!("cannot wait for {name}: {error}"),
            Err(_elapsed) => panic!("{name} did not exit within {timeout:?}"),
        }
    }

    fn signal(&self, signal: &str) {
        let Some(pid) = self.pid() else { panic!("{} has already exited", self.name) };
        signals::signal(pid, signal);
    }
}

/// Copies a program's output to the test's output. Sends the URL of a line `ready <url>` to `ready_tx`.
async fn forward_output(
    name: String,
    output: impl AsyncRead + Unpin,
    ready_tx: Option<watch::Sender<Option<String>>>,
) {
    let mut lines = BufReader::new(output).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if let (Some(ready_tx), Some(url)) = (&ready_tx, line.strip_prefix("ready ")) {
            // This fails only if the `Program` has been dropped.
            let _ = ready_tx.send(Some(url.trim().to_owned()));
        }
        eprintln!("[{name}] {line}");
    }
}
