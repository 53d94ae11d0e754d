//! Turns signals into a cancellation token that all parts of the process watch.
//!
//! The first Ctrl-C, SIGTERM or SIGHUP cancels the token, and the process finishes its requests. A second
//! Ctrl-C or SIGTERM ends it at once.
//!
//! With `--stop-delay-ms`, SIGTERM first only announces the shutdown. The process still serves, but it is not
//! ready, and it closes each connection after the next response. So its callers move to other instances
//! before the port closes.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use std::{io, thread};

use anyhow::Context as _;
use futures::future::BoxFuture;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// The exit status after the second signal: 128 + SIGINT, as in a shell.
const EXIT_INTERRUPTED: i32 = 130;

/// How long a server may take to stop. With the last log line, that stays below the 10 seconds after which
/// Docker kills it.
const EXIT_TIMEOUT: Duration = Duration::from_secs(9);
const LAST_LINE_TIMEOUT: Duration = Duration::from_millis(200);

static IS_ANNOUNCED: AtomicBool = AtomicBool::new(false);

/// Ends the process if it is still running 9 seconds after `shutdown` is cancelled, for example because a
/// disk does not respond. That is as safe as a crash.
pub fn exit_in_time(shutdown: &CancellationToken) {
    let cancelled = shutdown.clone().cancelled_owned();
    // A thread, because it must outlive the runtime, whose threads may also be blocked.
    thread::spawn(move || {
        futures::executor::block_on(cancelled);
        thread::sleep(EXIT_TIMEOUT);
        tracing::error!("the shutdown did not finish within {EXIT_TIMEOUT:?}; exiting");
        kit_output::flush(LAST_LINE_TIMEOUT);
        std::process::exit(1);
    });
}

/// Returns a future that resolves when the terminal is closed. Under `nohup`, it never does.
pub fn hangup() -> io::Result<BoxFuture<'static, ()>> {
    let listener = kit_output::signals::hangup().map(SignalKind::from_raw).map(signal).transpose()?;
    Ok(match listener {
        Some(mut listener) => Box::pin(async move { _ = listener.recv().await }),
        None => Box::pin(std::future::pending()),
    })
}

/// Returns a token that the first Ctrl-C, SIGTERM or SIGHUP cancels.
pub fn on_signal() -> anyhow::Result<CancellationToken> {
    watch_signals(Duration::ZERO)
}

/// Whether SIGTERM has started the shutdown delay.
pub(crate) fn is_announced() -> bool {
    IS_ANNOUNCED.load(Relaxed)
}

/// Installs the signal handlers, and returns the token that the first signal cancels.
pub(crate) fn watch_signals(stop_delay: Duration) -> anyhow::Result<CancellationToken> {
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot install the Ctrl-C handler")?;
    let mut terminate = signal(SignalKind::terminate()).context("cannot install the SIGTERM handler")?;
    let hangup = hangup().context("cannot install the SIGHUP handler")?;
    kit_output::watch_signals().context("cannot install the signal handlers")?;

    let token = CancellationToken::new();
    let shutdown = token.clone();
    tokio::spawn(async move {
        let (signal_name, delay) = tokio::select! {
            _ = interrupt.recv() => ("Ctrl-C", Duration::ZERO),
            _ = terminate.recv() => ("SIGTERM", stop_delay),
            () = hangup => ("SIGHUP", stop_delay),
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
