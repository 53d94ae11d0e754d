//! Classifies the error codes of SQLite and PostgreSQL.
//!
//! Sources: [PostgreSQL Error Codes](https://www.postgresql.org/docs/current/errcodes-appendix.html), where
//! the first two characters of a code are its class, and
//! [SQLite's result codes](https://www.sqlite.org/rescode.html), where the low byte is.

use sqlx::error::DatabaseError;
use sqlx_postgres::{PgDatabaseError, PgSeverity};

/// Why a statement failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// Contention, or a temporarily unavailable server. The same statement may succeed soon.
    Transient,
    /// The database does not accept writes until an administrator acts: it is read-only, or its disk is full.
    CannotWrite,
    /// The statement or its values are at fault. A retry fails in the same way.
    Statement,
}

/// The cause of a database error, and its effect on the transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Classification {
    pub(crate) cause: Cause,
    /// Whether a commit that returned this error definitely did not take effect.
    pub(crate) is_rolled_back: bool,
}

impl Classification {
    pub(crate) fn of(error: &dyn DatabaseError) -> Self {
        let (cause, is_rolled_back) = match error.try_downcast_ref::<PgDatabaseError>() {
            Some(error) => postgres(error.code(), error.severity()),
            None => sqlite(error.code().and_then(|code| code.parse().ok()).unwrap_or(0)),
        };
        Self { cause, is_rolled_back }
    }
}

fn postgres(code: &str, severity: PgSeverity) -> (Cause, bool) {
    // An ordinary error aborts its transaction. A fatal one ends the session or the server, which can also
    // happen just after a commit.
    let is_aborted = !matches!(severity, PgSeverity::Fatal | PgSeverity::Panic);
    match (code.get(..2).unwrap_or_default(), code) {
        // The session was idle when it ended, in a transaction or outside of one.
        (_, "25P03" | "57P05") => (Cause::Transient, true),
        // read-only transaction, insufficient privilege, disk full
        (_, "25006" | "42501" | "53100") => (Cause::CannotWrite, is_aborted),
        // transaction timeout, statement completion unknown
        (_, "25P04" | "40003") => (Cause::Transient, false),
        // a constraint that is checked at the commit
        (_, "40002") => (Cause::Statement, is_aborted),
        // object in use, lock not available, query canceled
        (_, "55006" | "55P03" | "57014") => (Cause::Transient, is_aborted),
        // authorization, missing database, transaction rollback, insufficient resources, snapshot too old
        ("28" | "3D" | "40" | "53" | "72", _) => (Cause::Transient, is_aborted),
        // connection, operator intervention, system error, configuration file
        ("08" | "57" | "58" | "F0", _) => (Cause::Transient, false),
        // internal error
        ("XX", _) => (Cause::Statement, false),
        _ => (Cause::Statement, is_aborted),
    }
}

fn sqlite(code: u32) -> (Cause, bool) {
    /// Returned when a file reaches a quota or a size limit.
    const IOERR_WRITE: u32 = 778;
    match (code & 0xff, code) {
        // BUSY, LOCKED
        (5 | 6, _) => (Cause::Transient, true),
        // PERM, READONLY, FULL. A transaction commits only once its last page is fully in the WAL.
        (3 | 8 | 13, _) | (_, IOERR_WRITE) => (Cause::CannotWrite, true),
        // IOERR, such as a failed fsync: the pages may be in the WAL.
        (10, _) => (Cause::CannotWrite, false),
        // NOMEM, INTERRUPT, CANTOPEN, PROTOCOL
        (7 | 9 | 14 | 15, _) => (Cause::Transient, false),
        // ERROR, TOOBIG, CONSTRAINT, MISMATCH, RANGE
        (1 | 18 | 19 | 20 | 25, _) => (Cause::Statement, true),
        _ => (Cause::Statement, false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fatal_error_guarantees_a_rollback_only_if_the_session_was_idle() {
        for severity in [PgSeverity::Fatal, PgSeverity::Panic] {
            for code in ["53100", "53200", "40001", "57P01", "25P04", "23505"] {
                assert!(!postgres(code, severity).1, "{code}");
            }
        }
        for code in ["25P03", "57P05"] {
            assert_eq!(postgres(code, PgSeverity::Fatal), (Cause::Transient, true), "{code}");
        }
    }

    #[test]
    fn an_extended_sqlite_code_is_classified_by_its_primary_code() {
        for (codes, classification) in [
            (&[5, 517, 262][..], (Cause::Transient, true)),
            (&[13, 778, 8, 1032], (Cause::CannotWrite, true)),
            (&[10, 1034, 4874], (Cause::CannotWrite, false)),
            (&[1, 275, 787, 1555, 2067], (Cause::Statement, true)),
            (&[11, 26], (Cause::Statement, false)),
        ] {
            for &code in codes {
                assert_eq!(sqlite(code), classification, "{code}");
            }
        }
    }
}
