//! Standard output and standard error that neither block nor crash a program.
//!
//! `println!` panics if its pipe is closed, and blocks while the pipe is full. Here a separate thread writes,
//! and the program only adds text to a queue. `main` begins with [`Output::start`] and ends with
//! [`Output::finish`].
//!
//! | text | written with | if the reader has stalled | if the write fails |
//! |---|---|---|---|
//! | the result of a command | [`out!`], [`outln!`] | the exit waits for the reader, or for a signal | the command fails, unless the pipe was closed |
//! | a server's status line, such as `ready …` | [`announce!`] | the exit waits for 3 s | nothing happens |
//! | logs, errors and progress | [`errln!`], [`stderr()`] | the exit waits for 3 s; lines beyond 8 MiB are dropped and counted | the lines are counted |
//!
//! This is a separate crate so that the exercise grader and the k6 engine can use it without an HTTP server.

#[cfg(feature = "cli")]
mod cli;
mod dropped;
mod exit;
#[cfg(feature = "cli")]
mod help;
pub mod signals;
mod sink;

use std::fmt;
use std::io::{self, IsTerminal as _, Write};
use std::os::fd::{AsRawFd, RawFd};

#[cfg(feature = "cli")]
pub use cli::{complete_values, completions, usage};
pub use dropped::{dropped_lines, report_drops_as_json};
pub use exit::{Output, flush, watch_signals};
#[cfg(feature = "cli")]
pub use help::{Help, Summary};

use crate::sink::{Kind, SINKS, Sink};

/// Prints a part of the command's result to the standard output.
#[macro_export]
macro_rules! out {
    ($($text:tt)*) => { $crate::stdout().print(format_args!($($text)*)) };
}

/// Prints a line of the command's result to the standard output.
#[macro_export]
macro_rules! outln {
    () => { $crate::out!("\n") };
    ($($text:tt)*) => { $crate::out!("{}\n", format_args!($($text)*)) };
}

/// Prints a server's status line to the standard output. The server keeps working if nobody reads it.
#[macro_export]
macro_rules! announce {
    ($($text:tt)*) => { $crate::announcements().print(format_args!("{}\n", format_args!($($text)*))) };
}

/// Prints a line to the standard error.
#[macro_export]
macro_rules! errln {
    ($($text:tt)*) => { $crate::stderr().print(format_args!("{}\n", format_args!($($text)*))) };
}

/// One of the outputs that the process was started with. A write to it always succeeds.
#[derive(Debug, Clone, Copy)]
pub struct Stream {
    sink: &'static Sink,
    kind: Kind,
}

/// Returns the standard output, for the result of a command.
pub fn stdout() -> Stream {
    Stream { sink: &SINKS.stdout, kind: Kind::Result }
}

/// Returns the standard output, for a server's status lines.
pub fn announcements() -> Stream {
    Stream { sink: &SINKS.stdout, kind: Kind::Announcement }
}

/// Returns the standard error.
pub fn stderr() -> Stream {
    Stream { sink: &SINKS.stderr, kind: Kind::Log }
}

/// Returns a progress bar on the standard error. It is hidden unless that is a terminal.
#[cfg(feature = "progress")]
pub fn progress_bar(len: Option<u64>) -> indicatif::ProgressBar {
    const DRAWS_PER_S: u8 = 20;
    let terminal = console::Term::read_write_pair(io::stdin(), stderr());
    indicatif::ProgressBar::with_draw_target(len, indicatif::ProgressDrawTarget::term(terminal, DRAWS_PER_S))
}

impl Stream {
    /// Writes the text in one piece, so that it cannot interleave with another thread's output.
    pub fn print(self, text: impl fmt::Display) {
        self.sink.send(self.kind, text.to_string().as_bytes());
    }

    /// Whether this is a terminal.
    pub fn is_terminal(self) -> bool {
        self.sink.file.is_terminal()
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.sink.send(self.kind, bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl AsRawFd for Stream {
    fn as_raw_fd(&self) -> RawFd {
        self.sink.file.as_raw_fd()
    }
}
