//! What a database error means to the caller.
//!
//! * A unique index rejected the row ([`UniqueIndex`]): another request was first.
//! * The transaction may have been committed ([`is_outcome_unknown`]): the commit's response was lost.
//! * Nothing was written, and a retry may succeed ([`is_retryable`]): contention, a lost connection, a
//!   database that is read-only or full.
//! * Anything else would fail again, and usually indicates a bug.
//!
//! `codes.rs` classifies the two engines' error codes.

use std::{io, time::Duration};

use service_core::problem::Problem;

use crate::codes::{Cause, Classification};

/// The error message for a read-only PostgreSQL server.
pub(crate) const READ_ONLY: &str =
    "the server is read-only: it is a standby, or default_transaction_read_only is on";

// PostgreSQL error codes.
const UNTRANSLATABLE_CHARACTER: &str = "22P05";
const SERIALIZATION_FAILURE: &str = "40001";

/// A unique index or primary key. PostgreSQL names it in errors, SQLite names its columns.
///
/// ```
/// use service_db::UniqueIndex;
/// const ONE_PER_KEY: UniqueIndex = UniqueIndex {
///     name: "purchase_buyer_key",
///     columns: "purchase.buyer, purchase.idempotency_key",
/// };
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UniqueIndex {
    /// The name of the index or constraint (`<table>_pkey` for a primary key without a name).
    pub name: &'static str,
    /// Its columns in order, each with its table: `table.a, table.b`.
    pub columns: &'static str,
}

impl UniqueIndex {
    /// Whether `error` is a violation of this index.
    pub fn violated_by(&self, error: &sqlx::Error) -> bool {
        let Some(error) = error.as_database_error().filter(|error| error.is_unique_violation()) else {
            return false;
        };
        match error.constraint() {
            Some(name) => name == self.name,
            None => {
                let message = error.message();
                // SQLite reports an expression index by name, and any other index by its columns.
                message.ends_with(&format!("failed: {}", self.columns))
                    || message.ends_with(&format!("index '{}'", self.name))
            }
        }
    }
}

/// An error that this crate detects itself. The public API returns `sqlx::Error`, so [`From`] wraps it in
/// one, and only [`CustomError::downcast`] unwraps it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CustomError {
    #[error("the commit's outcome is unknown: {0}")]
    CommitUnknown(#[source] sqlx::Error),
    /// The database does not accept writes, although no statement has reported that.
    #[error("{0}")]
    CannotWrite(String),
    /// Nothing was written, and a retry may succeed.
    #[error("{0}")]
    Transient(String),
    /// A wait timed out. It is retryable like `Transient`, unless [`commit_error`] wraps it. Waiting for a
    /// connection yields `PoolTimedOut` instead.
    #[error("{0}")]
    TimedOut(&'static str),
}

impl CustomError {
    fn downcast(error: &sqlx::Error) -> Option<&Self> {
        let sqlx::Error::Io(error) = error else { return None };
        error.get_ref()?.downcast_ref()
    }
}

impl From<CustomError> for sqlx::Error {
    fn from(error: CustomError) -> Self {
        let kind = match error {
            CustomError::CannotWrite(_) => io::ErrorKind::ReadOnlyFilesystem,
            CustomError::TimedOut(_) => io::ErrorKind::TimedOut,
            CustomError::CommitUnknown(_) | CustomError::Transient(_) => io::ErrorKind::Other,
        };
        io::Error::new(kind, error).into()
    }
}

/// Whether the transaction may have been committed: the connection broke after the commit was sent. Retry
/// with the same ids to find out. A connection that breaks before the commit loses the writes.
pub fn is_outcome_unknown(error: &sqlx::Error) -> bool {
    matches!(CustomError::downcast(error), Some(CustomError::CommitUnknown(_)))
}

pub(crate) fn timed_out(message: &'static str) -> sqlx::Error {
    CustomError::TimedOut(message).into()
}

/// Returns the retryable error for a stale response, from a server that is no longer the primary.
pub fn out_of_date() -> sqlx::Error {
    CustomError::Transient("the response came from a server that is no longer the primary".to_owned()).into()
}

pub(crate) fn cannot_write(reason: impl std::fmt::Display) -> sqlx::Error {
    CustomError::CannotWrite(reason.to_string()).into()
}

/// Marks a commit's error as an unknown outcome, unless the database reports a rollback.
pub(crate) fn commit_error(error: sqlx::Error) -> sqlx::Error {
    if error.as_database_error().is_some_and(|error| Classification::of(error).is_rolled_back) {
        return error;
    }
    CustomError::CommitUnknown(error).into()
}

/// Whether nothing was written and a retry may succeed: contention, a lost connection, a database that is
/// starting, read-only or full.
pub fn is_retryable(error: &sqlx::Error) -> bool {
    !is_outcome_unknown(error) && cause_of(error) != Cause::Statement
}

/// Whether PostgreSQL rolled back a serializable transaction because it conflicted with another. Any
/// statement can fail this way, including a read and the commit.
pub fn is_serialization_failure(error: &sqlx::Error) -> bool {
    has_code(error, SERIALIZATION_FAILURE)
}

fn has_code(error: &sqlx::Error, expected: &str) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code == expected)
}

