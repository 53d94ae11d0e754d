//! [`Work`]: a guard for a transaction, or a single statement, on a connection of a [`Pool`].
//!
//! A caller can be cancelled at any `await`. The guard then rolls back, so that no connection returns to the
//! pool with an open transaction.

use std::sync::Arc;

use futures::future::BoxFuture;
use sqlx::{Connection, Executor, SqlSafeStr};
use tokio::runtime::Handle;

use crate::{
    errors::{commit_error, is_serialization_failure},
    pool::{__in_time, Pool, PooledConnection},
};

/// Shorthand for the trait bounds of a connection that can execute SQL.
pub trait RunSql: Connection + 'static {
    /// Executes `sql`, and discards its results.
    fn run(&mut self, sql: impl SqlSafeStr + Send + 'static) -> BoxFuture<'_, sqlx::Result<()>>;
}

impl<C: Connection + 'static> RunSql for C
where
    for<'c> &'c mut C: Executor<'c, Database = C::Database>,
{
    fn run(&mut self, sql: impl SqlSafeStr + Send + 'static) -> BoxFuture<'_, sqlx::Result<()>> {
        Box::pin(async move { self.execute(sql).await.map(|_| ()) })
    }
}

impl<C: RunSql> Pool<C> {
    /// Begins a transaction with these statements (`begin; …`).
    pub(crate) async fn begin(
        self: &Arc<Self>,
        sql: impl SqlSafeStr + Send + 'static,
    ) -> sqlx::Result<Work<C>> {
        let mut work = Work::new(self.acquire().await?);
        work.connection().run(sql).await?;
        Ok(work)
    }
}

/// How a transaction ends.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ending {
    Commit,
    Rollback,
}

/// A connection with work in progress. Dropping it rolls the work back in the background.
///
/// The connection keeps its slot in the pool meanwhile, so cancelled callers cannot cause extra server
/// sessions.
#[derive(Debug)]
pub struct Work<C: RunSql> {
    /// `None` once the work has ended.
    pooled: Option<PooledConnection<C>>,
}

impl<C: RunSql> Work<C> {
    pub(crate) fn new(pooled: PooledConnection<C>) -> Self {
        Self { pooled: Some(pooled) }
    }

    pub fn connection(&mut self) -> &mut C {
        self.pooled.as_mut().expect("a transaction that has not ended").connection()
    }

    /// See [`PooledConnection::ensure_on_primary`].
    pub(crate) fn ensure_on_primary(&self) -> sqlx::Result<()> {
        match &self.pooled {
            Some(pooled) => pooled.ensure_on_primary(),
            None => Ok(()),
        }
    }

    /// Commits or rolls back, and releases the connection. Fails if another server has become the primary.
    pub(crate) async fn finish(mut self, ending: Ending) -> sqlx::Result<()> {
        self.ensure_on_primary()?;

        let result = match ending {
            Ending::Commit => {
                let committed = __in_time(self.connection().run("commit")).await;
                // If the primary changed during the commit, the new one may not have the writes.
                committed.and_then(|()| self.ensure_on_primary()).map_err(commit_error)
            }
            Ending::Rollback => __in_time(self.connection().run("rollback")).await,
        };

        let is_reusable = match &result {
            Ok(()) => true,
            // Serialization failures are routine, and do not mean that the connection is broken.
            Err(error) => is_serialization_failure(error),
        };
        self.end(is_reusable);
        result
    }

    /// Releases the connection, which must have no open transaction. The pool keeps it only if the work
    /// `succeeded`.
    pub fn end(mut self, succeeded: bool) {
        if let Some(pooled) = self.pooled.take() {
            pooled.end(succeeded);
        }
    }
}

impl<C: RunSql> Drop for Work<C> {
    fn drop(&mut self) {
        if let Some(mut pooled) = self.pooled.take()
            && let Ok(runtime) = Handle::try_current()
        {
            // Needed even for a single statement, which may still be running after its caller was cancelled.
            runtime.spawn(async move {
                let result = __in_time(pooled.connection().run("rollback")).await;
                pooled.end(result.is_ok());
            });
        }
    }
}
