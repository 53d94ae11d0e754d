//! Converts connection failures into openraft's errors, whose kind determines the retry delay.

use std::io;
use std::time::Duration;

use openraft::errors::{NetworkError, RPCError, Unreachable};

use crate::raft::types::C;
use crate::timing::SETTING;

pub(super) fn timed_out(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("{what} took too long"))
}

pub(super) fn silent_for(time: Duration) -> io::Error {
    let why = format!("no response for {} ms; if it is only far away, raise {SETTING}", time.as_millis());
    io::Error::new(io::ErrorKind::TimedOut, why)
}

/// openraft backs off before it retries.
pub(super) fn unreachable(error: io::Error) -> RPCError<C> {
    RPCError::Unreachable(Unreachable::new(&error))
}

/// openraft retries soon.
pub(super) fn broken(error: io::Error) -> RPCError<C> {
    RPCError::Network(NetworkError::new(&error))
}
