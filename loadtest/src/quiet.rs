//! Keeps goose's own lines from the standard output.
//!
//! goose prints "1000 users launched." whatever its options say. While a [`Quiet`] exists, the standard output of the whole
//! process is a pipe, and a thread passes on only the wanted lines.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::fd::AsFd as _;
use std::thread::{self, JoinHandle};

use rustix::stdio::dup2_stdout;

/// Restores the standard output when it is dropped. Start no program meanwhile: it would keep the pipe open.
pub(crate) struct Quiet {
    stdout: File,
    filter: Option<JoinHandle<()>>,
}

impl Quiet {
    /// Discards all lines.
    pub(crate) fn begin() -> io::Result<Self> {
        Self::except(|_| false)
    }

    /// Discards all lines except the wanted ones.
    pub(crate) fn except(is_wanted: fn(&str) -> bool) -> io::Result<Self> {
        io::stdout().flush()?;
        let stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let ((reader, writer), mut output) = (io::pipe()?, stdout.try_clone()?);
        let filter = thread::Builder::new().spawn(move || {
            for line in BufReader::new(reader).lines().map_while(Result::ok).filter(|line| is_wanted(line)) {
                // Ignore a closed pipe.
                let _ = writeln!(output, "{line}");
            }
        })?;
        dup2_stdout(writer)?;
        Ok(Self { stdout, filter: Some(filter) })
    }
}

impl Drop for Quiet {
    fn drop(&mut self) {
        let _ = io::stdout().flush();
        // This closes the pipe, which ends the thread after its last line.
        if dup2_stdout(&self.stdout).is_ok() {
            let _ = self.filter.take().map(JoinHandle::join);
        }
    }
}
