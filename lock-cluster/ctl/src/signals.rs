//! The signals that `lockctl` passes on to its command.
//!
//! These are all signals that ask a program to do something, and end it by default.
//!
//! A signal that `lockctl` was started to ignore stays ignored, also by the command. That is how `nohup` works, and how a
//! shell starts commands in the background. Listening to such a signal would replace that setting.

use std::future::poll_fn;
use std::io;
use std::process::ExitCode;
use std::task::Poll;

use rustix::process::{Signal, WaitStatus};
use tokio::signal::unix::{self, SignalKind, signal};

pub(crate) struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    pub(crate) fn listen() -> io::Result<Self> {
        let listening = passed_on().map(|name| Ok((name, signal(SignalKind::from_raw(name.as_raw()))?)));
        listening.collect::<io::Result<_>>().map(Self)
    }

    /// The next signal. Safe to cancel.
    pub(crate) async fn next(&mut self) -> Signal {
        poll_fn(|cx| {
            let mut names = self.0.iter_mut();
            let came = names.find_map(|(name, comes)| comes.poll_recv(cx).is_ready().then_some(*name));
            came.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

/// Returns the signals to listen to.
pub(crate) fn passed_on() -> impl Iterator<Item = Signal> {
    let ignored = ignored(&std::fs::read_to_string("/proc/self/status").unwrap_or_default());
    let all = [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT, Signal::USR1, Signal::USR2];
    all.into_iter().filter(move |signal| !is_in(ignored, *signal))
}

/// Whether a key of the terminal has sent the signal. The terminal sends it to the whole process group, so the command has
/// it already. Only Linux tells a key from `kill`, by the signal's `si_code`.
pub(crate) fn is_from_keyboard(signal: Signal, code: i32) -> bool {
    const SI_KERNEL: i32 = 0x80;
    (signal == Signal::INT || signal == Signal::QUIT) && (code == SI_KERNEL || cfg!(not(target_os = "linux")))
}

/// Returns the exit code of a process as a shell reports it.
pub(crate) fn exit_code(status: WaitStatus) -> ExitCode {
    let code = status.exit_status().or_else(|| status.terminating_signal().map(|signal| 128 + signal));
    ExitCode::from(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1))
}

/// The set of signals that a process ignores, from `/proc/PID/status`; empty on other systems.
fn ignored(status: &str) -> u64 {
    let set = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    set.and_then(|set| u64::from_str_radix(set.trim(), 16).ok()).unwrap_or(0)
}

/// Signal 1 is the lowest bit.
fn is_in(set: u64, signal: Signal) -> bool {
    set >> (signal.as_raw() - 1) & 1 == 1
}
