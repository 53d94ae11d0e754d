//! Finds, reaps and terminates this process's descendants, so that no part of a command outlives its lock.
//!
//! On Linux, this process becomes a child subreaper and adopts orphaned descendants. So none can escape
//! through a new process group, a new session or a double fork. Other systems reparent orphans to `init`,
//! where they are not found.

use std::time::{Duration, Instant};
use std::{fs, io, thread};

use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, getpid, kill_process, test_kill_process, wait};

/// The polling interval while waiting for processes to exit.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Makes this process a child subreaper (Linux only).
pub(crate) fn adopt_orphans() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::process::set_child_subreaper(Some(getpid()))?;
    Ok(())
}

/// Reaps exited children. Returns the status of `child` if it is among them.
pub(crate) fn try_wait(child: Pid) -> io::Result<Option<WaitStatus>> {
    while let Some((reaped, status)) = wait(WaitOptions::NOHANG)? {
        if reaped == child {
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
            // `wait` fails with ECHILD if there are no children.
            Err(_) => return false,
        }
    }
}

/// Sends SIGTERM to the descendants, then SIGKILL after `grace_period`. If that is zero, sends only SIGKILL.
/// Blocks until all but the `spared` ones have exited.
pub(crate) fn terminate(grace_period: Duration, spared: &[Pid]) {
    let kill_at = Instant::now() + grace_period;
    if has_children() && !grace_period.is_zero() {
        signal_descendants(Signal::TERM, spared);
    }
    while has_children() && Instant::now() < kill_at {
        thread::sleep(POLL_INTERVAL);
    }

    // Repeat, because a process can fork before the signal reaches it.
    while has_children() && signal_descendants(Signal::KILL, spared) {
        thread::sleep(POLL_INTERVAL);
    }
}

/// Signals the descendants. Returns whether there were any.
fn signal_descendants(signal: Signal, spared: &[Pid]) -> bool {
    let pids = descendants(spared);
    for &pid in &pids {
        // This fails if the process just exited or belongs to another user. The caller then waits for it to
        // exit.
        let _ = kill_process(pid, signal);
    }
    !pids.is_empty()
}

/// Returns the descendants, parents first, without the `spared` processes and their descendants.
pub(crate) fn descendants(spared: &[Pid]) -> Vec<Pid> {
    let mut unvisited = if cfg!(target_os = "linux") { processes_from_procfs() } else { processes_from_ps() };

    // Search breadth-first, with `tree` as the queue.
    let mut tree = vec![getpid()];
    let mut next_index = 0;
    while let Some(&parent) = tree.get(next_index) {
        next_index += 1;
        let children =
            unvisited.extract_if(.., |process| process.parent == parent && !spared.contains(&process.pid));
        tree.extend(children.map(|child| child.pid));
    }

    // The first entry is this process itself.
    tree.split_off(1)
}

/// An entry in the system's process table.
struct Process {
    pid: Pid,
    parent: Pid,
}

/// Lists all processes on Linux.
fn processes_from_procfs() -> Vec<Process> {
    let Ok(entries) = fs::read_dir("/proc") else { return Vec::new() };
    // Skip unreadable entries: a process can exit at any moment.
    entries.flatten().filter_map(|entry| read_procfs_entry(&entry)).collect()
}

/// Returns `None` if this entry of `/proc` is unreadable, is not a process, or has no parent.
fn read_procfs_entry(entry: &fs::DirEntry) -> Option<Process> {
    let pid = parse_pid(entry.file_name().to_str()?)?;
    let stat = fs::read(entry.path().join("stat")).ok()?;

    // The format is `pid (name) state parent …`. A name may contain any byte, even a parenthesis.
    let stat = String::from_utf8_lossy(&stat);
    let (_, after_name) = stat.rsplit_once(')')?;
    let parent = parse_pid(after_name.split_whitespace().nth(1)?)?;
    Some(Process { pid, parent })
}

/// Lists all processes on other systems.
fn processes_from_ps() -> Vec<Process> {
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let output = std::process::Command::new("ps").args(["-A", "-o", "pid=", "-o", "ppid="]).output();
    let Ok(output) = output else { return Vec::new() };
    let table = String::from_utf8(output.stdout).unwrap_or_default();

    let processes = table.lines().filter_map(|line| {
        let (pid, parent) = line.trim().split_once(' ')?;
        Some(Process { pid: parse_pid(pid)?, parent: parse_pid(parent)? })
    });
    // Drop processes that have exited since, such as `ps` itself.
    processes.filter(|process| test_kill_process(process.pid) != Err(Errno::SRCH)).collect()
}

fn parse_pid(text: &str) -> Option<Pid> {
    Pid::from_raw(text.trim().parse().ok()?)
}
