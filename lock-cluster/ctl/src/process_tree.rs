//! Finds, reaps and terminates this process's descendants.
//!
//! On Linux, this process becomes a child subreaper and adopts orphaned descendants. So none can escape
//! through a new process group, a new session or a double fork. Other systems reparent orphans to `init`,
//! where they are not found.

use std::time::{Duration, Instant};
use std::{io, thread};

use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, getpid, kill_process, wait};

/// The polling interval while waiting for processes to exit.
const POLL_EVERY: Duration = Duration::from_millis(5);

/// Makes this process a child subreaper (Linux only).
pub(crate) fn adopt_orphans() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::process::set_child_subreaper(Some(getpid()))?;
    Ok(())
}

/// Reaps exited children. Returns the status of `child` if it is among them.
pub(crate) fn status_of(child: Pid) -> io::Result<Option<WaitStatus>> {
    while let Some((ended, status)) = wait(WaitOptions::NOHANG)? {
        if ended == child {
            return Ok(Some(status));
        }
    }
    Ok(None)
}

/// Reaps exited children. Returns whether any children remain.
pub(crate) fn has_children() -> bool {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some(_)) | Err(Errno::INTR) => {}
            Ok(None) => return true,
            Err(_) => return false,
        }
    }
}

/// Sends SIGTERM to the descendants, then SIGKILL after `grace`. Blocks until all but the `spared` ones have
/// exited.
pub(crate) fn terminate(grace: Duration, spared: &[Pid]) {
    let kill_at = Instant::now() + grace;
    if has_children() && !grace.is_zero() {
        signal(Signal::TERM, spared);
    }
    while has_children() && Instant::now() < kill_at {
        thread::sleep(POLL_EVERY);
    }
    // Repeat, because a process can fork before the signal reaches it.
    while has_children() && signal(Signal::KILL, spared) {
        thread::sleep(POLL_EVERY);
    }
}

/// Signals the descendants. Returns whether there were any.
fn signal(signal: Signal, spared: &[Pid]) -> bool {
    let found = descendants(spared);
    for &pid in &found {
        // This fails if the process just exited or belongs to another user. The caller then waits for it to
        // exit.
        let _ = kill_process(pid, signal);
    }
    !found.is_empty()
}

/// Returns the descendants, parents first, without the `spared` processes and their descendants.
pub(crate) fn descendants(spared: &[Pid]) -> Vec<Pid> {
    let mut others = processes();
    let mut tree = vec![getpid()];
    let mut next = 0;
    while let Some(&parent) = tree.get(next) {
        next += 1;
        let children =
            others.extract_if(.., |(pid, its_parent)| *its_parent == parent && !spared.contains(pid));
        tree.extend(children.map(|(pid, _)| pid));
    }
    tree.split_off(1)
}

/// Returns all processes, each with its parent.
fn processes() -> Vec<(Pid, Pid)> {
    let pid = |text: &str| Pid::from_raw(text.trim().parse().ok()?);
    if cfg!(not(target_os = "linux")) {
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let ps = std::process::Command::new("ps").args(["-A", "-o", "pid=", "-o", "ppid="]).output();
        let table = ps.ok().and_then(|ps| String::from_utf8(ps.stdout).ok()).unwrap_or_default();
        let rows = table.lines().filter_map(|line| line.trim().split_once(' '));
        let all = rows.filter_map(|(child, parent)| pid(child).zip(pid(parent)));
        // Drop processes that have exited since, such as `ps` itself.
        return all
            .filter(|(child, _)| rustix::process::test_kill_process(*child) != Err(Errno::SRCH))
            .collect();
    }
    // Skip unreadable entries: a process can exit at any moment.
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let with_parent = entries.filter_map(|entry| {
        let child = pid(entry.file_name().to_str()?)?;
        // `pid (name) state parent …`; a name may contain any byte, parentheses too.
        let stat = std::fs::read(entry.path().join("stat")).ok()?;
        let parent = pid(String::from_utf8_lossy(&stat).rsplit_once(')')?.1.split_whitespace().nth(1)?)?;
        Some((child, parent))
    });
    with_parent.collect()
}
