//! What a database error means to the caller.
//!
//! * A unique index has refused the row ([`UniqueIndex`]): another request was first.
//! * The transaction may have been committed ([`is_outcome_unknown`]): the answer to the commit was lost.
//! * Nothing was written, and a retry may succeed ([`is_retryable`]): contention, a lost connection.
//! * Everything else is a defect.

use std::{io, time::Duration};

use service_kit::Problem;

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

/// Marks an error of a commit, unless the database itself says that nothing was committed.
pub(crate) fn commit_error(error: sqlx::Error) -> sqlx::Error {
    let code = error.as_database_error().and_then(|error| error.code());
    if code.is_some_and(|code| is_rolled_back(&code)) {
        return error;
    }
    sqlx::Error::Io(io::Error::other(CommitUnknown(error)))
}

/// Whether a commit with this answer has certainly not happened.
fn is_rolled_back(code: &str) -> bool {
    match code {
        // statement completion unknown
        "40003" => false,
        // the session had ended before the commit
        "25P03" => true,
        // a wrong value, a constraint, a rollback, a mistake in the statement, a lock timeout
        _ if code.len() == 5 => ["22", "23", "40", "42", "55"].iter().any(|class| code.starts_with(class)),
        // SQLite: no open transaction, busy, locked, constraint
        _ => code.parse::<u32>().is_ok_and(|code| matches!(code & 0xff, 1 | 5 | 6 | 19)),
    }
}

/// Whether nothing was written and a retry may succeed: contention, a lost connection, a database that is starting.
pub fn is_retryable(error: &sqlx::Error) -> bool {
    match error {
        unknown if is_outcome_unknown(unknown) => false,
        sqlx::Error::PoolTimedOut
        | sqlx::Error::PoolClosed
        | sqlx::Error::Io(_)
        | sqlx::Error::WorkerCrashed => true,
        sqlx::Error::Database(error) => match error.code().as_deref() {
            Some(code) => is_retryable_code(code),
            None => false,
        },
        _ => false,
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

/// SQLSTATEs of PostgreSQL are five characters; SQLite's extended result codes are numbers, of which the low
/// byte says busy (5) or locked (6).
fn is_retryable_code(code: &str) -> bool {
    match code {
        // serialization failure, deadlock, lock timeout, statement cancelled, too many connections,
        // server shutting down or starting, session ended while idle in a transaction
        "40001" | "40P01" | "55P03" | "57014" | "53300" | "57P01" | "57P02" | "57P03" | "25P03" => true,
        _ if code.len() == 5 && code.starts_with("08") => true, // connection exceptions
        _ if code.len() < 5 => code.parse::<u32>().is_ok_and(|code| matches!(code & 0xff, 5 | 6)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::{commit_error, is_outcome_unknown, is_retryable, is_retryable_code, is_rolled_back};

    #[test]
    fn contention_and_lost_connections_are_retryable_and_constraints_are_not() {
        for code in ["40001", "40P01", "55P03", "08006", "5", "517", "262"] {
            assert!(is_retryable_code(code), "{code}");
        }
        for code in ["23505", "23514", "42P01", "1555", "2067", "275", "1"] {
            assert!(!is_retryable_code(code), "{code}");
        }
    }

    #[test]
    fn a_connection_that_breaks_is_retryable_before_the_commit_and_an_unknown_outcome_at_it() {
        let broken = || sqlx::Error::Io(io::Error::from(io::ErrorKind::ConnectionReset));
        assert!(is_retryable(&broken()) && !is_outcome_unknown(&broken()));
        let at_commit = commit_error(broken());
        assert!(is_outcome_unknown(&at_commit) && !is_retryable(&at_commit));
        assert!(at_commit.to_string().contains("not known"), "{at_commit}");
    }

    #[test]
    fn a_commit_that_the_database_itself_refused_has_not_happened() {
        for code in ["40001", "40P01", "23505", "55P03", "25P03", "1", "5", "517", "787"] {
            assert!(is_rolled_back(code), "{code}");
        }
        for code in ["40003", "08006", "08007", "57P01", "XX000", "10", "13"] {
            assert!(!is_rolled_back(code), "{code}");
        }
    }
}
