//! Turns signals into a token that all parts of the process watch.
//!
//! The first Ctrl-C or SIGTERM cancels the token, and the process finishes its requests. A second one ends it at once.

use anyhow::Context as _;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// The exit status after the second signal: 128 + SIGINT, as in a shell.
const EXIT_AT_ONCE: i32 = 130;

/// Returns a token that the first Ctrl-C or SIGTERM cancels.
pub fn on_signal() -> anyhow::Result<CancellationToken> {
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot watch for Ctrl-C")?;
    let mut terminate = signal(SignalKind::terminate()).context("cannot watch for SIGTERM")?;
    kit_output::watch_signals().context("cannot watch for signals")?;
    let token = CancellationToken::new();
    let cancelled = token.clone();
    tokio::spawn(async move {
        loop {
            let name = tokio::select! {
                _ = interrupt.recv() => "Ctrl-C",
                _ = terminate.recv() => "SIGTERM",
            };
            if cancelled.is_cancelled() {
                std::process::exit(EXIT_AT_ONCE);
            }
            tracing::info!("{name}: stopping");
            cancelled.cancel();
        }
    });
    Ok(token)
}
