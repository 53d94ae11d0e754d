//! What a database error means to the caller.
//!
//! * A unique index has refused the row ([`UniqueIndex`]): another request was first.
//! * The transaction may have been committed ([`is_outcome_unknown`]): the answer to the commit was lost.
//! * Nothing was written, and a retry may succeed ([`is_retryable`]): contention, a lost connection, a database that is
//!   read-only or full.
//! * Everything else is a defect.
//!
//! `codes.rs` has the codes of the two engines.

use std::{io, time::Duration};

use service_kit::Problem;

use crate::codes::{Cause, Meaning};

/// Why PostgreSQL refuses each write.
pub(crate) const READ_ONLY: &str =
    "the server is read-only: it is a standby, or default_transaction_read_only is on";

const UNTRANSLATABLE_CHARACTER: &str = "22P05";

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
    /// Whether this index has refused a row.
    pub fn violated_by(&self, error: &sqlx::Error) -> bool {
        let Some(error) = error.as_database_error().filter(|error| error.is_unique_violation()) else {
            return false;
        };
        match error.constraint() {
            Some(name) => name == self.name,
            None => {
                let message = error.message();
                // An index over expressions is named, one over columns is not.
                message.ends_with(&format!("failed: {}", self.columns))
                    || message.ends_with(&format!("index '{}'", self.name))
            }
        }
    }
}

/// Whether the transaction may have been committed: the connection broke after the commit was sent. The same request with the
/// same ids will tell. A connection that breaks before the commit loses the writes.
pub fn is_outcome_unknown(error: &sqlx::Error) -> bool {
    let sqlx::Error::Io(error) = error else {
        return false;
    };
    error.get_ref().is_some_and(|inner| inner.is::<CommitUnknown>())
}

/// Marks an unknown outcome inside of an `sqlx::Error`, so that functions can return `sqlx::Result`.
#[derive(Debug)]
struct CommitUnknown(sqlx::Error);

impl std::fmt::Display for CommitUnknown {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "it is not known whether the transaction was committed: {}", self.0)
    }
}

impl std::error::Error for CommitUnknown {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(&self.0)
    }
}

/// The error of a wait that has reached its limit. Only the wait for a connection ends with `PoolTimedOut`.
pub(crate) fn timed_out(what: &str) -> sqlx::Error {
    io::Error::new(io::ErrorKind::TimedOut, what).into()
}

/// The error of an answer that cannot be trusted, because another server has newer data. A retry gets a current one.
pub fn out_of_date() -> sqlx::Error {
    io::Error::other("the answer came from a server that is no longer the primary").into()
}

/// The error of a database that does not accept writes, if no statement has reported that.
pub(crate) fn cannot_write(why: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> sqlx::Error {
    io::Error::new(io::ErrorKind::ReadOnlyFilesystem, why).into()
}

/// Marks an error of a commit, unless the database itself says that nothing was committed.
pub(crate) fn commit_error(error: sqlx::Error) -> sqlx::Error {
    if error.as_database_error().is_some_and(|error| Meaning::of(error).is_rolled_back) {
        return error;
    }
    sqlx::Error::Io(io::Error::other(CommitUnknown(error)))
}

/// Whether nothing was written and a retry may succeed: contention, a lost connection, a database that is starting, read-only
/// or full.
pub fn is_retryable(error: &sqlx::Error) -> bool {
    !is_outcome_unknown(error) && cause_of(error) != Cause::Statement
}

/// Whether PostgreSQL has rolled back a serializable transaction because of another one. Any of its
/// statements can fail like this, also a read and the commit.
pub fn is_serialization_failure(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code == "40001")
}

/// Whether the database does not accept writes. The outcome of this one can still be unknown.
pub(crate) fn is_refusal_to_write(error: &sqlx::Error) -> bool {
    cause_of(error) == Cause::CannotWrite
}

fn cause_of(error: &sqlx::Error) -> Cause {
    match error {
        sqlx::Error::Database(error) => Meaning::of(error.as_ref()).cause,
        sqlx::Error::Io(error) => match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(CommitUnknown(error)) => cause_of(error),
            None if error.kind() == io::ErrorKind::ReadOnlyFilesystem => Cause::CannotWrite,
            None => Cause::Passing,
        },
        sqlx::Error::PoolTimedOut
        | sqlx::Error::PoolClosed
        | sqlx::Error::WorkerCrashed
        | sqlx::Error::Tls(_) => Cause::Passing,
        _ => Cause::Statement,
    }
}

/// The answer to a request that met this error. A busy database is 503, and so is a commit without an answer. They have
/// different slugs, because only the first one means that nothing was written.
pub fn problem(error: &sqlx::Error) -> Problem {
    let retry_after = Duration::from_secs(1);
    if is_outcome_unknown(error) {
        tracing::warn!(%error, "the database did not answer a commit");
        Problem::busy("outcome-unknown", retry_after)
            .detail("the request may have been executed; send the same request again")
    } else if is_refusal_to_write(error) {
        tracing::warn!(%error, "the database does not accept writes");
        Problem::busy("database-busy", retry_after)
            .detail("the database does not accept writes; nothing was done")
    } else if is_retryable(error) {
        tracing::warn!(%error, "the database is busy");
        Problem::busy("database-busy", retry_after).detail("the database is busy; nothing was done")
    } else if error.as_database_error().and_then(|error| error.code()).as_deref()
        == Some(UNTRANSLATABLE_CHARACTER)
    {
        Problem::invalid(
            "",
            "the database cannot store a character of this request, because its encoding is not UTF8",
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
        assert!(is_retryable(&broken()) && !is_outcome_unknown(&broken()));
        let at_commit = commit_error(broken());
        assert!(is_outcome_unknown(&at_commit) && !is_retryable(&at_commit));
        assert!(at_commit.to_string().contains("not known"), "{at_commit}");
    }
}
