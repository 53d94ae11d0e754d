//! [`Db`]: opens a service's database, and runs its transactions.
//!
//! Connecting also migrates, under a lock. If two instances start at the same moment, one migrates and the
//! other waits.

use std::{sync::Arc, time::Duration};

use anyhow::{Context as _, bail};
use futures::future::BoxFuture;
use kit_text::input::{with_scheme, without_password};
use migrations::Migrations;
use service_core::retries::Attempts;
use tokio::time::timeout;

#[cfg(feature = "interception")]
use crate::interception::{Interception, WriteFault};
use crate::{
    errors::{commit_error, is_retryable, is_write_rejection, timed_out},
    pool::__in_time,
    postgres::{self, PostgresDb, ServerWait},
    sqlite::SqliteDb,
    tx::{self, Ended, Tx},
    work::Work,
};

/// The most attempts for a transaction that fails with a retryable error.
const ATTEMPTS_MAX: u32 = 5;
/// How long the statements of a transaction may take. On SQLite all other writes wait for them.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(5);

/// The engine of a [`Db`], for the few statements that only one of them has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engine {
    Sqlite,
    Postgres,
}

/// A service's database. Cheap to clone; clones share the pools.
#[derive(Clone, Debug)]
pub struct Db {
    inner: Inner,
    /// Lets tests inject write faults.
    #[cfg(feature = "interception")]
    interception: Interception,
}

/// The engine-specific handle. Public only for the macros.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub enum Inner {
    Sqlite(Arc<SqliteDb>),
    Postgres(Arc<PostgresDb>),
}

impl Db {
    /// Opens the database at `url`, creates it if it is missing, and migrates it.
    ///
    /// The URL is `sqlite://relative/or/absolute/path` or `postgres://user@host:port/database`.
    pub async fn connect(url: &str, migrations: Migrations) -> anyhow::Result<Self> {
        let url = &with_scheme_if_server(url.trim());
        let engine = engine_of(url)?;
        let inner = open(engine, url, migrations).await.with_context(|| open_error_context(url))?;
        Ok(Self {
            inner,
            #[cfg(feature = "interception")]
            interception: Interception::for_url(url),
        })
    }

    /// Checks that this version can migrate the database at `url`, if it exists. Changes nothing, so a
    /// program with several stores can check all of them before it opens the first.
    pub async fn check(url: &str, migrations: Migrations) -> anyhow::Result<()> {
        let url = &with_scheme_if_server(url.trim());
        let result = match engine_of(url)? {
            Engine::Sqlite => {
                SqliteDb::check(url, migrations.sqlite).await.map_err(|error| SqliteDb::explain(url, error))
            }
            Engine::Postgres => PostgresDb::check(url, migrations.postgres).await,
        };
        result.with_context(|| open_error_context(url))
    }

    /// Begins to wait for the server at `url`, for at most `limit` in total. Returns `None` for SQLite, which
    /// has no server. Fails if the URL is malformed.
    pub fn server_wait(url: &str, limit: Duration) -> anyhow::Result<Option<ServerWait>> {
        let url = &with_scheme_if_server(url.trim());
        match engine_of(url)? {
            Engine::Sqlite => Ok(None),
            Engine::Postgres => {
                ServerWait::new(url, limit).map(Some).with_context(|| open_error_context(url))
            }
        }
    }

    /// Rejects each later connection on which `query` does not return the text `result`. Otherwise this
    /// process would reconnect to a new database of the same name without noticing. Only PostgreSQL needs
    /// this: a replaced SQLite file is always detected.
    pub fn pin(&self, query: String, result: String) {
        if let Inner::Postgres(engine) = &self.inner {
            engine.pin(query, result);
        }
    }

    /// Whether the last new connection has found a database without the [pinned](Db::pin) result.
    pub fn is_replaced(&self) -> bool {
        matches!(&self.inner, Inner::Postgres(engine) if engine.is_replaced())
    }

    pub fn engine(&self) -> Engine {
        match &self.inner {
            Inner::Sqlite(_) => Engine::Sqlite,
            Inner::Postgres(_) => Engine::Postgres,
        }
    }

