//! [`Pool`]: connections that are lent to one caller after the other, and the transactions ([`Work`]) on them.
//!
//! The pool of sqlx sends a ping for each connection that is returned, which costs a round trip for each query. This pool
//! keeps a connection whose last work succeeded, and closes all others. `docs/performance.md` compares the two.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use futures::future::BoxFuture;
use sqlx::{ConnectOptions as _, Connection, Executor, SqlSafeStr};
use tokio::{
    runtime::Handle,
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

use crate::errors::{commit_error, timed_out};

/// How long a caller waits for a connection, and then for its server: longer than `lock_timeout`, whose error tells more.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(10);
/// A connection that was not used for so long is closed: a server allows a hundred of them, for all instances.
const IDLE_MAX: Duration = Duration::from_secs(60);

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

/// Connections with the same options.
#[derive(Debug)]
pub struct Pool<C: Connection> {
    options: C::Options,
    connections_max: u32,
    free: Arc<Semaphore>,
    idle: Mutex<Vec<(C, Instant)>>,
}

/// A connection. Dropped, it is closed: what it was doing is not known.
#[derive(Debug)]
pub struct Lent<C: Connection> {
    connection: C,
    pool: Arc<Pool<C>>,
    _permit: OwnedSemaphorePermit,
}

impl<C: Connection> Pool<C> {
    pub(crate) fn new(options: C::Options, connections_max: u32) -> Arc<Self> {
        let free = Arc::new(Semaphore::new(connections_max as usize));
        Arc::new(Self { options, connections_max, free, idle: Mutex::default() })
    }

    /// Waits for a connection that is free, or opens one.
    pub async fn lend(self: &Arc<Self>) -> sqlx::Result<Lent<C>> {
        let permit = timeout(WAIT_MAX, self.free.clone().acquire_owned()).await;
        let permit = permit.map_err(|_| sqlx::Error::PoolTimedOut)?.map_err(|_| sqlx::Error::PoolClosed)?;
        let idle = self.idle().pop();
        let connection = match idle {
            Some((connection, _)) => connection,
            None => {
                timeout(WAIT_MAX, self.options.connect()).await.map_err(|_| sqlx::Error::PoolTimedOut)??
            }
        };
        Ok(Lent { connection, pool: self.clone(), _permit: permit })
    }

    /// Begins a transaction with these statements (`begin; …`).
    pub(crate) async fn begin(
        self: &Arc<Self>,
        sql: impl SqlSafeStr + Send + 'static,
    ) -> sqlx::Result<Work<C>>
    where
        C: Runs,
    {
        let mut work = Work::new(self.lend().await?);
        work.connection().run(sql).await?;
        Ok(work)
    }

    /// Waits for the connections that are lent, and closes all.
    pub(crate) async fn close(&self) {
        let all = self.free.acquire_many(self.connections_max).await;
        self.free.close();
        drop(all);
        let idle = std::mem::take(&mut *self.idle());
        for (connection, _) in idle {
            _ = connection.close().await;
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<(C, Instant)>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<C: Connection> Lent<C> {
    /// The connection itself.
    pub fn connection(&mut self) -> &mut C {
        &mut self.connection
    }

    /// Returns the connection to the pool if its work succeeded. If not, the pool closes all that are not in use: a
    /// server that restarts has closed them, too.
    pub fn end(self, succeeded: bool) {
        let mut idle = self.pool.idle();
        idle.retain(|(_, since)| succeeded && since.elapsed() < IDLE_MAX);
        if succeeded {
            idle.push((self.connection, Instant::now()));
        }
    }
}

/// A connection with work in progress. Dropped, the work is rolled back in the background.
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

    /// Commits or rolls back a transaction.
    pub(crate) async fn end(mut self, commit: bool) -> sqlx::Result<()> {
        let ended = match commit {
            true => __in_time(self.connection().run("commit")).await.map_err(commit_error),
            false => __in_time(self.connection().run("rollback")).await,
        };
        self.done(ended.is_ok());
        ended
    }

    /// Returns the connection after work that has no transaction, or has ended it.
    pub(crate) fn done(mut self, succeeded: bool) {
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

/// Limits how long `work` waits for its server. If the server's machine has disappeared, no answer and no error ever comes.
pub async fn __in_time<T>(work: impl Future<Output = sqlx::Result<T>>) -> sqlx::Result<T> {
    timeout(WAIT_MAX, work).await.map_err(|_| timed_out("the database did not answer in time"))?
}
