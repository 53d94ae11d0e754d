//! Runs `lockctl lock` as two processes, because a single one could not stop its command after SIGKILL:
//!
//! ```text
//! lockctl ──▶ keeper ──▶ command ──▶ its children
//! ```
//!
//! The *keeper* holds the lock and runs the command (`lock.rs`). The *supervisor*, which the shell started,
//! only forwards signals and the exit code. If either is killed, the other terminates the command and its
//! descendants while the lock is still held.

use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};
use std::time::Duration;
use std::{env, io};

use rustix::process::{Pid, Signal, getppid, kill_process};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;

use crate::{exit, process_tree, signals};

/// The environment variable that makes this program a keeper. Its value is the supervisor's process id.
pub(crate) const SUPERVISOR_VAR: &str = "LOCKCTL_KEEPER_OF";
/// How often a keeper checks that its supervisor is alive. A delay is harmless, because the keeper holds the
/// lock.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the supervisor's process id if this process is a keeper.
pub(crate) fn supervisor() -> Option<Pid> {
    let pid = env::var(SUPERVISOR_VAR).ok()?;
    Pid::from_raw(pid.parse().ok()?)
}

/// Waits until this keeper's supervisor has exited.
pub(crate) async fn supervisor_exited(supervisor: Pid) {
    // A process gets a new parent when its parent exits.
    while getppid() == Some(supervisor) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Runs the supervisor: starts a keeper with the same arguments, and blocks until it exits.
pub(crate) fn supervise() -> io::Result<ExitCode> {
    process_tree::adopt_orphans()?;
    // After `exec lockctl`, this process inherits the shell's children. They are not part of the command.
    let inherited = if process_tree::has_children() { process_tree::descendants(&[]) } else { Vec::new() };
    let signal_numbers: Vec<_> = signals::forwarded().chain([Signal::CHILD]).map(Signal::as_raw).collect();
    let mut incoming_signals = SignalsInfo::<WithRawSiginfo>::new(signal_numbers)?;

    let keeper = spawn_keeper()?;
    loop {
        if let Some(status) = process_tree::try_wait(keeper)? {
            if status.signaled() {
                // Without the keeper, the session expires soon, so there is no time for a SIGTERM grace
                // period.
                process_tree::terminate(Duration::ZERO, &inherited);
            }
            return Ok(exit::from_status(status));
        }

        // SIGCHLD only wakes this loop. The command gets keyboard signals directly from the terminal.
        for info in incoming_signals.wait() {
            if let Some(signal) = Signal::from_named_raw(info.si_signo)
                && signal != Signal::CHILD
                && !signals::is_from_keyboard(signal, info.si_code)
            {
                kill_process(keeper, signal)?;
            }
        }
    }
}

/// Starts this program again as a keeper, with the same arguments.
fn spawn_keeper() -> io::Result<Pid> {
    // Use a different process name, so that killing `lockctl` by name does not kill both processes.
    let program = if cfg!(target_os = "linux") { "/proc/self/exe".into() } else { env::current_exe()? };
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut command = Command::new(program);
    command
        .arg0("lock-keeper")
        .args(env::args_os().skip(1))
        .env(SUPERVISOR_VAR, std::process::id().to_string());
    let child = command.spawn()?;
    Ok(Pid::from_child(&child))
}
