//! [`Output`]: starts the queues for stdout and stderr, and decides how long an exiting program waits for
//! them to empty.
//!
//! The program waits indefinitely for a command's result, because the reader may be a pager. For other text,
//! it waits only while the reader makes progress. Ctrl-C or SIGTERM interrupts either wait.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use std::{io, panic, thread};

use signal_hook::consts::{SIGINT, SIGTERM};

use crate::errln;
use crate::sink::{Kind, SINKS};

/// How long the exit waits for a stalled reader.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the exit waits in total for a reader that is slow, but makes progress.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The wait polls, because a signal handler can only set a flag.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Set by the handlers that [`watch_signals`] installs.
static SIGNAL_RECEIVED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// Manages a program's output queues. Until it is started, writes are blocking.
#[derive(Debug)]
#[must_use = "the last lines are lost without `finish`"]
pub struct Output {
    /// The program's name, for error messages.
    program: &'static str,
    is_interrupted: fn() -> bool,
}

impl Output {
    /// Starts the queues, and sends panic messages through them. Call it first in `main`.
    pub fn start(program: &'static str) -> Self {
        for sink in SINKS.both() {
            sink.start();
        }
        panic::set_hook(Box::new(print_panic));
        Self { program, is_interrupted: || false }
    }

    /// Sets another way to detect Ctrl-C, for when a library replaces the handler from [`watch_signals`].
    pub fn interrupted_if(mut self, is_interrupted: fn() -> bool) -> Self {
        self.is_interrupted = is_interrupted;
        self
    }

    /// Flushes the queues and returns `status`. A success becomes `failure_status` if the result could not
    /// be written.
    pub fn finish(self, status: ExitCode, failure_status: u8) -> ExitCode {
        let is_result_pending = || SINKS.stdout.state().pending_bytes(Kind::Result) > 0;
        let is_interrupted = || SIGNAL_RECEIVED.load(Relaxed) || (self.is_interrupted)();
        wait_while(|| is_result_pending() && !is_interrupted());
        drain();

        let write_error = SINKS.stdout.state().write_error.take();
        if let Some(error) = &write_error {
            errln!("{}: cannot write to the standard output: {error}", self.program);
            drain();
        }

        let is_result_lost = write_error.is_some() || is_result_pending();
        if is_result_lost && status == ExitCode::SUCCESS { failure_status.into() } else { status }
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // A panic skips `finish`, and its message may still be in the queue.
        if thread::panicking() {
            drain();
        }
    }
}

/// Lets Ctrl-C, SIGTERM and SIGHUP end the wait of [`Output::finish`]. Call it wherever the program installs
/// a handler for them: that handler remains until the exit, so these signals do not end the process by
/// themselves.
///
/// # Errors
/// The system refuses the handler.
pub fn watch_signals() -> io::Result<()> {
    for signal in [SIGINT, SIGTERM].into_iter().chain(crate::signals::hangup()) {
        signal_hook::flag::register(signal, SIGNAL_RECEIVED.clone())?;
    }
    Ok(())
}

/// Waits at most `limit` for the queues. For a process that ends without [`Output::finish`].
pub fn flush(limit: Duration) {
    let started_at = Instant::now();
    let is_all_written = || SINKS.both().iter().all(|sink| sink.state().is_idle());
    wait_while(|| started_at.elapsed() < limit && !is_all_written());
}

/// The panic hook: prints the message and the backtrace through the queue.
fn print_panic(info: &panic::PanicHookInfo<'_>) {
    // As in Rust's own hook, RUST_LIB_BACKTRACE=0 does not disable panic backtraces.
    let wants_backtrace = std::env::var_os("RUST_BACKTRACE").is_some_and(|value| value != "0");
    let backtrace = if wants_backtrace { Backtrace::force_capture() } else { Backtrace::capture() };

    let thread = thread::current();
    errln!("thread '{}' {info}", thread.name().unwrap_or("<unnamed>"));
    if backtrace.status() == BacktraceStatus::Captured {
        errln!("{backtrace}");
    }
}

/// Waits for the queues to empty, until their readers stall or [`DRAIN_TIMEOUT`] passes. The signal that
/// stopped the program does not interrupt this wait, but a second one does.
fn drain() {
    SIGNAL_RECEIVED.store(false, Relaxed);
    let started_at = Instant::now();
    let is_progressing = || {
        SINKS.both().iter().any(|sink| {
            let state = sink.state();
            // A stall counts only from the start of this wait.
            let last_progress_at = state.written_at.unwrap_or(started_at).max(started_at);
            !state.is_idle() && last_progress_at.elapsed() < STALL_TIMEOUT
        })
    };
    wait_while(|| is_progressing() && started_at.elapsed() < DRAIN_TIMEOUT && !SIGNAL_RECEIVED.load(Relaxed));
}

fn wait_while(condition: impl Fn() -> bool) {
    while condition() {
        thread::sleep(POLL_INTERVAL);
    }
}
