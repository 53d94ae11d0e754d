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
const WAITS_FOR_DASHBOARD: &str = "Run finished.";

/// Restores stdout and stderr on drop. Do not spawn a process while it exists, because the child would keep
/// the pipes open.
pub(crate) struct OutputFilter {
    outputs: Option<[Pipe; 2]>,
    has_ended_wait: Arc<AtomicBool>,
}

impl OutputFilter {
    /// Discards everything on stdout.
    pub(crate) fn hide_all() -> io::Result<Self> {
        Self::show_only(|_| None)
    }

    /// Maps each stdout line through `wanted`, which returns `None` to drop it.
    pub(crate) fn show_only(
        mut wanted: impl FnMut(&str) -> Option<String> + Send + 'static,
    ) -> io::Result<Self> {
        let has_ended_wait = Arc::new(AtomicBool::new(false));
        let ends_wait = Arc::clone(&has_ended_wait);
        let result = move |line: &str| {
            if !line.starts_with(WAITS_FOR_DASHBOARD) {
                return wanted(line);
            }
            ends_wait.store(true, Relaxed);
            goose::trigger_killswitch("the run has ended");
            None
        };
        let results = Pipe::start(stdout(), |to| dup2_stdout(to), kit_output::stdout(), result)?;
        let warning = |line: &str| Some(line.to_owned());
        let warnings = Pipe::start(stderr(), |to| dup2_stderr(to), kit_output::stderr(), warning)?;
        Ok(Self { outputs: Some([results, warnings]), has_ended_wait })
    }
}

impl Drop for OutputFilter {
    fn drop(&mut self) {
        drop(self.outputs.take());
        // Otherwise the killswitch would look as if the user had interrupted the run.
        if self.has_ended_wait.load(Relaxed) {
            goose::reset_killswitch();
        }
    }
}

/// Points stdout or stderr at the given descriptor (`dup2`).
type Redirect = fn(&OwnedFd) -> rustix::io::Result<()>;

/// An output stream that is redirected to a pipe.
struct Pipe {
    original: OwnedFd,
    redirect: Redirect,
    thread: Option<JoinHandle<()>>,
}

impl Pipe {
    fn start(
        output: BorrowedFd<'_>,
        redirect: Redirect,
        stream: Stream,
        mut wanted: impl FnMut(&str) -> Option<String> + Send + 'static,
    ) -> io::Result<Self> {
        let original = output.try_clone_to_owned()?;
        let (reader, writer) = io::pipe()?;
        let thread = thread::Builder::new().spawn(move || {
            for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
                if let Some(line) = wanted(&String::from_utf8_lossy(&line)) {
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
