//! `lockctl lock` is two processes, because one that gets SIGKILL cannot stop its command:
//!
//! ```text
//! lockctl ──▶ keeper ──▶ command ──▶ its children
//! ```
//!
//! The *keeper* holds the lock and runs the command (`lock.rs`). The first process, which the shell knows,
//! only passes on signals and the exit code. If one of the two is killed, the other ends the command and all
//! that it has started, while the lock is still held.

use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};
use std::time::Duration;
use std::{env, io};

use rustix::process::{Pid, Signal, getppid, kill_process};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;

use crate::{process_tree, signals};

/// The environment variable that makes this program a keeper. It has the id of the first process.
pub(crate) const OWNER: &str = "LOCKCTL_KEEPER_OF";
/// How often a keeper looks for the first process. A delay does no harm, because the keeper has the lock.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Returns the first process if this one is a keeper.
pub(crate) fn owner() -> Option<Pid> {
    Pid::from_raw(env::var(OWNER).ok()?.parse().ok()?)
}

/// In a keeper: waits until the first process has ended.
pub(crate) async fn outlived(owner: Pid) {
    while getppid() == Some(owner) {
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// In the first process: starts a keeper with the same arguments, and blocks until it has ended.
pub(crate) fn supervise() -> io::Result<ExitCode> {
    process_tree::adopt_orphans()?;
    // A shell that runs `exec lockctl` leaves its own children here. They are no part of the command.
    let inherited = if process_tree::has_children() { process_tree::descendants(&[]) } else { Vec::new() };
    let listened: Vec<_> = signals::passed_on().chain([Signal::CHILD]).map(Signal::as_raw).collect();
    let mut received = SignalsInfo::<WithRawSiginfo>::new(listened)?;

    // Under another name, so that killing `lockctl` by its name does not kill both processes.
    let program = if cfg!(target_os = "linux") { "/proc/self/exe".into() } else { env::current_exe()? };
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut keeper = Command::new(program);
    keeper.arg0("lock-keeper").args(env::args_os().skip(1)).env(OWNER, std::process::id().to_string());
    let keeper = Pid::from_child(&keeper.spawn()?);
    loop {
        if let Some(status) = process_tree::status_of(keeper)? {
            if status.signaled() {
                // The session ends soon, so there is no time for SIGTERM.
                process_tree::end(Duration::ZERO, &inherited);
            }
            return Ok(signals::exit_code(status));
        }
        for info in received.wait() {
            if let Some(signal) = Signal::from_named_raw(info.si_signo)
                && signal != Signal::CHILD
                && !signals::is_from_keyboard(signal, info.si_code)
            {
                kill_process(keeper, signal)?;
            }
        }
    }
}
