//! Classifies the error codes of SQLite and PostgreSQL.
//!
//! Sources: [PostgreSQL Error Codes](https://www.postgresql.org/docs/current/errcodes-appendix.html), whose
//! class is their first two characters, and
//! [SQLite's result codes](https://www.sqlite.org/rescode.html), whose primary code is their low byte.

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
        match error.try_downcast_ref::<PgDatabaseError>() {
            Some(error) => classify_postgres(error.code(), error.severity()),
            None => {
                let code = error.code().and_then(|code| code.parse().ok());
                classify_sqlite(code.unwrap_or(0))
            }
        }
    }

    /// The error guarantees that the transaction was rolled back.
    fn rolled_back(cause: Cause) -> Self {
        Self { cause, is_rolled_back: true }
    }

    /// A commit may have taken effect despite the error.
    fn maybe_committed(cause: Cause) -> Self {
        Self { cause, is_rolled_back: false }
    }
}

fn classify_postgres(code: &str, severity: PgSeverity) -> Classification {
    // An ordinary error aborts its transaction. A fatal one ends the session or the server, which can also
    // happen just after a commit.
    let is_fatal = matches!(severity, PgSeverity::Fatal | PgSeverity::Panic);
    let rolled_back_unless_fatal = |cause| Classification { cause, is_rolled_back: !is_fatal };

    let class = code.get(..2).unwrap_or_default();
    match (class, code) {
        // The session was idle when it ended, in a transaction or outside of one.
        (_, "25P03" | "57P05") => Classification::rolled_back(Cause::Transient),
        // read-only transaction, insufficient privilege, disk full
        (_, "25006" | "42501" | "53100") => rolled_back_unless_fatal(Cause::CannotWrite),
        // transaction timeout, statement completion unknown
        (_, "25P04" | "40003") => Classification::maybe_committed(Cause::Transient),
        // a constraint that is checked at the commit
        (_, "40002") => rolled_back_unless_fatal(Cause::Statement),
        // object in use, lock not available, query canceled
        (_, "55006" | "55P03" | "57014") => rolled_back_unless_fatal(Cause::Transient),
        // authorization, missing database, transaction rollback, insufficient resources, snapshot too old
        ("28" | "3D" | "40" | "53" | "72", _) => rolled_back_unless_fatal(Cause::Transient),
        // connection, operator intervention, system error, configuration file
        ("08" | "57" | "58" | "F0", _) => Classification::maybe_committed(Cause::Transient),
        // internal error
        ("XX", _) => Classification::maybe_committed(Cause::Statement),
        _ => rolled_back_unless_fatal(Cause::Statement),
    }
}

fn classify_sqlite(code: u32) -> Classification {
    /// Returned when a file reaches a quota or a size limit.
    const IOERR_WRITE: u32 = 778;

    let primary_code = code & 0xff;
    match (primary_code, code) {
        // BUSY, LOCKED
        (5 | 6, _) => Classification::rolled_back(Cause::Transient),
        // PERM, READONLY, FULL. A transaction commits only once its last page is fully in the WAL.
        (3 | 8 | 13, _) | (_, IOERR_WRITE) => Classification::rolled_back(Cause::CannotWrite),
        // IOERR, such as a failed fsync: the pages may be in the WAL.
        (10, _) => Classification::maybe_committed(Cause::CannotWrite),
        // NOMEM, INTERRUPT, CANTOPEN, PROTOCOL
        (7 | 9 | 14 | 15, _) => Classification::maybe_committed(Cause::Transient),
        // ERROR, TOOBIG, CONSTRAINT, MISMATCH, RANGE
        (1 | 18 | 19 | 20 | 25, _) => Classification::rolled_back(Cause::Statement),
        _ => Classification::maybe_committed(Cause::Statement),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fatal_error_guarantees_a_rollback_only_if_the_session_was_idle() {
        for severity in [PgSeverity::Fatal, PgSeverity::Panic] {
            for code in ["53100", "53200", "40001", "57P01", "25P04", "23505"] {
                assert!(!classify_postgres(code, severity).is_rolled_back, "{code}");
            }
        }

        // The two idle timeouts: inside a transaction, and outside of one.
        for code in ["25P03", "57P05"] {
            assert_eq!(
                classify_postgres(code, PgSeverity::Fatal),
                Classification::rolled_back(Cause::Transient),
                "{code}"
            );
        }
    }

    #[test]
    fn an_extended_sqlite_code_is_classified_by_its_primary_code() {
        let cases = [
            // BUSY, BUSY_SNAPSHOT, LOCKED_SHAREDCACHE
            (&[5, 517, 262][..], Classification::rolled_back(Cause::Transient)),
            // FULL, IOERR_WRITE, READONLY, READONLY_DBMOVED
            (&[13, 778, 8, 1032], Classification::rolled_back(Cause::CannotWrite)),
            // IOERR, IOERR_FSYNC, IOERR_SHMSIZE
            (&[10, 1034, 4874], Classification::maybe_committed(Cause::CannotWrite)),
            // ERROR, and four kinds of CONSTRAINT
            (&[1, 275, 787, 1555, 2067], Classification::rolled_back(Cause::Statement)),
            // CORRUPT, NOTADB
            (&[11, 26], Classification::maybe_committed(Cause::Statement)),
        ];
        for (codes, expected) in cases {
            for &code in codes {
                assert_eq!(classify_sqlite(code), expected, "{code}");
            }
        }
    }
}
