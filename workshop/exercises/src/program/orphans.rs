//! Kills processes that left the process group of the learner's program, as `setsid` and `timeout` do.
//!
//! On Linux, the judge is a subreaper, so it adopts such a process when its parent exits. Elsewhere this
//! module does nothing.

use std::fs;

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};

/// When dropped, kills every child that this process started or adopted in the meantime.
pub(crate) struct Orphans {
    /// Pre-existing children, which are spared. A shell can pass some on, such as the `tee` in
    /// `> >(tee log)`.
    spared: Vec<Pid>,
}

impl Orphans {
    /// Makes this process a subreaper, and notes the children that it already has.
    pub(crate) fn adopt() -> Self {
        #[cfg(target_os = "linux")]
        let _ = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
        Self { spared: children() }
    }
}

impl Drop for Orphans {
    fn drop(&mut self) {
        // Killing an orphan orphans its children, so repeat until none are left.
        loop {
            let mut killed = Vec::new();
            for child in children() {
                if !self.spared.contains(&child) && kill_process(child, Signal::KILL).is_ok() {
                    killed.push(child);
                }
            }
            if killed.is_empty() {
                return;
            }

            for child in killed {
                let _ = waitpid(Some(child), WaitOptions::empty());
            }
        }
    }
}

/// Returns the children of this process, which Linux lists per thread.
fn children() -> Vec<Pid> {
    let Ok(threads) = fs::read_dir("/proc/self/task") else { return Vec::new() };
    let mut children = Vec::new();
    for thread in threads.flatten() {
        let Ok(pids) = fs::read_to_string(thread.path().join("children")) else { continue };
        children.extend(pids.split_whitespace().filter_map(|pid| Pid::from_raw(pid.parse().ok()?)));
    }
    children
}
