//! Keeps goose's own lines from the outputs of the program.
//!
//! goose prints "1000 users launched." whatever its options say, and it panics if an output is closed. While a [`Quiet`]
//! exists, both outputs of the whole process are pipes, and threads pass the wanted lines on to [`kit_output`].

use std::io::{self, BufRead as _, BufReader};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::thread::{self, JoinHandle};

use kit_output::Stream;
use rustix::stdio::{dup2_stderr, dup2_stdout, stderr, stdout};

/// Restores the outputs when it is dropped. Start no program meanwhile: it would keep the pipes open.
pub(crate) struct Quiet {
    _outputs: [Filter; 2],
}

impl Quiet {
    /// Discards all lines of the standard output.
    pub(crate) fn begin() -> io::Result<Self> {
        Self::except(|_| false)
    }

    /// Discards all lines of the standard output except the wanted ones.
    pub(crate) fn except(is_wanted: fn(&str) -> bool) -> io::Result<Self> {
        let results = Filter::start(stdout(), |to| dup2_stdout(to), kit_output::stdout(), is_wanted)?;
        let warnings = Filter::start(stderr(), |to| dup2_stderr(to), kit_output::stderr(), |_| true)?;
        Ok(Self { _outputs: [results, warnings] })
    }
}

/// Makes an output of the process a copy of this descriptor.
type Redirect = fn(&OwnedFd) -> rustix::io::Result<()>;

/// One output that is replaced by a pipe.
struct Filter {
    original: OwnedFd,
    redirect: Redirect,
    thread: Option<JoinHandle<()>>,
}

impl Filter {
    fn start(
        output: BorrowedFd<'_>,
        redirect: Redirect,
        stream: Stream,
        is_wanted: fn(&str) -> bool,
    ) -> io::Result<Self> {
        let (original, (reader, writer)) = (output.try_clone_to_owned()?, io::pipe()?);
        let thread = thread::Builder::new().spawn(move || {
            for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
                let line = String::from_utf8_lossy(&line);
                if is_wanted(&line) {
                    stream.print(format_args!("{line}\n"));
                }
            }
        })?;
        redirect(&writer.into())?;
        Ok(Self { original, redirect, thread: Some(thread) })
    }
}

impl Drop for Filter {
    fn drop(&mut self) {
        // This closes the pipe, which ends the thread after its last line.
        if (self.redirect)(&self.original).is_ok() {
            let _ = self.thread.take().map(JoinHandle::join);
        }
    }
}
