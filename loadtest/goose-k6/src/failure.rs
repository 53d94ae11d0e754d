//! [`Failure`]: why a test did not pass, with the exit status that k6 uses for that case.

use std::fmt;

/// The exit statuses of k6.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// A threshold was missed.
    Thresholds = 99,
    /// `setup` took too long.
    SetupTimeout = 100,
    /// `teardown` took too long.
    TeardownTimeout = 101,
    /// An option is wrong or not supported.
    Options = 104,
    /// The process received a signal.
    Interrupted = 105,
    /// The script threw an exception outside an iteration, exceeded a limit, or used something that is not
    /// supported.
    Script = 107,
    /// The script called `test.abort`.
    Aborted = 108,
    /// The script called `test.fail`.
    MarkedFailed = 110,
    /// Anything else, such as a wrong flag or a missing file.
    Other = 255,
}

impl Exit {
    /// Creates a failure with this exit status.
    pub(crate) fn because(self, message: impl fmt::Display) -> Failure {
        Failure { exit: self, message: message.to_string() }
    }
}

/// An exit status and its reason.
#[derive(Debug, Clone)]
pub struct Failure {
    /// The status with which k6 exits in this case.
    pub exit: Exit,
    /// The reason, with file and line if it is in the script.
    pub message: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}
