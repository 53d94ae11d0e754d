//! The exit codes of `lockctl`. 69, 70 and 75 come from `sysexits.h`, and those from 126 up follow the shell.

use std::process::ExitCode;

use rustix::process::{Signal, WaitStatus};

/// Any failure without a more specific code.
pub(crate) const FAILURE: u8 = 1;
/// The command line is invalid, or a value is out of range.
pub(crate) const USAGE: u8 = 2;
/// The cluster does not respond, or cannot grant locks.
pub(crate) const UNAVAILABLE: u8 = 69;
/// The lock or its session was lost.
pub(crate) const LOCK_LOST: u8 = 70;
/// The lock was not granted in time.
pub(crate) const NOT_ACQUIRED: u8 = 75;
/// The user's command could not be run.
pub(crate) const COMMAND_NOT_EXECUTABLE: u8 = 126;
/// The user's command does not exist.
pub(crate) const COMMAND_NOT_FOUND: u8 = 127;

/// For a process that a signal killed, shells report this plus the signal's number.
const SIGNAL_BASE: i32 = 128;

/// Returns the exit code that shells report for a process killed by `signal`.
pub(crate) fn from_signal(signal: Signal) -> ExitCode {
    ExitCode::from(u8::try_from(SIGNAL_BASE + signal.as_raw()).unwrap_or(FAILURE))
}

/// Returns the exit code that shells report for a process that ended with `status`.
pub(crate) fn from_status(status: WaitStatus) -> ExitCode {
    let signal_code = status.terminating_signal().map(|signal| SIGNAL_BASE + signal);
    let code = status.exit_status().or(signal_code);
    ExitCode::from(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(FAILURE))
}
