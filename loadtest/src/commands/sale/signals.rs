//! Handles Ctrl-C and SIGTERM for `loadtest sale`.
//!
//! goose's own handler is not used, because goose forgets a Ctrl-C that comes while it starts. After the
//! first buyer, Ctrl-C only stops the buyers, and the audit follows. In all other cases, a signal ends the
//! program.

use std::io;
use std::sync::atomic::{AtomicU32, Ordering};

use kit_output::errln;
use tokio::signal::unix::{Signal, SignalKind, signal};

pub(super) struct Signals {
    ctrl_c: Signal,
    terminate: Signal,
}

impl Signals {
    pub(super) fn watch() -> io::Result<Self> {
        goose_k6::keep_ctrl_c_from_goose();
        let signals =
            Self { ctrl_c: signal(SignalKind::interrupt())?, terminate: signal(SignalKind::terminate())? };
        kit_output::watch_signals()?;
        Ok(signals)
    }

    /// Returns when the program must end without an audit. `buyers` counts the buyers who have begun.
    pub(super) async fn interruption(mut self, buyers: &AtomicU32) {
        let last_ctrl_c = async {
            self.ctrl_c.recv().await;
            if buyers.load(Ordering::Relaxed) > 0 {
                goose::trigger_killswitch("Ctrl-C");
                // A terminal has echoed "^C".
                let start = if kit_output::stderr().is_terminal() { "\r" } else { "" };
                errln!("{start}stopping the sale and counting its tickets; a second Ctrl-C skips that");
                self.ctrl_c.recv().await;
            }
        };
        tokio::select! {
            () = last_ctrl_c => {}
            _ = self.terminate.recv() => {}
        }
    }
}
