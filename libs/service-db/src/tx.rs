//! [`Tx`]: a transaction on either engine.
//!
//! On PostgreSQL, statements run directly on a connection. On SQLite they go through [`SqliteTx`], an sqlx
//! [`Executor`] that either holds the write connection or queues a single statement for a group commit.

use futures::{
    StreamExt as _, TryStreamExt as _,
    future::{self, BoxFuture},
    stream::{self, BoxStream},
};
use sqlx::{Describe, Either, Execute, Executor, SqlStr};
use sqlx_postgres::PgConnection;
use sqlx_sqlite::{Sqlite, SqliteConnection, SqliteQueryResult, SqliteRow, SqliteStatement, SqliteTypeInfo};

use crate::{
    errors::commit_error,
    work::{Ending, Work},
    writer::Writer,
};

/// A transaction of [`crate::Db::write`]. Queries go through [`crate::with_tx!`].
///
/// Dropping it rolls back, as happens when `?` propagates a failed statement. A transaction cannot continue
/// after a database error.
#[derive(Debug)]
pub struct Tx {
    inner: Inner,
}

/// The engine-specific transaction. Public only for the macros.
#[doc(hidden)]
#[derive(Debug)]
pub enum Inner {
    Sqlite(SqliteTx),
    /// If `is_single` is set, the work is one statement that autocommits, without `begin` or `commit`.
    Postgres {
        work: Work<PgConnection>,
        is_single: bool,
    },
}

/// Runs the statements of a transaction on SQLite.
#[derive(Debug)]
pub enum SqliteTx {
    /// An explicit transaction, which has the write connection to itself.
    Own {
        work: Work<SqliteConnection>,
        /// After an error SQLite may have rolled back, for example because the disk is full. Later statements
        /// would then autocommit, so they are rejected.
        has_failed: bool,
    },
    /// Each statement joins a group commit.
    Shared(Writer),
}

/// A transaction that is ready to commit or roll back, with the value for [`crate::Db::write`] to return.
#[derive(Debug)]
#[must_use = "return it to `Db::write`"]
pub struct Ended<T> {
    tx: Tx,
    ending: Ending,
    value: T,
}

impl Tx {
    pub(crate) fn new(inner: Inner) -> Self {
        Self { inner }
    }

    /// Marks the transaction for commit. [`Ended::finish`] returns `value` once the writes are durable.
    pub fn commit<T>(self, value: T) -> Ended<T> {
        Ended { tx: self, ending: Ending::Commit, value }
    }

    /// Marks the transaction for rollback. [`Ended::finish`] undoes the writes, and returns `value`.
    pub fn rollback<T>(self, value: T) -> Ended<T> {
        Ended { tx: self, ending: Ending::Rollback, value }
    }

    #[doc(hidden)]
    pub fn __inner(&mut self) -> &mut Inner {
        &mut self.inner
    }
}

impl<T> Ended<T> {
    /// Commits or rolls back. If a failed commit may still have taken effect, [`crate::is_outcome_unknown`]
    /// recognises its error.
    pub async fn finish(self) -> sqlx::Result<T> {
        match self.tx.inner {
            Inner::Sqlite(SqliteTx::Own { work, .. }) => work.finish(self.ending).await?,
            // The group commit finished before the statement returned.
            Inner::Sqlite(SqliteTx::Shared(_)) => {}
            Inner::Postgres { work, is_single: true } => {
                // The statement has autocommitted, but a new primary may not have its write.
                work.ensure_on_primary().map_err(commit_error)?;
                work.end(true);
            }
            Inner::Postgres { work, is_single: false } => work.finish(self.ending).await?,
        }
        Ok(self.value)
    }
}

impl<'c> Executor<'c> for &'c mut SqliteTx {
    type Database = Sqlite;

    fn fetch_many<'e, 'q: 'e, E>(
        self,
        mut query: E,
    ) -> BoxStream<'e, sqlx::Result<Either<SqliteQueryResult, SqliteRow>>>
    where
        'c: 'e,
        E: 'q + Execute<'q, Sqlite>,
    {
        let writer = match self {
            SqliteTx::Own { has_failed: true, .. } => {
                return stream::once(future::ready(Err(unsupported("continue after an error")))).boxed();
            }
            SqliteTx::Own { work, has_failed } => {
                let results = work.connection().fetch_many(query);
                return results.inspect_err(|_| *has_failed = true).boxed();
            }
            SqliteTx::Shared(writer) => writer,
        };

        // The writer returns all results at once, after the commit. Turn them into the stream that sqlx
        // expects.
        let arguments = query.take_arguments().map_err(sqlx::Error::Encode);
        let sql = query.sql();
        let results = async move { writer.run(sql, arguments?).await };
        stream::once(results).map_ok(|results| stream::iter(results).map(Ok)).try_flatten().boxed()
    }

    /// Also runs the statements after the one that returns the row.
    fn fetch_optional<'e, 'q: 'e, E>(self, query: E) -> BoxFuture<'e, sqlx::Result<Option<SqliteRow>>>
    where
        'c: 'e,
        E: 'q + Execute<'q, Sqlite>,
    {
        let rows = self.fetch_all(query);
        Box::pin(async move { Ok(rows.await?.into_iter().next()) })
    }

    /// Not used: a query is prepared when it runs.
    fn prepare_with<'e>(
        self,
        _: SqlStr,
        _: &'e [SqliteTypeInfo],
    ) -> BoxFuture<'e, sqlx::Result<SqliteStatement>>
    where
        'c: 'e,
    {
        Box::pin(future::ready(Err(unsupported("prepare a statement without running it"))))
    }

    /// Not used: no query is checked at compile time.
    fn describe<'e>(self, _: SqlStr) -> BoxFuture<'e, sqlx::Result<Describe<Sqlite>>>
    where
        'c: 'e,
    {
        Box::pin(future::ready(Err(unsupported("describe a statement"))))
    }
}

/// Returns a non-retryable error for a caller's bug.
fn unsupported(what: &str) -> sqlx::Error {
    sqlx::Error::InvalidArgument(format!("a transaction on SQLite cannot {what}"))
}
