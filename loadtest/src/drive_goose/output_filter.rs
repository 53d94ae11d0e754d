//! Keeps goose's own lines from the outputs of the program.
//!
//! goose prints "1000 users launched." whatever its options say, and it panics if an output is closed. While
//! an [`OutputFilter`] exists, both outputs of the whole process are pipes, and threads pass the wanted lines
//! on to [`kit_output`].
//!
//! One line needs an answer. If a browser shows goose's dashboard at the end of a run, goose waits for
//! Ctrl-C. But the audit and the reports must follow, so the filter ends this wait.

use std::io::{self, BufRead as _, BufReader};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::{self, JoinHandle};

use kit_output::Stream;
use rustix::stdio::{dup2_stderr, dup2_stdout, stderr, stdout};

/// How goose's line begins when it waits for its dashboard.
const WAITS_FOR_DASHBOARD: &str = "Run finished.";

/// Restores the outputs when it is dropped. Start no program meanwhile: it would keep the pipes open.
pub(crate) struct OutputFilter {
    outputs: Option<[Pipe; 2]>,
    has_ended_wait: Arc<AtomicBool>,
}

impl OutputFilter {
    /// Discards all lines of the standard output.
    pub(crate) fn hide_all() -> io::Result<Self> {
        Self::show_only(|_| None)
    }

    /// Prints only what `wanted` returns for a line of the standard output.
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
        // The killswitch would otherwise mean that the user has cut the run short.
        if self.has_ended_wait.load(Relaxed) {
            goose::reset_killswitch();
        }
    }
}

/// Makes an output of the process a copy of this descriptor.
type Redirect = fn(&OwnedFd) -> rustix::io::Result<()>;

/// One output that is replaced by a pipe.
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
        // This closes the pipe, which ends the thread after its last line.
        if (self.redirect)(&self.original).is_ok()
            && let Some(thread) = self.thread.take()
        {
            let _ = thread.join();
        }
    }
}
