//! Signal forwarding from `lockctl` to its command.
//!
//! The forwarded signals are those that users send to control a program, and that terminate it by default.
//!
//! A signal that was ignored at startup stays ignored, by the command too. `nohup` and a shell's background
//! jobs rely on that, and installing a handler would undo it.

use std::future::poll_fn;
use std::io;
use std::task::Poll;

use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind};

/// Listeners for all [`forwarded`] signals.
pub(crate) struct Signals {
    listeners: Vec<(Signal, unix::Signal)>,
}

impl Signals {
    /// Installs the handlers. From then on, these signals no longer terminate this process.
    pub(crate) fn listen() -> io::Result<Self> {
        let mut listeners = Vec::new();
        for signal in forwarded() {
            let listener = unix::signal(SignalKind::from_raw(signal.as_raw()))?;
            listeners.push((signal, listener));
        }
        Ok(Self { listeners })
    }

    /// Waits for the next signal. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Signal {
        poll_fn(|cx| {
            for (signal, listener) in &mut self.listeners {
                if listener.poll_recv(cx).is_ready() {
                    return Poll::Ready(*signal);
                }
            }
            Poll::Pending
        })
        .await
    }
}

/// Returns the signals to forward, without those that are ignored.
pub(crate) fn forwarded() -> impl Iterator<Item = Signal> {
    let candidates = [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT, Signal::USR1, Signal::USR2];
    candidates.into_iter().filter(|signal| !kit_output::signals::is_ignored(signal.as_raw()))
}

/// Whether the signal came from a keypress such as Ctrl-C. The terminal sends those to the whole process
/// group, so the command already has it. Only Linux can distinguish a keypress from `kill`, by `si_code`.
pub(crate) fn is_from_keyboard(signal: Signal, si_code: i32) -> bool {
    /// Linux's `si_code` for a signal that the kernel sent.
    const SI_KERNEL: i32 = 0x80;

    let has_shortcut = signal == Signal::INT || signal == Signal::QUIT;
    let is_from_process = cfg!(target_os = "linux") && si_code != SI_KERNEL;
    has_shortcut && !is_from_process
}
