//! Converts connection failures into openraft's errors, whose kind determines the retry delay.

use std::io;
use std::time::Duration;

use openraft::errors::{NetworkError, RPCError, Unreachable};

use crate::raft::types::C;
use crate::timing::ROUND_TRIP_FLAG;

pub(super) fn timed_out(operation: &str) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("{operation} took too long"))
}

/// Returns the error for a peer that has not responded in time, with advice for the operator.
pub(super) fn no_response(waited: Duration) -> io::Error {
    let message =
        format!("no response for {} ms; if it is only far away, raise {ROUND_TRIP_FLAG}", waited.as_millis());
    io::Error::new(io::ErrorKind::TimedOut, message)
}

/// Reports a peer as unreachable. openraft backs off before it retries.
pub(super) fn unreachable(error: io::Error) -> RPCError<C> {
    RPCError::Unreachable(Unreachable::new(&error))
}

/// Reports a failed connection. openraft retries soon.
pub(super) fn broken(error: io::Error) -> RPCError<C> {
    RPCError::Network(NetworkError::new(&error))
}
