//! Filters goose's messages out of the program's output.
//!
//! goose prints "1000 users launched." regardless of its options, and panics if an output stream is closed.
//! While an [`OutputFilter`] exists, the whole process's stdout and stderr are redirected to pipes, and
//! threads forward the wanted lines to [`kit_output`].
//!
//! The filter also reacts to one line. If the dashboard is open in a browser when a run ends, goose waits for
//! Ctrl-C. The audit and reports still have to follow, so the filter ends that wait.

use std::io::{self, BufRead as _, BufReader};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::{self, JoinHandle};

use kit_output::Stream;
use rustix::stdio::{dup2_stderr, dup2_stdout, stderr, stdout};

/// The prefix of the line that goose prints when it starts waiting for Ctrl-C.
const DASHBOARD_WAIT_PREFIX: &str = "Run finished.";

/// Restores stdout and stderr on drop. A process that is spawned while it exists must not inherit them,
/// because it would keep the pipes open.
pub(crate) struct OutputFilter {
    /// The pipes of stdout and stderr. An `Option`, so that `drop` can drain them before it reads
    /// `has_triggered_killswitch`.
    pipes: Option<[Pipe; 2]>,
    /// Whether the filter ended goose's wait for Ctrl-C with the killswitch, goose's global stop flag.
    has_triggered_killswitch: Arc<AtomicBool>,
}

impl OutputFilter {
    /// Discards everything on stdout.
    pub(crate) fn hide_all() -> io::Result<Self> {
        Self::show_only(|_| None)
    }

    /// Maps each stdout line through `filter`, which returns `None` to drop it.
    pub(crate) fn show_only(
        mut filter: impl FnMut(&str) -> Option<String> + Send + 'static,
    ) -> io::Result<Self> {
        let has_triggered_killswitch = Arc::new(AtomicBool::new(false));
        let has_triggered = Arc::clone(&has_triggered_killswitch);
        let stdout_filter = move |line: &str| {
            if !line.starts_with(DASHBOARD_WAIT_PREFIX) {
                return filter(line);
            }
            has_triggered.store(true, Relaxed);
            goose::trigger_killswitch("the run has ended");
            None
        };

        let stdout_pipe = Pipe::start(stdout(), |fd| dup2_stdout(fd), kit_output::stdout(), stdout_filter)?;
        let keep_all = |line: &str| Some(line.to_owned());
        let stderr_pipe = Pipe::start(stderr(), |fd| dup2_stderr(fd), kit_output::stderr(), keep_all)?;
        Ok(Self { pipes: Some([stdout_pipe, stderr_pipe]), has_triggered_killswitch })
    }
}

impl Drop for OutputFilter {
    fn drop(&mut self) {
        drop(self.pipes.take());
        // Otherwise the killswitch would look as if the user had interrupted the run.
        if self.has_triggered_killswitch.load(Relaxed) {
            goose::reset_killswitch();
        }
    }
}

/// Points stdout or stderr at the given descriptor (`dup2`).
type Redirect = fn(&OwnedFd) -> rustix::io::Result<()>;

/// An output stream that is redirected to a pipe.
struct Pipe {
    /// A duplicate of the descriptor from before the redirection, which is restored on drop.
    original: OwnedFd,
    redirect: Redirect,
    thread: Option<JoinHandle<()>>,
}

impl Pipe {
    /// Redirects `output` to a new pipe, and starts a thread that forwards its lines through `filter` to
    /// `stream`.
    fn start(
        output: BorrowedFd<'_>,
        redirect: Redirect,
        stream: Stream,
        mut filter: impl FnMut(&str) -> Option<String> + Send + 'static,
    ) -> io::Result<Self> {
        let original = output.try_clone_to_owned()?;
        let (reader, writer) = io::pipe()?;
        let thread = thread::Builder::new().spawn(move || {
            for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
                if let Some(line) = filter(&String::from_utf8_lossy(&line)) {
                    stream.print(format_args!("{line}\n"));
                }
            }
        })?;
        redirect(&writer.into())?;
        Ok(Self { original, redirect, thread: Some(thread) })
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        // Restoring the descriptor closes the pipe, so the thread exits after its last line.
        if (self.redirect)(&self.original).is_ok()
            && let Some(thread) = self.thread.take()
        {
            let _ = thread.join();
        }
    }
}
