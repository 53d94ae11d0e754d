//! `transaction` and `serializable`: the read and the write share one transaction, with no explicit lock.
//!
//! **How it works.** Both make the plain write, which checks nothing. They differ only in the *isolation
//! level*: what PostgreSQL does about other transactions that run at the same time.
//!
//! - `transaction` has the default level, read committed. Two buyers read "1 seat is free". The second
//!   `update` waits for the first commit, and then overwrites it.
//! - `serializable` has the strictest level. The second `update` fails with the error 40001, and the section
//!   begins again.
//!
//! **What it guarantees.** `transaction` guarantees only that a hold is written completely or not at all.
//! With `serializable`, no seat is sold twice. That also holds when mixed with other strategies, because each
//! of them changes the event's row.
//!
//! **What breaks it.** Each aborted transaction repeats its work, as with `optimistic`. PostgreSQL also
//! aborts some that were harmless, even for different events. A rule about several rows, such as a count,
//! holds only if *all* writers use this level.
//!
//! **Source.**
//! [PostgreSQL: Transaction Isolation](https://www.postgresql.org/docs/current/transaction-iso.html)

use ticketing_types::strategy::Isolation;

use super::transaction::BeginOptions;

/// Returns the options for a transaction at `level` with no explicit lock.
pub(crate) fn options(level: Isolation) -> BeginOptions {
    BeginOptions { level, lock_statement: None }
}
