//! Turns signals into a cancellation token that all parts of the process watch.
//!
//! The first Ctrl-C or SIGTERM cancels the token, and the process finishes its requests. A second one ends it
//! at once.
//!
//! With `--stop-delay-ms`, SIGTERM first only announces the shutdown. The process still serves, but it is not
//! ready, and it closes each connection after the next response. So its callers move to other instances
//! before the port closes.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::Context as _;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::starting::args::{OrDefault, ms};

/// The exit status after the second signal: 128 + SIGINT, as in a shell.
const EXIT_INTERRUPTED: i32 = 130;

static IS_ANNOUNCED: AtomicBool = AtomicBool::new(false);

/// How a program stops.
#[derive(Debug, Clone, clap::Args)]
pub struct StopArgs {
    /// Keep serving for this long after SIGTERM, so that callers can switch to other instances
    #[arg(
        long = "stop-delay-ms",
        env = "STOP_DELAY_MS",
        value_name = "MS",
        default_value = "0",
        global = true,
        value_parser = OrDefault(ms(0..=60_000))
    )]
    pub stop_delay: Duration,
}

impl StopArgs {
    /// Returns a token that Ctrl-C cancels at once, and SIGTERM after the delay.
    pub fn on_signal(&self) -> anyhow::Result<CancellationToken> {
        watch_signals(self.stop_delay)
    }
}

/// Returns a token that the first Ctrl-C or SIGTERM cancels.
pub fn on_signal() -> anyhow::Result<CancellationToken> {
    watch_signals(Duration::ZERO)
}

/// Whether SIGTERM has started the shutdown delay.
pub(crate) fn is_announced() -> bool {
    IS_ANNOUNCED.load(Relaxed)
}

/// Installs the signal handlers, and returns the token that the first signal cancels.
fn watch_signals(stop_delay: Duration) -> anyhow::Result<CancellationToken> {
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot install the Ctrl-C handler")?;
    let mut terminate = signal(SignalKind::terminate()).context("cannot install the SIGTERM handler")?;
    kit_output::watch_signals().context("cannot install the signal handlers")?;

    let token = CancellationToken::new();
    let shutdown = token.clone();
    tokio::spawn(async move {
        let (signal_name, delay) = tokio::select! {
            _ = interrupt.recv() => ("Ctrl-C", Duration::ZERO),
            _ = terminate.recv() => ("SIGTERM", stop_delay),
        };
        tokio::spawn(exit_on_next_signal(interrupt, terminate));

        if !delay.is_zero() {
            tracing::info!("{signal_name}: serving for another {} ms", delay.as_millis());
            IS_ANNOUNCED.store(true, Relaxed);
            tokio::time::sleep(delay).await;
        }
        tracing::info!("{signal_name}: stopping");
        shutdown.cancel();
    });
    Ok(token)
}

/// Ends the process at the second signal, without waiting for its requests.
async fn exit_on_next_signal(mut interrupt: Signal, mut terminate: Signal) {
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    std::process::exit(EXIT_INTERRUPTED);
}
