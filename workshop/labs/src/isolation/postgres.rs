//! Runs the sales of lab 13 on PostgreSQL. Ana and Ben each have a connection, and a third one observes them.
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

use super::code::{CODES, COUNT, Code, LEVELS, NEW_EVENT, TABLES};
use crate::pager::Stopped;

/// The errors with which PostgreSQL prevents a second ticket: a serialization failure, and a unique
/// violation.
const REFUSALS: [&str; 2] = ["40001", "23505"];
/// All sales together have hundreds of round trips, and the server may be far away.
const SALES_WITHIN: Duration = Duration::from_secs(300);
const SCHEMA_WITHIN: Duration = Duration::from_secs(60);

/// The outcome of Ana and Ben competing for one seat.
pub(super) struct Sale {
    pub(super) tickets: i64,
    /// The SQLSTATE of the error that made Ben retry his transaction, if any.
    pub(super) error: Option<String>,
}

pub(super) struct Measured {
    /// The server's major version, such as 17.
    pub(super) version: u32,
    /// For each of the [`CODES`], a sale under each of the [`LEVELS`].
    pub(super) races: Vec<Vec<Sale>>,
    /// The control: the typical code again, with the buyers running serially.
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
    let created = timeout(SCHEMA_WITHIN, run(&mut observer, &format!("create schema {schema}"))).await?;
    // The source of such an error only repeats its message.
    created.map_err(|error| anyhow!("{error}")).context(tr!(
        lang,
        "the lab needs a database in which you may create a schema",
        "el laboratorio necesita una base de datos en la que puedas crear un esquema"
    ))?;
    // This future owns the buyers' connections, so no open transaction can block `drop schema` later.
    let sales = Sessions { observer: &mut observer, ana, ben }.sell_all(&schema, lang, stop);
    let measured = timeout(SALES_WITHIN, sales).await;
    let drop_schema = format!("drop schema {schema} cascade");
    let dropped = async { anyhow::Ok(timeout(SCHEMA_WITHIN, run(&mut observer, &drop_schema)).await??) };
    dropped.await.context(tr!(
        lang,
        "the lab's tables remain; delete them with `{drop_schema}`",
        "quedan las tablas del laboratorio; bórralas con `{drop_schema}`"
    ))?;
    measured?
}

struct Sessions<'a> {
    observer: &'a mut PgConnection,
    ana: PgConnection,
    ben: PgConnection,
}

impl Sessions<'_> {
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
            run(connection, &settings).await?;
        }
        let mut races = Vec::new();
        let mut controls = Vec::new();
        for code in CODES.as_flattened() {
            run(self.observer, &format!("{TABLES}; {}", code.constraint.unwrap_or_default())).await?;
            let mut row = Vec::new();
            for level in LEVELS {
                ensure!(!stop.is_cancelled(), Stopped(lang));
                row.push(self.race(code, level).await?);
                if races.len() < CODES[0].len() {
                    controls.push(self.one_after_the_other(code, level).await?);
                }
            }
            races.push(row);
            run(self.observer, &format!("drop table {schema}.event, {schema}.ticket")).await?;
        }
        Ok(Measured { version: self.observer.server_version_num().unwrap_or(0) / 10_000, races, controls })
    }

    /// Lets the two transactions overlap, always in the same order.
    async fn race(&mut self, code: &Code, level: &str) -> sqlx::Result<Sale> {
        let event = self.new_event().await?;
        let process = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut self.ben).await?;
        // 1. Ana buys, and does not commit yet.
        begin_and_buy(&mut self.ana, code, level, &event).await?;
        let bought = {
            // 2. Ben does the same, until he has finished or PostgreSQL makes him wait.
            let mut ben = pin!(maybe_done(begin_and_buy(&mut self.ben, code, level, &event)));
            while ben.as_mut().output_mut().is_none() && !is_waiting(self.observer, process).await? {
                tokio::select! {
                    () = &mut ben => {}
                    () = sleep(Duration::from_millis(5)) => {}
                }
            }
            // 3. Ana commits, so Ben can continue.
            run(&mut self.ana, "commit").await?;
            ben.as_mut().await;
            ben.take_output().expect("the future has ended")
        };
        // 4. Ben commits. After a refusal, he retries the whole transaction.
        let committed = if bought.is_ok() { run(&mut self.ben, "commit").await } else { bought };
        let error = committed.err().map(refusal).transpose()?;
        if error.is_some() {
            run(&mut self.ben, "rollback").await?;
            begin_and_buy(&mut self.ben, code, level, &event).await?;
            run(&mut self.ben, "commit").await?;
        }
        Ok(Sale { tickets: self.tickets(&event).await?, error })
    }

    async fn one_after_the_other(&mut self, code: &Code, level: &str) -> sqlx::Result<Sale> {
        let event = self.new_event().await?;
        for buyer in [&mut self.ana, &mut self.ben] {
            begin_and_buy(buyer, code, level, &event).await?;
            run(buyer, "commit").await?;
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

async fn begin_and_buy(buyer: &mut PgConnection, code: &Code, level: &str, event: &str) -> sqlx::Result<()> {
    run(buyer, &format!("begin isolation level {level}")).await?;
    code.buy(buyer, event).await
}

/// Returns whether this server process waits for the end of another transaction.
async fn is_waiting(observer: &mut PgConnection, process: i32) -> sqlx::Result<bool> {
    const SQL: &str =
        "select exists (select from pg_locks where pid = $1 and locktype = 'transactionid' and not granted)";
    sqlx::query_scalar(SQL).bind(process).fetch_one(observer).await
}

/// Returns the error's SQLSTATE if it is one of the [`REFUSALS`]. Other errors must not count as protection.
fn refusal(error: sqlx::Error) -> sqlx::Result<String> {
    let code = error.as_database_error().and_then(|error| error.code()).map(String::from);
    code.filter(|code| REFUSALS.contains(&code.as_str())).ok_or(error)
}

async fn run(connection: &mut PgConnection, statements: &str) -> sqlx::Result<()> {
    connection.execute(AssertSqlSafe(statements.to_owned())).await.map(drop)
}
