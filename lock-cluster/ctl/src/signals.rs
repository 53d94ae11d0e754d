//! Signal forwarding from `lockctl` to its command.
//!
//! It covers the signals that ask a program to do something, and terminate it by default.
//!
//! A signal that was ignored at startup stays ignored, by the command too. `nohup` and a shell's background
//! jobs rely on that, and installing a handler would undo it.

use std::future::poll_fn;
use std::io;
use std::process::{Command, ExitCode};
use std::task::Poll;

use rustix::process::{Signal, WaitStatus};
use tokio::signal::unix::{self, SignalKind, signal};

pub(crate) struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    pub(crate) fn listen() -> io::Result<Self> {
        let listening = forwarded().map(|name| Ok((name, signal(SignalKind::from_raw(name.as_raw()))?)));
        listening.collect::<io::Result<_>>().map(Self)
    }

    /// Waits for the next signal. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Signal {
        poll_fn(|cx| {
            let mut names = self.0.iter_mut();
            let received =
                names.find_map(|(name, listener)| listener.poll_recv(cx).is_ready().then_some(*name));
            received.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

/// Returns the signals to forward, without those that are ignored.
pub(crate) fn forwarded() -> impl Iterator<Item = Signal> {
    let ignored = ignored_on_linux();
    let all = [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT, Signal::USR1, Signal::USR2];
    all.into_iter().filter(move |signal| {
        !ignored.map_or_else(|| is_ignored_by_child(*signal), |set| is_in(set, *signal))
    })
}

/// Whether the signal came from a keypress such as Ctrl-C. The terminal sends those to the whole process
/// group, so the command already has it. Only Linux can distinguish a keypress from `kill`, by `si_code`.
pub(crate) fn is_from_keyboard(signal: Signal, code: i32) -> bool {
    const SI_KERNEL: i32 = 0x80;
    (signal == Signal::INT || signal == Signal::QUIT) && (code == SI_KERNEL || cfg!(not(target_os = "linux")))
}

/// Returns the exit code of a process as a shell reports it.
pub(crate) fn exit_code(status: WaitStatus) -> ExitCode {
    let code = status.exit_status().or_else(|| status.terminating_signal().map(|signal| 128 + signal));
    ExitCode::from(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1))
}

/// Returns the set of signals that this process ignores.
fn ignored_on_linux() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let set = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    u64::from_str_radix(set.trim(), 16).ok()
}

/// Finds out without `/proc` whether this process ignores a signal. A shell inherits that setting, and POSIX
/// forbids it to trap such a signal.
fn is_ignored_by_child(signal: Signal) -> bool {
    let script = format!("trap 'exit 1' {0}; kill -{0} $$; exit 0", signal.as_raw());
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let shell = Command::new("/bin/sh").args(["-c", &script]).output();
    shell.is_ok_and(|shell| shell.status.success())
}

/// Tests a signal mask, whose lowest bit is signal 1.
fn is_in(set: u64, signal: Signal) -> bool {
    set >> (signal.as_raw() - 1) & 1 == 1
}