    /// Returns the statements that begin the transaction of [`crate::with_snapshot!`].
    #[doc(hidden)]
    pub fn __begin_snapshot(&self) -> &'static str {
        match self.engine() {
            Engine::Sqlite => "begin",
            // The usual idle timeout is short because writers hold row locks. A reader holds none, and needs
            // time to decode many rows. Custom plans are allowed because an audit's best plan depends on the
            // event's size.
            Engine::Postgres => {
                "begin isolation level repeatable read read only; set local idle_in_transaction_session_timeout = '10s';
                 set local plan_cache_mode = auto"
            }
        }
    }

    /// Runs `work` in a transaction, retrying a few times if the database is busy.
    ///
    /// `work` ends with [`Tx::commit`] or [`Tx::rollback`], passing the value to return. An error rolls back.
    /// `work` may run several times, so it must have no side effects outside its transaction. It must also
    /// await nothing but its statements, because on SQLite it blocks all other writes in the process.
    ///
    /// The writes are atomic even if the caller is cancelled or the commit's response is lost. In the latter
    /// case the error is returned without a retry, and [`crate::is_outcome_unknown`] recognises it.
    pub async fn write<T, F>(&self, work: impl Fn(Tx) -> F) -> sqlx::Result<T>
    where
        F: Future<Output = sqlx::Result<Ended<T>>>,
    {
        self.__write(/* is_single_statement */ false, work).await
    }

    /// Begins a transaction with these statements (`begin; …`), in one round trip. For a caller that locks,
    /// reads, decides and writes; everything else uses [`Db::write`], which also retries. Returns `None` on
    /// SQLite, where all writes would wait.
    pub async fn begin_with(&self, statements: &str) -> sqlx::Result<Option<Tx>> {
        match &self.inner {
            Inner::Sqlite(_) => Ok(None),
            Inner::Postgres(engine) => {
                let statements = sqlx::AssertSqlSafe(statements.to_owned());
                let work = engine.writers().begin(statements).await?;
                Ok(Some(Tx::new(tx::Inner::Postgres { work, is_single: false })))
            }
        }
    }

    /// Implements [`Db::write`] and, if `is_single_statement` is set, [`crate::with_writer!`].
    #[doc(hidden)]
    pub async fn __write<T, F>(&self, is_single_statement: bool, work: impl Fn(Tx) -> F) -> sqlx::Result<T>
    where
        F: Future<Output = sqlx::Result<Ended<T>>>,
    {
        // The future's type name contains the path of the calling function, by which a test selects the
        // writes to fail.
        #[cfg(feature = "interception")]
        let injected_fault = self.interception.fault(std::any::type_name::<F>());
        #[cfg(feature = "interception")]
        if injected_fault == Some(WriteFault::Before) {
            return Err(sqlx::Error::PoolTimedOut);
        }

        let mut attempts = Attempts::few(ATTEMPTS_MAX);
        loop {
            let result = match self.begin_tx(is_single_statement).await {
                Ok(tx) => self.run_attempt(is_single_statement, work(tx)).await,
                Err(error) => Err(error),
            };
            let error = match result {
                // A read-only or full database will not recover within the backoff, so do not retry.
                Err(error) if is_write_rejection(&error) => {
                    self.note_write_rejection();
                    return Err(error);
                }
                Err(error) if is_retryable(&error) => error,
                #[cfg(feature = "interception")]
                Ok(_) if injected_fault == Some(WriteFault::After) => {
                    return Err(commit_error(sqlx::Error::PoolTimedOut));
                }
                result => return result,
            };

            // SQLite itself reports contention only after a long wait for another process's write lock, so
            // the readiness check should fail now, not after the last attempt.
            if self.engine() == Engine::Sqlite && error.as_database_error().is_some() {
                self.note_write_rejection();
            }
            if !attempts.again().await {
                return Err(error);
            }
        }
    }

    /// Runs one attempt's statements, then commits or rolls back.
    async fn run_attempt<T>(
        &self,
        is_single_statement: bool,
        work: impl Future<Output = sqlx::Result<Ended<T>>>,
    ) -> sqlx::Result<T> {
        let ended = if is_single_statement {
            match self.engine() {
                // The statement autocommits, so its outcome is unknown if no response arrives.
                Engine::Postgres => __in_time(work).await.map_err(commit_error)?,
                Engine::Sqlite => work.await?,
            }
        } else {
            timeout(TRANSACTION_TIMEOUT, work).await.map_err(|_| timed_out("the transaction timed out"))??
        };
        ended.finish().await
    }

    /// Begins one attempt's transaction. A single statement needs no `begin` of its own.
    async fn begin_tx(&self, is_single_statement: bool) -> sqlx::Result<Tx> {
        let inner = match &self.inner {
            Inner::Sqlite(engine) => tx::Inner::Sqlite(engine.begin(is_single_statement).await?),
            Inner::Postgres(engine) => {
                let work = if is_single_statement {
                    Work::new(engine.writers().acquire().await?)
                } else {
                    __in_time(engine.writers().begin("begin")).await?
                };
                tx::Inner::Postgres { work, is_single: is_single_statement }
            }
        };
        Ok(Tx::new(inner))
    }

    /// Checks that the database responds and accepts writes. Writes nothing while it is healthy.
    pub async fn ping(&self) -> sqlx::Result<()> {
        match &self.inner {
            Inner::Sqlite(engine) => engine.ping().await,
            Inner::Postgres(engine) => engine.ping().await,
        }
    }

    /// Fills the PostgreSQL write pool now, so that a burst in the next minute finds its connections open.
    pub async fn open_writers(&self) -> sqlx::Result<()> {
        match &self.inner {
            Inner::Sqlite(_) => Ok(()),
            Inner::Postgres(engine) => engine.writers().fill().await,
        }
    }

    /// Makes [`Db::ping`] fail until its write probe succeeds.
    fn note_write_rejection(&self) {
        match &self.inner {
            Inner::Sqlite(engine) => engine.note_write_rejection(),
            Inner::Postgres(engine) => engine.note_write_rejection(),
        }
    }

    /// Waits for the transactions in progress, and closes all connections.
    pub async fn close(&self) {
        match &self.inner {
            Inner::Sqlite(engine) => engine.close().await,
            Inner::Postgres(engine) => engine.close().await,
        }
    }

    #[doc(hidden)]
    pub fn __inner(&self) -> &Inner {
        &self.inner
    }
}

