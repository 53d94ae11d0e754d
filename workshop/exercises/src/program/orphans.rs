//! Ends processes that have left the process group of their copy, as `setsid` and `timeout` do.
//!
//! On Linux, the judge becomes the parent of such a process when its own parent ends. Elsewhere this module
//! does nothing.

use std::fs;

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};

/// When dropped, ends each child that this process has started or adopted in the meantime.
pub(crate) struct Orphans {
    /// A shell can pass children on, for example the `tee` of `> >(tee log)`.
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
        // The end of an orphan makes orphans of its children.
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
