//! [`Work`]: a transaction, or a single statement, on a connection of a [`Pool`].

use std::sync::Arc;

use futures::future::BoxFuture;
use sqlx::{Connection, Executor, SqlSafeStr};
use tokio::runtime::Handle;

use crate::{
    errors::{commit_error, is_serialization_failure},
    pool::{__in_time, Lent, Pool},
};

/// A connection that runs statements: a name for its trait bounds.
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
        let mut work = Work::new(self.lend().await?);
        work.connection().run(sql).await?;
        Ok(work)
    }
}

/// A connection with work in progress. Dropped, the work is rolled back in the background.
///
/// The connection keeps its slot in the pool meanwhile, so callers that give up cause no further sessions.
#[derive(Debug)]
pub struct Work<C: Runs> {
    /// `None` after its end.
    lent: Option<Lent<C>>,
}

impl<C: Runs> Work<C> {
    pub(crate) fn new(lent: Lent<C>) -> Self {
        Self { lent: Some(lent) }
    }

    pub fn connection(&mut self) -> &mut C {
        self.lent.as_mut().expect("a transaction that has not ended").connection()
    }

    /// See [`Lent::ensure_on_primary`].
    pub(crate) fn ensure_on_primary(&self) -> sqlx::Result<()> {
        match &self.lent {
            Some(lent) => lent.ensure_on_primary(),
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
        // The level serializable refuses commits all the time, and that says nothing about the connection.
        self.end(ended.as_ref().err().is_none_or(is_serialization_failure));
        ended
    }

    /// Returns the connection after work that has no transaction, or has ended it.
    pub fn end(mut self, succeeded: bool) {
        if let Some(lent) = self.lent.take() {
            lent.end(succeeded);
        }
    }
}

impl<C: Runs> Drop for Work<C> {
    fn drop(&mut self) {
        if let (Some(mut lent), Ok(runtime)) = (self.lent.take(), Handle::try_current()) {
            // Also after a single statement: its caller may have been dropped before it was answered.
            runtime.spawn(async move {
                let ended = __in_time(lent.connection().run("rollback")).await;
                lent.end(ended.is_ok());
            });
        }
    }
}