/// Opens and migrates the database. The future is boxed so that it is compiled once: the body of an `async
/// fn` is compiled in each crate that awaits it.
fn open(engine: Engine, url: &str, migrations: Migrations) -> BoxFuture<'_, anyhow::Result<Inner>> {
    Box::pin(async move {
        Ok(match engine {
            Engine::Sqlite => {
                let opened = SqliteDb::open(url, migrations.sqlite).await;
                Inner::Sqlite(Arc::new(opened.map_err(|error| SqliteDb::explain(url, error))?))
            }
            Engine::Postgres => Inner::Postgres(Arc::new(PostgresDb::open(url, migrations.postgres).await?)),
        })
    })
}

/// Returns the context for a connection error. Omits a server URL that cannot be parsed, because any part of
/// it could be the password.
fn open_error_context(url: &str) -> String {
    if url.starts_with("sqlite:") || postgres::is_valid_url(url) {
        format!("cannot open {}", without_password(url))
    } else {
        "invalid database URL".to_owned()
    }
}

fn engine_of(url: &str) -> anyhow::Result<Engine> {
    let scheme = url.split(':').next().unwrap_or_default();
    match scheme {
        "sqlite" => Ok(Engine::Sqlite),
        "postgres" | "postgresql" => Ok(Engine::Postgres),
        _ => bail!(
            "the database URL must start with sqlite:// or postgres://, but is {}",
            without_password(url)
        ),
    }
}

/// Adds the scheme to `localhost:5432/shop` or `me@localhost/shop`, which can only mean PostgreSQL. Other
/// strings without a scheme may be paths, or keywords such as `host=db`.
fn with_scheme_if_server(url: &str) -> String {
    let server = url.split('/').next().unwrap_or_default();
    let has_port = server.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let has_user = server.contains('@');
    let has_keywords = server.split([':', '@']).next().is_some_and(|start| start.contains('='));
    if !url.starts_with("sqlite:") && !has_keywords && (has_port || has_user) {
        with_scheme("postgres", url)
    } else {
        url.to_owned()
    }
}
