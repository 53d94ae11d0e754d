//! [`Sink`]: the standard output or the standard error, with its queue and the thread that writes it.
//!
//! A regular file has no reader that could stall, so it is written directly and loses nothing after
//! `kill -9`. If both outputs are the same pipe or terminal, they share one queue, which keeps their lines in
//! order.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, ErrorKind, Write as _};
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Arc, Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use crate::dropped;

/// The log queue's capacity: about 25,000 lines.
const LOG_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Linux's `PIPE_BUF`: a write up to this size does not interleave with other processes' writes.
const WRITE_BYTES_MAX: usize = 4096;
/// The pause before a retry, if the parent process has made the output non-blocking.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

pub(crate) static SINKS: LazyLock<Sinks> = LazyLock::new(Sinks::open);

/// The two outputs. They may be one sink.
pub(crate) struct Sinks {
    pub(crate) stdout: Arc<Sink>,
    pub(crate) stderr: Arc<Sink>,
}

/// The purpose of a piece of text. The table in `lib.rs` shows how each kind is handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The result of a command, which must not be lost silently.
    Result,
    /// A server's status line.
    Announcement,
    /// Logs, errors and progress, which are dropped if the queue is full.
    Log,
}

impl Kind {
    const COUNT: usize = 3;
}

/// One output of the process.
#[derive(Debug)]
pub(crate) struct Sink {
    /// A copy of the descriptor, so it stays the same if the program redirects its own output.
    pub(crate) file: File,
    state: Mutex<State>,
    /// Wakes the writer thread when text is queued.
    queued: Condvar,
}

/// What the writer thread shares with the threads that print.
#[derive(Debug, Default)]
pub(crate) struct State {
    has_writer_thread: bool,
    queue: VecDeque<(Kind, Vec<u8>)>,
    /// The bytes that are in the queue or being written, indexed by [`Kind`].
    pending_bytes: [usize; Kind::COUNT],
    /// When the reader last accepted something.
    pub(crate) written_at: Option<Instant>,
    /// Why a part of the result was not written.
    pub(crate) write_error: Option<io::Error>,
}

impl Sinks {
    #[expect(clippy::disallowed_methods, reason = "this crate wraps the standard streams")]
    fn open() -> Self {
        let stdout = Sink::new(io::stdout().as_fd());
        let stderr = Sink::new(io::stderr().as_fd());

        let file_id =
            |sink: &Sink| sink.file.metadata().ok().map(|metadata| (metadata.dev(), metadata.ino()));
        let is_shared = stdout.can_stall() && file_id(&stdout) == file_id(&stderr);
        let stderr = if is_shared { stdout.clone() } else { stderr };
        Self { stdout, stderr }
    }

    pub(crate) fn both(&self) -> [&Arc<Sink>; 2] {
        [&self.stdout, &self.stderr]
    }
}

impl Sink {
    fn new(descriptor: BorrowedFd<'_>) -> Arc<Self> {
        let file = descriptor.try_clone_to_owned().expect("a program begins with a free descriptor").into();
        Arc::new(Self { file, state: Mutex::default(), queued: Condvar::new() })
    }

    /// Starts the thread if this output needs one. Without a thread, each caller writes its own text.
    pub(crate) fn start(self: &Arc<Self>) {
        let mut state = self.state();
        let sink = self.clone();
        if self.can_stall() && !state.has_writer_thread {
            let writer = thread::Builder::new().name("output".to_owned());
            state.has_writer_thread = writer.spawn(move || sink.run_writer()).is_ok();
        }
    }

    /// Queues the text, or writes it directly if there is no writer thread.
    pub(crate) fn send(&self, kind: Kind, bytes: &[u8]) {
        let mut state = self.state();
        if !state.has_writer_thread {
            drop(state);
            self.deliver(kind, bytes, usize::MAX);
            return;
        }
        if kind == Kind::Log && state.pending_bytes(kind) >= LOG_BYTES_MAX {
            dropped::count(bytes);
            return;
        }

        state.pending_bytes[kind as usize] += bytes.len();
        // Append to the last entry if possible, so that small texts share one write.
        match state.queue.back_mut() {
            Some((last_kind, text)) if *last_kind == kind && text.len() + bytes.len() <= WRITE_BYTES_MAX => {
                text.extend_from_slice(bytes);
            }
            _ => state.queue.push_back((kind, bytes.to_vec())),
        }
        self.queued.notify_one();
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a reader can block writes, which is assumed for everything but a regular file.
    fn can_stall(&self) -> bool {
        !self.file.metadata().is_ok_and(|metadata| metadata.is_file())
    }

    /// The writer thread's loop. The state is not locked during a write, which may block.
    fn run_writer(&self) {
        loop {
            let state = self.queued.wait_while(self.state(), |state| state.queue.is_empty());
            let next = state.unwrap_or_else(PoisonError::into_inner).queue.pop_front();
            if let Some((kind, bytes)) = next {
                self.deliver(kind, &bytes, WRITE_BYTES_MAX);
                self.state().pending_bytes[kind as usize] -= bytes.len();
            }
        }
    }

    /// Writes the text. A failure is counted for a log, saved for a result, and ignored for an announcement.
    fn deliver(&self, kind: Kind, bytes: &[u8], write_bytes_max: usize) {
        match (kind, self.write(bytes, write_bytes_max)) {
            // The log is writable and at the start of a line, so dropped lines can be reported now.
            (Kind::Log, Ok(())) if bytes.ends_with(b"\n") => {
                let is_queue_empty = self.state().queue.is_empty();
                dropped::report(is_queue_empty, |line| self.write(line.as_bytes(), write_bytes_max));
            }
            (Kind::Log, Err(_)) => dropped::count(bytes),
            // A reader that has closed its pipe does not want the rest.
            (Kind::Result, Err(error)) if error.kind() != ErrorKind::BrokenPipe => {
                self.state().write_error.get_or_insert(error);
            }
            _ => {}
        }
    }

    /// Writes all bytes, at most `write_bytes_max` per system call, and records the reader's progress.
    fn write(&self, mut bytes: &[u8], write_bytes_max: usize) -> io::Result<()> {
        while !bytes.is_empty() {
            let chunk_len = bytes.len().min(write_bytes_max);
            match (&self.file).write(&bytes[..chunk_len]) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => {
                    bytes = &bytes[written..];
                    self.state().written_at = Some(Instant::now());
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => thread::sleep(RETRY_INTERVAL),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl State {
    pub(crate) fn pending_bytes(&self, kind: Kind) -> usize {
        self.pending_bytes[kind as usize]
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.pending_bytes == [0; Kind::COUNT]
    }
}
