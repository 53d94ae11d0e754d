//! Which signals stop a program.
//!
//! Closing a terminal sends SIGHUP, so a program treats that like SIGTERM. But if it was started with SIGHUP
//! ignored, as `nohup` does, it must keep running, and installing a handler would undo that.

use std::ffi::c_int;
use std::process::Command;

use signal_hook::consts::SIGHUP;

/// Returns SIGHUP, unless this process ignores it. One terminal can send it twice, through the kernel and
/// through the shell, so it must not count as a second signal.
pub fn hangup() -> Option<c_int> {
    (!is_ignored(SIGHUP)).then_some(SIGHUP)
}

/// Whether this process ignores the signal.
pub fn is_ignored(signal: c_int) -> bool {
    match read_ignored_mask() {
        // The lowest bit is signal 1.
        Some(mask) => mask & (1 << (signal - 1)) != 0,
        None => is_ignored_by_child(signal),
    }
}

/// Returns the mask of the signals that this process ignores, or `None` without Linux's `/proc`.
fn read_ignored_mask() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let hex_mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    u64::from_str_radix(hex_mask.trim(), 16).ok()
}

/// The fallback without `/proc`: a child shell inherits our ignored signals, and POSIX does not let it trap
/// them.
fn is_ignored_by_child(signal: c_int) -> bool {
    // The shell signals itself, and reaches `exit 0` only if the signal is ignored.
    let script = format!("trap 'exit 1' {signal}; kill -{signal} $$; exit 0");
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let output = Command::new("/bin/sh").args(["-c", &script]).output();
    output.is_ok_and(|output| output.status.success())
}