/// Whether the database does not accept writes. The outcome of the failed write can still be unknown.
pub(crate) fn is_write_rejection(error: &sqlx::Error) -> bool {
    cause_of(error) == Cause::CannotWrite
}

fn cause_of(error: &sqlx::Error) -> Cause {
    match CustomError::downcast(error) {
        Some(CustomError::CommitUnknown(source)) => return cause_of(source),
        Some(CustomError::CannotWrite(_)) => return Cause::CannotWrite,
        Some(CustomError::Transient(_) | CustomError::TimedOut(_)) => return Cause::Transient,
        None => {}
    }
    match error {
        sqlx::Error::Database(error) => Classification::of(error.as_ref()).cause,
        sqlx::Error::Io(_)
        | sqlx::Error::PoolTimedOut
        | sqlx::Error::PoolClosed
        | sqlx::Error::WorkerCrashed
        | sqlx::Error::Tls(_) => Cause::Transient,
        _ => Cause::Statement,
    }
}

/// Like [`problem`], for a request that may already have had an effect, in this attempt or an earlier one.
/// The response never claims that nothing was done.
pub fn problem_after_effect(error: &sqlx::Error) -> Problem {
    if is_retryable(error) {
        tracing::warn!(%error, "the database failed during a request");
        return outcome_unknown();
    }
    problem(error)
}

fn outcome_unknown() -> Problem {
    Problem::outcome_unknown().detail("the request may have been executed; send the same request again")
}

/// Converts a database error into a [`Problem`], a JSON error response. A busy database and an unacknowledged
/// commit are both 503, but have different slugs (error codes), because only the former guarantees that
/// nothing was written.
pub fn problem(error: &sqlx::Error) -> Problem {
    let retry_after = Duration::from_secs(1);
    if is_outcome_unknown(error) {
        tracing::warn!(%error, "the database did not acknowledge a commit");
        outcome_unknown()
    } else if is_write_rejection(error) {
        tracing::warn!(%error, "the database does not accept writes");
        Problem::busy("database-busy", retry_after)
            .detail("the database does not accept writes; nothing was done")
    } else if is_retryable(error) {
        tracing::warn!(%error, "the database is busy");
        Problem::busy("database-busy", retry_after).detail("the database is busy; nothing was done")
    } else if has_code(error, UNTRANSLATABLE_CHARACTER) {
        Problem::invalid(
            "",
            "the database cannot store a character in this request, because its encoding is not UTF8",
        )
    } else {
        tracing::error!(%error, "the database failed");
        Problem::internal()
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::{commit_error, is_outcome_unknown, is_retryable};

    #[test]
    fn a_connection_that_breaks_is_retryable_before_the_commit_and_an_unknown_outcome_at_it() {
        let broken = || sqlx::Error::Io(io::Error::from(io::ErrorKind::ConnectionReset));
        assert!(is_retryable(&broken()));
        assert!(!is_outcome_unknown(&broken()));

        let at_commit = commit_error(broken());
        assert!(is_outcome_unknown(&at_commit));
        assert!(!is_retryable(&at_commit));
        assert!(at_commit.to_string().contains("outcome is unknown"), "{at_commit}");
    }
}
