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

/// What a statement returns.
pub(crate) type Results = Vec<Either<SqliteQueryResult, SqliteRow>>;

/// A handle to a file's writer. Clones share the connection and the task, which ends with the last clone.
#[derive(Clone, Debug)]
pub struct Writer {
    /// The only write connection. Multi-statement transactions use it directly.
    pub(crate) connection: Arc<Pool<SqliteConnection>>,
    statements: Arc<Batch<Statement, Results>>,
}

/// A statement, or several that run as one.
#[derive(Debug)]
struct Statement {
    sql: SqlStr,
    arguments: Option<SqliteArguments>,
}

impl Writer {
    pub(crate) fn start(connection: Arc<Pool<SqliteConnection>>) -> Self {
        let statements = Batch::start_with(YIELDS, connection.clone(), |connection, statements| {
            Box::pin(commit(connection, statements))
        });
        Self { connection, statements }
    }

    /// Runs a statement, and returns when it is committed.
    pub(crate) async fn run(&self, sql: SqlStr, arguments: Option<SqliteArguments>) -> sqlx::Result<Results> {
        self.statements.write(Statement { sql, arguments }).await
    }
}

/// Runs the statements in one transaction.
async fn commit(
    connection: &Arc<Pool<SqliteConnection>>,
    statements: &[Statement],
) -> sqlx::Result<Vec<Results>> {
    let mut all = Vec::with_capacity(statements.len());
    let mut transaction = Work::new(connection.acquire().await?);
    for Statement { sql, arguments } in statements {
        // Each call is a round trip to the connection's thread, so `begin` is sent with the first statement,
        // and `commit` with the last.
        let begin = if all.is_empty() { "begin immediate; " } else { "" };
        let commit = if all.len() + 1 == statements.len() { "; commit" } else { "" };
        let sql = AssertSqlSafe(format!("{begin}{}{commit}", sql.as_str()));
        let results = transaction.connection().fetch_many((sql, arguments.clone()));
        let mut results: Results = results.try_collect().await.map_err(|error| {
            // Before the commit, it is certain that nothing was written.
            if commit.is_empty() { error } else { commit_error(error) }
        })?;
        if !begin.is_empty() {
            results.remove(0);
        }
        if !commit.is_empty() {
            results.pop();
        }
        all.push(results);
    }
    transaction.end(true);
    Ok(all)
}
