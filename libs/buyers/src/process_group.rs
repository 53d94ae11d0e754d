//! [`ProcessGroup`]: kills the child processes of a load test or a lab, however the parent exits.
//!
//! A process that gets `kill -9` cannot stop its children, but the kernel closes its pipes. So a watchdog
//! shell waits for EOF on a pipe, and then kills its own process group, which the children have joined. They
//! need not cooperate.

use std::io;
use std::process::Stdio;

use tokio::process::{Child, Command};

/// `read` blocks until the standard input is closed. To `kill`, the id 0 means the shell's own process group.
const WATCHDOG_SCRIPT: &str = "read -r line; kill -s KILL 0";

/// A process group that is killed when this is dropped, or when this process ends. Ctrl-C in a terminal does
/// not reach it.
#[derive(Debug)]
pub struct ProcessGroup {
    /// Owns the pipe's write end, so dropping it triggers the kill.
    watchdog: Child,
}

impl ProcessGroup {
    /// Starts a group that contains only the watchdog.
    pub fn new() -> io::Result<Self> {
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let watchdog = Command::new("/bin/sh")
            .args(["-c", WATCHDOG_SCRIPT])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0) // a new group, whose id is the shell's process id
            .spawn()?;
        Ok(Self { watchdog })
    }

    /// Starts a program in the group, without input. Dropping the child also kills it.
    pub fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        let group_id = self.watchdog.id().expect("a child has its id until it is waited for");
        command.process_group(group_id.cast_signed()).stdin(Stdio::null()).kill_on_drop(true).spawn()
    }
}
