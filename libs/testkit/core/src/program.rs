//! Starts, stops and kills real programs.
//!
//! The output of a program is part of the test's output, with the program's name in front. Dropping a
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
    ready: watch::Receiver<Option<String>>,
}

/// Returns this many free ports on 127.0.0.1.
///
/// # Panics
/// If there are too few.
pub fn free_ports(count: usize) -> Vec<u16> {
    crate::allow_many_files();
    // The test is about to start servers.
    crate::stalls::measure();
    service_kit::free_ports(count).expect("enough free ports")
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
        let (found, ready) = watch::channel(None);
        let stdout = child.stdout.take().context("stdout is a pipe")?;
        let stderr = child.stderr.take().context("stderr is a pipe")?;
        tokio::spawn(relay(name.to_owned(), stdout, Some(found)));
        tokio::spawn(relay(name.to_owned(), stderr, None));
        Ok(Self { name: name.to_owned(), child, ready })
    }

    /// Waits for the line `ready <url>` on stdout and returns the URL.
    ///
    /// # Panics
    /// If the line does not come in time, or if the program ends before that.
    pub async fn ready(&mut self, within: Duration) -> String {
        let name = &self.name;
        let line = tokio::time::timeout(within, self.ready.wait_for(Option::is_some)).await;
        let line = line.unwrap_or_else(|_| panic!("{name} was not ready within {within:?}"));
        let line = line.unwrap_or_else(|_| panic!("{name} exited before it was ready"));
        line.clone().expect("the URL is there")
    }

    /// Returns the process id, or `None` after the program has ended.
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
    pub async fn terminate(&mut self, within: Duration) -> ExitStatus {
        self.signal("TERM");
        self.wait(within).await
    }

    /// Sends SIGINT, like Ctrl-C, and waits for the program to exit.
    ///
    /// # Panics
    /// If it does not end in time.
    pub async fn interrupt(&mut self, within: Duration) -> ExitStatus {
        self.signal("INT");
        self.wait(within).await
    }

    /// Pauses the program with SIGSTOP, and waits until it has stopped. Its connections stay open.
    pub async fn pause(&self) {
        self.signal("STOP");
        // On a busy machine, its other threads run until one thread has received the signal.
        let pid = self.pid().expect("it has got the signal");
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
    pub async fn wait(&mut self, within: Duration) -> ExitStatus {
        let name = &self.name;
        let status = tokio::time::timeout(within, self.child.wait()).await;
        let status = status.unwrap_or_else(|_| panic!("{name} did not exit within {within:?}"));
        status.unwrap_or_else(|error| panic!("cannot wait for {name}: {error}"))
    }

    fn signal(&self, signal: &str) {
        signals::signal(self.pid().unwrap_or_else(|| panic!("{} has already exited", self.name)), signal);
    }
}

/// Copies a program's output to the test's output, and finds the line `ready <url>`.
async fn relay(name: String, output: impl AsyncRead + Unpin, ready: Option<watch::Sender<Option<String>>>) {
    let mut lines = BufReader::new(output).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if let (Some(found), Some(url)) = (&ready, line.strip_prefix("ready ")) {
            let _ = found.send(Some(url.trim().to_owned())); // fails if no test waits for it
        }
        eprintln!("[{name}] {line}");
    }
}
