//! Group commit for SQLite: one task per file writes the single statements of all instances in this process.
//!
//! It runs the queued statements as one transaction, because each commit waits for the disk. See [`Batch`].

use std::sync::Arc;

use futures::TryStreamExt as _;
use sqlx::{AssertSqlSafe, Either, Executor as _, SqlStr};
use sqlx_sqlite::{SqliteArguments, SqliteConnection, SqliteQueryResult, SqliteRow};

use crate::{batch::Batch, errors::commit_error, pool::Pool, work::Work};

/// How many times to yield before starting a transaction. It exceeds the default for a [`Batch`], because
/// saving a commit is worth a longer wait than saving a statement.
const YIELDS: usize = 8;

/// What a statement returns: its rows, and a summary with the number of changed rows.
pub(crate) type Results = Vec<Either<SqliteQueryResult, SqliteRow>>;

/// A handle to a file's writer. Clones share the connection and the task, which ends with the last clone.
#[derive(Clone, Debug)]
pub struct Writer {
    /// A pool of one: the file's only write connection. Multi-statement transactions use it directly.
    pub(crate) pool: Arc<Pool<SqliteConnection>>,
    statements: Arc<Batch<Statement, Results>>,
}

/// One caller's SQL, which may consist of several statements separated by semicolons.
#[derive(Debug)]
struct Statement {
    sql: SqlStr,
    arguments: Option<SqliteArguments>,
}

impl Writer {
    pub(crate) fn start(pool: Arc<Pool<SqliteConnection>>) -> Self {
        let statements = Batch::start_with_yields(YIELDS, pool.clone(), |pool, statements| {
            Box::pin(commit(pool, statements))
        });
        Self { pool, statements }
    }

    /// Runs a statement, and returns when it is committed.
    pub(crate) async fn run(&self, sql: SqlStr, arguments: Option<SqliteArguments>) -> sqlx::Result<Results> {
        self.statements.write(Statement { sql, arguments }).await
    }
}

/// Runs the statements in one transaction.
async fn commit(pool: &Arc<Pool<SqliteConnection>>, statements: &[Statement]) -> sqlx::Result<Vec<Results>> {
    let mut all_results = Vec::with_capacity(statements.len());
    let mut transaction = Work::new(pool.acquire().await?);
    for (index, Statement { sql, arguments }) in statements.iter().enumerate() {
        let is_first = index == 0;
        let is_last = index + 1 == statements.len();

        // Each call is a round trip to the connection's thread, so `begin` is sent with the first statement,
        // and `commit` with the last.
        let begin = if is_first { "begin immediate; " } else { "" };
        let commit = if is_last { "; commit" } else { "" };
        let sql = AssertSqlSafe(format!("{begin}{}{commit}", sql.as_str()));
        let stream = transaction.connection().fetch_many((sql, arguments.clone()));
        let mut results: Results = stream.try_collect().await.map_err(|error| {
            // Before the commit, it is certain that nothing was written.
            if is_last { commit_error(error) } else { error }
        })?;

        // Remove the results of `begin` and `commit`, which the caller did not send.
        if is_first {
            results.remove(0);
        }
        if is_last {
            results.pop();
        }
        all_results.push(results);
    }
    transaction.end(true);
    Ok(all_results)
}
