//! Runs the sales of lab 13 on PostgreSQL. The buyers, Ana and Ben, each have a connection, and a third one
//! observes them.
//!
//! The server may have other data, and other learners. So the tables are in a new schema with a random name,
//! which is the only one in the `search_path` of the connections. Temporary tables would not do, because
//! sessions cannot share them.

use std::pin::pin;
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use exercises::{Lang, tr};
use futures::future::maybe_done;
use sqlx::{AssertSqlSafe, Executor as _};
use sqlx_postgres::PgConnection;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::code::{APPROACHES, Approach, COUNT, CREATE_TABLES, LEVELS, NEW_EVENT};
use crate::pager::Stopped;

/// The errors with which PostgreSQL prevents a second ticket: a serialization failure, and a unique
/// violation.
const CONFLICT_SQLSTATES: [&str; 2] = ["40001", "23505"];
/// All sales together have hundreds of round trips, and the server may be far away.
const SALES_TIMEOUT: Duration = Duration::from_secs(300);
const SCHEMA_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The outcome of Ana and Ben competing for one seat.
pub(super) struct Sale {
    pub(super) tickets: i64,
    /// The SQLSTATE of the error that made Ben retry his transaction, if any.
    pub(super) error: Option<String>,
}

pub(super) struct Measured {
    /// The server's major version, such as 17.
    pub(super) version: u32,
    /// For each of the [`APPROACHES`], a sale under each of the [`LEVELS`].
    pub(super) races: Vec<Vec<Sale>>,
    /// The control: the three unprotected approaches again, with the buyers running serially.
    pub(super) controls: Vec<Sale>,
}

/// Runs all sales, then drops the schema, even after an error or a `stop`. Not cancel-safe: dropping this
/// future leaves the schema behind.
pub(super) async fn measure(
    [mut observer, ana, ben]: [PgConnection; 3],
    lang: Lang,
    stop: &CancellationToken,
) -> anyhow::Result<Measured> {
    let schema = format!("last_ticket_lab_{}", uuid::Uuid::new_v4().simple());
    let created = timeout(SCHEMA_TIMEOUT, execute(&mut observer, &format!("create schema {schema}"))).await?;
    // Flatten the error, because sqlx's source would print the same message twice.
    created.map_err(|error| anyhow!("{error}")).context(tr!(
        lang,
        "the lab needs a database in which you may create a schema",
        "el laboratorio necesita una base de datos en la que puedas crear un esquema"
    ))?;

    // This future owns the buyers' connections, so no open transaction can block `drop schema` later.
    let sales = Sessions { observer: &mut observer, ana, ben }.sell_all(&schema, lang, stop);
    let measured = timeout(SALES_TIMEOUT, sales).await;

    let drop_schema = format!("drop schema {schema} cascade");
    let dropped = async { anyhow::Ok(timeout(SCHEMA_TIMEOUT, execute(&mut observer, &drop_schema)).await??) };
    dropped.await.context(tr!(
        lang,
        "the lab's tables remain; delete them with `{drop_schema}`",
        "quedan las tablas del laboratorio; bórralas con `{drop_schema}`"
    ))?;
    measured?
}

struct Sessions<'a> {
    /// Sets up the tables, counts the tickets, and sees whether Ben is blocked.
    observer: &'a mut PgConnection,
    ana: PgConnection,
    ben: PgConnection,
}

