//! `row`: the database locks the row of the event.
//!
//! **How it works.** The section is one PostgreSQL transaction. It begins with `select … for update`, which
//! waits until no other transaction has locked the row. The lock ends with the transaction.
//!
//! **What it guarantees.** No seat is sold twice. The lock and the data are in the same place, so a holder
//! that lost its lock has also lost its transaction and cannot write. There is no other server that can fail.
//!
//! **What breaks it.** Each request that waits in the database occupies a connection, and a database has few.
//! So requests first queue inside their instance (`transaction.rs`). A transaction that waits for something
//! else, such as a remote call, keeps the row locked, so the shop has PostgreSQL end transactions that are
//! idle for 2 seconds. Rows must be locked in the same order everywhere, or two transactions can deadlock.
//! SQLite has no row locks.
//!
//! **Source.**
//! [PostgreSQL: Row-Level Locks](https://www.postgresql.org/docs/current/explicit-locking.html#LOCKING-ROWS)

/// Returns the SQL that locks the row for `name`. For `event/gala`, that is the row in `event` whose
/// `event_id` is "gala". The table name is not escaped, so it must not come from a client.
pub(crate) fn lock_statement(name: &str) -> String {
    let (table, id) = name.split_once('/').unwrap_or(("event", name));
    let escaped_id = id.replace('\'', "''");
    format!("select 1 from {table} where {table}_id = '{escaped_id}' for update")
}
