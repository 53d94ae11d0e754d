//! [`Output`]: starts the queues, and decides how long the exit of the program waits for them.
//!
//! A command's result waits indefinitely, as in other programs, because the reader may be a pager. Other text
//! waits only while the reader makes progress. Ctrl-C or SIGTERM interrupts either wait.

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
const STALL_MAX: Duration = Duration::from_secs(3);
/// How long the exit waits for a slow reader.
const SLOW_MAX: Duration = Duration::from_secs(30);
/// The wait polls, because a signal handler can only set a flag.
const POLL_EVERY: Duration = Duration::from_millis(2);

static HAS_SIGNAL: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// Manages a program's output queues. Until it is started, writes are blocking.
#[derive(Debug)]
#[must_use = "the last lines are lost without `finish`"]
pub struct Output {
    program: &'static str,
    is_interrupted: fn() -> bool,
}

impl Output {
    /// Starts the queues, and sends panic messages through them. Call it first in `main`.
    pub fn start(program: &'static str) -> Self {
        for sink in SINKS.both() {
            sink.start();
        }
        panic::set_hook(Box::new(|panic| {
            // As in Rust's own hook, RUST_LIB_BACKTRACE=0 does not disable panic backtraces.
            let is_wanted = std::env::var_os("RUST_BACKTRACE").is_some_and(|value| value != "0");
            let backtrace = if is_wanted { Backtrace::force_capture() } else { Backtrace::capture() };
            let thread = thread::current();
            errln!("thread '{}' {panic}", thread.name().unwrap_or("<unnamed>"));
            if backtrace.status() == BacktraceStatus::Captured {
                errln!("{backtrace}");
            }
        }));
        Self { program, is_interrupted: || false }
    }

    /// Sets another way to detect Ctrl-C, for when a library replaces the handler from [`watch_signals`].
    pub fn interrupted_if(mut self, is_interrupted: fn() -> bool) -> Self {
        self.is_interrupted = is_interrupted;
        self
    }

    /// Flushes the queues and returns `status`. A success becomes `failed` if the result could not be
    /// written.
    pub fn finish(self, status: ExitCode, failed: u8) -> ExitCode {
        let has_result = || SINKS.stdout.state().pending(Kind::Result) > 0;
        wait_while(|| has_result() && !HAS_SIGNAL.load(Relaxed) && !(self.is_interrupted)());
        drain();
        let failure = SINKS.stdout.state().failure.take();
        if let Some(error) = &failure {
            errln!("{}: cannot write to the standard output: {error}", self.program);
            drain();
        }
        let is_lost = failure.is_some() || has_result();
        if is_lost && status == ExitCode::SUCCESS { failed.into() } else { status }
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if thread::panicking() {
            drain();
        }
    }
}

/// Lets Ctrl-C and SIGTERM end the wait of [`Output::finish`]. Call it wherever the program installs a
/// handler for them: that handler remains until the exit, so these signals do not end the process by
/// themselves.
///
/// # Errors
/// The system refuses the handler.
pub fn watch_signals() -> io::Result<()> {
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, HAS_SIGNAL.clone())?;
    }
    Ok(())
}

/// Waits at most `limit` for the queues. For a process that ends without [`Output::finish`].
pub fn flush(limit: Duration) {
    let began = Instant::now();
    wait_while(|| began.elapsed() < limit && !SINKS.both().iter().all(|sink| sink.state().is_idle()));
}

/// Waits while a reader makes progress. The signal that stopped the program does not interrupt this wait, but
/// a second one does.
fn drain() {
    HAS_SIGNAL.store(false, Relaxed);
    let began = Instant::now();
    let is_flowing = || {
        SINKS.both().iter().any(|sink| {
            let state = sink.state();
            !state.is_idle() && state.written_at.unwrap_or(began).max(began).elapsed() < STALL_MAX
        })
    };
    wait_while(|| is_flowing() && began.elapsed() < SLOW_MAX && !HAS_SIGNAL.load(Relaxed));
}

fn wait_while(condition: impl Fn() -> bool) {
    while condition() {
        thread::sleep(POLL_EVERY);
    }
}
