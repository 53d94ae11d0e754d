//! [`Work`]: a transaction, or a single statement, on a connection of a [`Pool`].

use std::sync::Arc;

use futures::future::BoxFuture;
use sqlx::{Connection, Executor, SqlSafeStr};
use tokio::runtime::Handle;

use crate::{
    errors::{commit_error, is_serialization_failure},
    pool::{__in_time, Pool, PooledConnection},
};

/// Shorthand for the trait bounds of a connection that can execute SQL.
pub trait Runs: Connection + 'static {
    fn run(&mut self, sql: impl SqlSafeStr + Send + 'static) -> BoxFuture<'_, sqlx::Result<()>>;
}

impl<C: Connection + 'static> Runs for C
where
    for<'c> &'c mut C: Executor<'c, Database = C::Database>,
{
    fn run(&mut self, sql: impl SqlSafeStr + Send + 'static) -> BoxFuture<'_, sqlx::Result<()>> {
        Box::pin(async move { self.execute(sql).await.map(|_| ()) })
    }
}

impl<C: Runs> Pool<C> {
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

/// A connection with work in progress. Dropping it rolls the work back in the background.
///
/// The connection keeps its slot in the pool meanwhile, so cancelled callers cannot cause extra server
/// sessions.
#[derive(Debug)]
pub struct Work<C: Runs> {
    /// `None` once the work has ended.
    pooled: Option<PooledConnection<C>>,
}

impl<C: Runs> Work<C> {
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

    /// Commits or rolls back a transaction.
    pub(crate) async fn finish(mut self, commit: bool) -> sqlx::Result<()> {
        self.ensure_on_primary()?;
        let ended = match commit {
            true => __in_time(self.connection().run("commit"))
                .await
                .and_then(|()| self.ensure_on_primary())
                .map_err(commit_error),
            false => __in_time(self.connection().run("rollback")).await,
        };
        // Serialization failures are routine, and do not mean that the connection is broken.
        self.end(ended.as_ref().err().is_none_or(is_serialization_failure));
        ended
    }

    /// Releases the connection, which must have no open transaction.
    pub fn end(mut self, succeeded: bool) {
        if let Some(pooled) = self.pooled.take() {
            pooled.end(succeeded);
        }
    }
}

impl<C: Runs> Drop for Work<C> {
    fn drop(&mut self) {
        if let (Some(mut pooled), Ok(runtime)) = (self.pooled.take(), Handle::try_current()) {
            // Needed even for a single statement, which may still be running after its caller was cancelled.
            runtime.spawn(async move {
                let ended = __in_time(pooled.connection().run("rollback")).await;
                pooled.end(ended.is_ok());
            });
        }
    }
}
