//! Kills processes that left their copy's process group, as `setsid` and `timeout` do.
//!
//! On Linux, the judge is a subreaper, so it adopts such a process when its parent exits. Elsewhere this
//! module does nothing.

use std::fs;

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};

/// When dropped, kills every child that this process started or adopted in the meantime.
pub(crate) struct Orphans {
    /// Pre-existing children, which are spared. A shell can pass some on, such as the `tee` in
    /// `> >(tee log)`.
    earlier: Vec<Pid>,
}

impl Orphans {
    pub(crate) fn adopt() -> Self {
        #[cfg(target_os = "linux")]
        let _ = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
        Self { earlier: children() }
    }
}

impl Drop for Orphans {
    fn drop(&mut self) {
        // Killing an orphan orphans its children, so repeat until none are left.
        loop {
            let mut killed = children();
            killed
                .retain(|child| !self.earlier.contains(child) && kill_process(*child, Signal::KILL).is_ok());
            if killed.is_empty() {
                return;
            }
            for child in killed {
                let _ = waitpid(Some(child), WaitOptions::empty());
            }
        }
    }
}

fn children() -> Vec<Pid> {
    let Ok(threads) = fs::read_dir("/proc/self/task") else { return Vec::new() };
    let threads = threads.filter_map(Result::ok);
    let lists: Vec<_> =
        threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok()).collect();
    lists
        .iter()
        .flat_map(|list| list.split_whitespace())
        .filter_map(|id| Pid::from_raw(id.parse().ok()?))
        .collect()
}
