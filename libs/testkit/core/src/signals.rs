//! Sends signals to processes, and inspects their state. It uses system calls, because slim container images
//! have neither `kill` nor `ps`.

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, test_kill_process, waitid};

/// Sends a signal to a process. `name` is written as for the shell's `kill -s`, for example `TERM`.
///
/// # Panics
/// If there is no such process, or if this function does not know the signal.
#[track_caller]
pub fn signal(pid: u32, name: &str) {
    let signal = match name {
        "CONT" => Signal::CONT,
        "HUP" => Signal::HUP,
        "INT" => Signal::INT,
        "KILL" => Signal::KILL,
        "QUIT" => Signal::QUIT,
        "STOP" => Signal::STOP,
        "TERM" => Signal::TERM,
        "USR1" => Signal::USR1,
        "USR2" => Signal::USR2,
        _ => panic!("add the signal {name} to testkit::signal"),
    };
    kill_process(to_pid(pid), signal)
        .unwrap_or_else(|error| panic!("cannot send SIG{name} to {pid}: {error}"));
}

/// Whether a process has ended. It does not have to be a child of the test.
pub fn has_ended(pid: u32) -> bool {
    // In a container without an init process, nothing reaps an orphan, so it remains a zombie (state `Z`).
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"));
    let is_zombie = stat.is_ok_and(|stat| stat.contains(") Z "));

    // Like `kill -0`, this checks that the process exists without sending a signal.
    is_zombie || test_kill_process(to_pid(pid)).is_err()
}

/// Whether all threads of a child of the test have stopped after a SIGSTOP.
pub(crate) fn has_stopped(child_pid: u32) -> bool {
    // Do not block (`NOHANG`), and do not consume the state change (`NOWAIT`).
    let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    waitid(WaitId::Pid(to_pid(child_pid)), options).expect("a child of this process").is_some()
}

fn to_pid(pid: u32) -> Pid {
    i32::try_from(pid).ok().and_then(Pid::from_raw).expect("a process id")
}
