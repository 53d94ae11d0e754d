//! Reports a failed connection to the consensus library. The kind of error decides when the library tries again.

use std::io;

use openraft::errors::{NetworkError, RPCError, Unreachable};

use super::messages::C;

pub(super) fn late(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("{what} took too long"))
}

/// The library waits a while before it tries again.
pub(super) fn unreachable(error: io::Error) -> RPCError<C> {
    RPCError::Unreachable(Unreachable::new(&error))
}

/// The library tries again soon.
pub(super) fn broken(error: io::Error) -> RPCError<C> {
    RPCError::Network(NetworkError::new(&error))
}
