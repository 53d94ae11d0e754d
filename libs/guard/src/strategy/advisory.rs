//! `advisory`: the database locks a number that the application chooses.
//!
//! **How it works.** The section is one PostgreSQL transaction. It begins with
//! `pg_advisory_xact_lock(number)`, where the number is a hash of the event's id. The lock ends with the
//! transaction.
//!
//! **What it guarantees.** No seat is sold twice. Unlike `row`, it can also protect something that is not a
//! row yet, and it does not block statements that update the row without the lock. So this shop also compares
//! the row's version, which makes the strategy safe to mix with `atomic` and `optimistic` (decision 0013).
//!
//! **What breaks it.** Code that forgets the lock: the database does not know what the number protects. The
//! holder occupies a connection, as with `row`. A read in the same statement as the lock sees the data from
//! *before* the wait.
//!
//! **Source.**
//! [PostgreSQL: Advisory Locks](https://www.postgresql.org/docs/current/explicit-locking.html#ADVISORY-LOCKS)

/// Returns the SQL that takes the advisory lock for `name`.
pub(crate) fn lock_statement(name: &str) -> String {
    let escaped_name = name.replace('\'', "''");
    format!("select pg_advisory_xact_lock(hashtextextended('{escaped_name}', 0))")
}