impl Sessions<'_> {
    /// Runs each approach at each isolation level, with new tables for each approach.
    async fn sell_all(
        mut self,
        schema: &str,
        lang: Lang,
        stop: &CancellationToken,
    ) -> anyhow::Result<Measured> {
        // Use long timeouts. On a busy machine, short ones would abort a transaction that is merely waiting.
        let settings = format!(
            "set search_path = {schema}; set lock_timeout = '60s'; set idle_in_transaction_session_timeout = \
             '60s'"
        );
        for connection in [&mut *self.observer, &mut self.ana, &mut self.ben] {
            execute(connection, &settings).await?;
        }

        let mut races = Vec::new();
        let mut controls = Vec::new();
        let [typical_approaches, ..] = &APPROACHES;
        for (index, approach) in APPROACHES.as_flattened().iter().enumerate() {
            let needs_control = index < typical_approaches.len();
            execute(self.observer, &format!("{CREATE_TABLES}; {}", approach.constraint.unwrap_or_default()))
                .await?;
            let mut row = Vec::new();
            for level in LEVELS {
                ensure!(!stop.is_cancelled(), Stopped(lang));
                row.push(self.race(approach, level).await?);
                if needs_control {
                    controls.push(self.sell_serially(approach, level).await?);
                }
            }
            races.push(row);
            execute(self.observer, &format!("drop table {schema}.event, {schema}.ticket")).await?;
        }

        // PostgreSQL reports version 17.2 as 170002.
        let version = self.observer.server_version_num().unwrap_or(0) / 10_000;
        Ok(Measured { version, races, controls })
    }

    /// Lets the two transactions overlap, always in the same order.
    async fn race(&mut self, approach: &Approach, level: &str) -> sqlx::Result<Sale> {
        let event = self.new_event().await?;
        let backend_pid = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut self.ben).await?;

        // 1. Ana buys, and does not commit yet.
        begin_and_buy(&mut self.ana, approach, level, &event).await?;
        let ben_result = {
            // 2. Ben does the same, until he has finished or PostgreSQL makes him wait.
            let mut ben = pin!(maybe_done(begin_and_buy(&mut self.ben, approach, level, &event)));
            while ben.as_mut().output_mut().is_none() && !is_waiting(self.observer, backend_pid).await? {
                tokio::select! {
                    () = &mut ben => {}
                    () = sleep(POLL_INTERVAL) => {}
                }
            }

            // 3. Ana commits, so Ben can continue.
            execute(&mut self.ana, "commit").await?;
            ben.as_mut().await;
            ben.take_output().expect("the future has ended")
        };

        // 4. Ben commits. After a conflict, he retries the whole transaction.
        let committed = if ben_result.is_ok() { execute(&mut self.ben, "commit").await } else { ben_result };
        let error = committed.err().map(conflict_sqlstate).transpose()?;
        if error.is_some() {
            execute(&mut self.ben, "rollback").await?;
            begin_and_buy(&mut self.ben, approach, level, &event).await?;
            execute(&mut self.ben, "commit").await?;
        }
        Ok(Sale { tickets: self.tickets(&event).await?, error })
    }

    /// Runs the control: Ben begins only after Ana's commit.
    async fn sell_serially(&mut self, approach: &Approach, level: &str) -> sqlx::Result<Sale> {
        let event = self.new_event().await?;
        for buyer in [&mut self.ana, &mut self.ben] {
            begin_and_buy(buyer, approach, level, &event).await?;
            execute(buyer, "commit").await?;
        }
        Ok(Sale { tickets: self.tickets(&event).await?, error: None })
    }

    async fn new_event(&mut self) -> sqlx::Result<String> {
        let event = uuid::Uuid::new_v4().to_string();
        sqlx::query(NEW_EVENT).bind(&event).execute(&mut *self.observer).await?;
        Ok(event)
    }

    async fn tickets(&mut self, event: &str) -> sqlx::Result<i64> {
        sqlx::query_scalar(COUNT).bind(event).fetch_one(&mut *self.observer).await
    }
}

async fn begin_and_buy(
    buyer: &mut PgConnection,
    approach: &Approach,
    level: &str,
    event: &str,
) -> sqlx::Result<()> {
    execute(buyer, &format!("begin isolation level {level}")).await?;
    approach.buy(buyer, event).await
}

/// Returns whether this server process waits for the end of another transaction.
async fn is_waiting(observer: &mut PgConnection, backend_pid: i32) -> sqlx::Result<bool> {
    const SQL: &str =
        "select exists (select from pg_locks where pid = $1 and locktype = 'transactionid' and not granted)";
    sqlx::query_scalar(SQL).bind(backend_pid).fetch_one(observer).await
}

/// Returns the error's SQLSTATE if it is one of the [`CONFLICT_SQLSTATES`]. Other errors must not count as
/// protection.
fn conflict_sqlstate(error: sqlx::Error) -> sqlx::Result<String> {
    let code = error.as_database_error().and_then(|error| error.code()).map(String::from);
    code.filter(|code| CONFLICT_SQLSTATES.contains(&code.as_str())).ok_or(error)
}

/// Executes unparameterized SQL, which must not contain user input.
async fn execute(connection: &mut PgConnection, statements: &str) -> sqlx::Result<()> {
    connection.execute(AssertSqlSafe(statements.to_owned())).await.map(drop)
}
