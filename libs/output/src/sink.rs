//! [`Sink`]: one output of the process, with its queue and the thread that writes it.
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
const LOG_BYTES_MAX: usize = 8 << 20;
/// Linux's `PIPE_BUF`: a write up to this size does not interleave with other processes' writes.
const WRITE_BYTES_MAX: usize = 4096;
/// The pause before a retry, if the parent process has made the output non-blocking.
const RETRY_AFTER: Duration = Duration::from_millis(10);

pub(crate) static SINKS: LazyLock<Sinks> = LazyLock::new(Sinks::open);

/// The two outputs. They may be one sink.
pub(crate) struct Sinks {
    pub(crate) stdout: Arc<Sink>,
    pub(crate) stderr: Arc<Sink>,
}

/// The purpose of a piece of text. The table in `lib.rs` shows how each kind is handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Result,
    Announcement,
    Log,
}

#[derive(Debug)]
pub(crate) struct Sink {
    /// A copy of the descriptor, so it stays the same if the program redirects its own output.
    pub(crate) file: File,
    state: Mutex<State>,
    queued: Condvar,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    has_thread: bool,
    queue: VecDeque<(Kind, Vec<u8>)>,
    /// Bytes of each kind that are in the queue or being written.
    pending: [usize; 3],
    /// When the reader last accepted something.
    pub(crate) written_at: Option<Instant>,
    /// Why a part of the result was not written.
    pub(crate) failure: Option<io::Error>,
}

impl Sinks {
    #[expect(clippy::disallowed_methods, reason = "this is their replacement")]
    fn open() -> Self {
        let stdout = Sink::of(io::stdout().as_fd());
        let stderr = Sink::of(io::stderr().as_fd());
        let id = |sink: &Sink| sink.file.metadata().ok().map(|file| (file.dev(), file.ino()));
        let is_shared = stdout.can_stall() && id(&stdout) == id(&stderr);
        Self { stderr: if is_shared { stdout.clone() } else { stderr }, stdout }
    }

    pub(crate) fn both(&self) -> [&Arc<Sink>; 2] {
        [&self.stdout, &self.stderr]
    }
}

impl Sink {
    fn of(descriptor: BorrowedFd<'_>) -> Arc<Self> {
        let file = descriptor.try_clone_to_owned().expect("a program begins with a free descriptor").into();
        Arc::new(Self { file, state: Mutex::default(), queued: Condvar::new() })
    }

    /// Starts the thread if this output needs one. Without a thread, each caller writes its own text.
    pub(crate) fn start(self: &Arc<Self>) {
        let mut state = self.state();
        let sink = self.clone();
        if self.can_stall() && !state.has_thread {
            let writer = thread::Builder::new().name("output".to_owned());
            state.has_thread = writer.spawn(move || sink.write_queue()).is_ok();
        }
    }

    pub(crate) fn send(&self, kind: Kind, bytes: &[u8]) {
        let mut state = self.state();
        if !state.has_thread {
            drop(state);
            return self.deliver(kind, bytes, usize::MAX);
        }
        if kind == Kind::Log && state.pending(kind) >= LOG_BYTES_MAX {
            return dropped::count(bytes);
        }
        state.pending[kind as usize] += bytes.len();
        match state.queue.back_mut() {
            Some((last, text)) if *last == kind && text.len() + bytes.len() <= WRITE_BYTES_MAX => {
                text.extend_from_slice(bytes);
            }
            _ => state.queue.push_back((kind, bytes.to_vec())),
        }
        self.queued.notify_one();
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn can_stall(&self) -> bool {
        !self.file.metadata().is_ok_and(|file| file.is_file())
    }

    fn write_queue(&self) {
        loop {
            let state = self.queued.wait_while(self.state(), |state| state.queue.is_empty());
            let next = state.unwrap_or_else(PoisonError::into_inner).queue.pop_front();
            if let Some((kind, bytes)) = next {
                self.deliver(kind, &bytes, WRITE_BYTES_MAX);
                self.state().pending[kind as usize] -= bytes.len();
            }
        }
    }

    /// Writes the text, and records a failure.
    fn deliver(&self, kind: Kind, bytes: &[u8], write_bytes_max: usize) {
        match (kind, self.write(bytes, write_bytes_max)) {
            (Kind::Log, Ok(())) if bytes.ends_with(b"\n") => {
                let is_last = self.state().queue.is_empty();
                dropped::report(is_last, |line| self.write(line.as_bytes(), write_bytes_max));
            }
            (Kind::Log, Err(_)) => dropped::count(bytes),
            // A reader that has closed its pipe does not want the rest.
            (Kind::Result, Err(error)) if error.kind() != ErrorKind::BrokenPipe => {
                self.state().failure.get_or_insert(error);
            }
            _ => {}
        }
    }

    fn write(&self, mut bytes: &[u8], write_bytes_max: usize) -> io::Result<()> {
        while !bytes.is_empty() {
            match (&self.file).write(&bytes[..bytes.len().min(write_bytes_max)]) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => {
                    bytes = &bytes[written..];
                    self.state().written_at = Some(Instant::now());
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => thread::sleep(RETRY_AFTER),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl State {
    pub(crate) fn pending(&self, kind: Kind) -> usize {
        self.pending[kind as usize]
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.pending == [0; 3]
    }
}
