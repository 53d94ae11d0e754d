//! Handles Ctrl-C, SIGTERM and SIGHUP for `loadtest compare` and `loadtest sale`.
//!
//! We replace goose's handler, which loses a Ctrl-C that arrives during its startup. Once a sale's round has
//! a buyer, the first Ctrl-C only stops the load, and the audit still runs. Any other signal abandons the
//! current round.

use std::io;
use std::sync::atomic::{AtomicU32, Ordering};

use futures::future::{BoxFuture, Fuse, FutureExt as _};
use kit_output::errln;
use tokio::signal::unix::{Signal, SignalKind, signal};

pub(super) struct Signals {
    ctrl_c: Signal,
    terminate: Signal,
    hangup: Fuse<BoxFuture<'static, ()>>,
}

impl Signals {
    /// Installs the signal handlers.
    pub(super) fn watch() -> io::Result<Self> {
        goose_k6::keep_ctrl_c_from_goose();
        let ctrl_c = signal(SignalKind::interrupt())?;
        let terminate = signal(SignalKind::terminate())?;
        let hangup = service_kit::shutdown::hangup()?.fuse();
        kit_output::watch_signals()?;
        Ok(Self { ctrl_c, terminate, hangup })
    }

    /// Resolves when the current round must end without an audit.
    pub(super) async fn interruption(&mut self, buyers_started: &AtomicU32) {
        let last_ctrl_c = async {
            self.ctrl_c.recv().await;
            if buyers_started.load(Ordering::Relaxed) > 0 {
                goose::trigger_killswitch("Ctrl-C");
                // Overwrite the "^C" that a terminal echoes.
                let line_start = if kit_output::stderr().is_terminal() { "\r" } else { "" };
                errln!("{line_start}stopping the sale and counting its tickets; a second Ctrl-C skips that");
                self.ctrl_c.recv().await;
            }
        };
        tokio::select! {
            () = last_ctrl_c => {}
            _ = self.terminate.recv() => {}
            () = &mut self.hangup => {}
        }
    }
}
