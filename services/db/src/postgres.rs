//! PostgreSQL: a database for each service on one server.
//!
//! An instance has four connections for writes. Two more are for reads, because a burst of writers that wait for one row would
//! otherwise delay every read. So a shop needs 42, and a load test fits beside it into PostgreSQL's default of 100.
//!
//! `lock_timeout` limits the wait for a row. `idle_in_transaction_session_timeout` is shorter than the session of a lock (5 s):
//! a process that is paused between a write and its commit must lose that transaction before another one gets its lock.

use std::{str::FromStr as _, sync::Arc};

use anyhow::Context as _;
use sqlx::{
    ConnectOptions as _, Connection as _, PgConnection, SqlSafeStr as _, migrate::Migrator,
    postgres::PgConnectOptions,
};

use crate::{migrate, pool::Pool};

/// Connections for writes.
const WRITERS_MAX: u32 = 4;
/// Connections for reads and health.
const READERS_MAX: u32 = 2;

/// PostgreSQL keeps the plan of a prepared statement. If the table was small then, as in a new shop, that plan reads the whole
/// table, and gets slower with each sale until the next `analyze`. So plans must use an index if there is one. A plan without
/// one then looks so expensive that PostgreSQL would compile it, which takes longer than to run it.
const USE_INDEXES: [(&str, &str); 2] = [("enable_seqscan", "off"), ("jit", "off")];

/// The two pools of one database.
#[derive(Debug)]
pub struct PostgresDb {
    writers: Arc<Pool<PgConnection>>,
    readers: Arc<Pool<PgConnection>>,
}

impl PostgresDb {
    pub(crate) async fn open(url: &str, migrator: &Migrator) -> anyhow::Result<Self> {
        let options = PgConnectOptions::from_str(url)?
            .application_name("last-ticket")
            .options([("lock_timeout", "5s"), ("idle_in_transaction_session_timeout", "2s")]);
        create_if_missing(&options).await?;

        // Instances that start together wait for the one that migrates, however long that takes.
        let mut migrating = options.clone().options([("lock_timeout", "0")]).connect().await?;
        migrate::run(&mut migrating, migrator).await?;
        migrating.close().await?;

        let options = options.options(USE_INDEXES);
        let (writers, readers) = (Pool::new(options.clone(), WRITERS_MAX), Pool::new(options, READERS_MAX));
        Ok(Self { writers, readers })
    }

    pub(crate) async fn check(url: &str, migrator: &Migrator) -> anyhow::Result<()> {
        let mut connection = match PgConnectOptions::from_str(url)?.connect().await {
            Err(error) if code_of(&error).as_deref() == Some(INVALID_CATALOG_NAME) => return Ok(()),
            connected => connected.context("cannot connect")?,
        };
        let history = sqlx::query("select 1 where to_regclass($1) is not null").bind(migrate::HISTORY);
        if history.fetch_optional(&mut connection).await?.is_some() {
            migrate::missing(&mut connection, migrator).await?;
        }
        Ok(connection.close().await?)
    }

    /// Connections for reads.
    pub fn readers(&self) -> &Arc<Pool<PgConnection>> {
        &self.readers
    }

    /// Connections for writes.
    pub(crate) fn writers(&self) -> &Arc<Pool<PgConnection>> {
        &self.writers
    }

    pub(crate) async fn close(&self) {
        self.readers.close().await;
        self.writers.close().await;
    }
}

/// Creates the database if it is missing, through the database `postgres`.
async fn create_if_missing(options: &PgConnectOptions) -> anyhow::Result<()> {
    match options.connect().await {
        Ok(mut connection) => {
            if !stores_any_text(&mut connection).await? {
                tracing::warn!(
                    database = options.get_database(),
                    "the encoding of this database is not UTF8: it refuses some names"
                );
            }
            return Ok(connection.close().await?);
        }
        Err(error) if error.to_string().contains("unsupported startup parameter") => {
            return Err(error).context(
                "a connection pooler such as PgBouncer does not pass on the timeouts that the shop needs; \
                 use the port of PostgreSQL itself",
            );
        }
        Err(error) if code_of(&error).as_deref() == Some(INVALID_CATALOG_NAME) => {}
        Err(error) => return Err(error).context("cannot connect"),
    }
    let name = options.get_database().unwrap_or("postgres").to_owned();
    let mut admin = options.clone().database("postgres").connect().await.with_context(|| {
        format!("the database {name} is missing, and cannot be created without the database postgres")
    })?;
    let quoted = name.replace('"', "\"\"");
    let encoding =
        if stores_any_text(&mut admin).await? { "" } else { "encoding 'UTF8' locale 'C' template template0" };
    let created =
        sqlx::query(sqlx::AssertSqlSafe(format!("create database \"{quoted}\" {encoding}")).into_sql_str())
            .execute(&mut admin)
            .await;
    admin.close().await?;
    match created {
        Ok(_) => Ok(()),
        // Another instance has created it.
        Err(error) if matches!(code_of(&error).as_deref(), Some(DUPLICATE_DATABASE | UNIQUE_VIOLATION)) => {
            Ok(())
        }
        Err(error) if code_of(&error).as_deref() == Some(INSUFFICIENT_PRIVILEGE) => Err(error).with_context(|| {
            let role = options.get_username();
            format!("the database {name} is missing, and the role {role} lacks CREATEDB; ask for `create database \"{quoted}\" owner \"{role}\"`")
        }),
        Err(error) => Err(error).with_context(|| format!("cannot create the database {name}")),
    }
}

async fn stores_any_text(connection: &mut PgConnection) -> sqlx::Result<bool> {
    sqlx::query_scalar("select current_setting('server_encoding') in ('UTF8', 'SQL_ASCII')")
        .fetch_one(connection)
        .await
}

const INSUFFICIENT_PRIVILEGE: &str = "42501";
const INVALID_CATALOG_NAME: &str = "3D000";
const DUPLICATE_DATABASE: &str = "42P04";
const UNIQUE_VIOLATION: &str = "23505";

fn code_of(error: &sqlx::Error) -> Option<String> {
    Some(error.as_database_error()?.code()?.into_owned())
}

/// Returns the URL of a service's database. A database name in the server's URL becomes a prefix:
/// `postgres://h/demo` + `inventory` → `postgres://h/demo_inventory`; `postgres://h` → `postgres://h/inventory`.
pub fn per_service_url(server_url: &str, service: &str) -> String {
    let (base, query) = match server_url.split_once('?') {
        Some((base, query)) => (base, format!("?{query}")),
        None => (server_url, String::new()),
    };
    let authority_at = base.find("://").map_or(0, |at| at + 3);
    let (server, database) = match base[authority_at..].find('/') {
        Some(slash) => (&base[..authority_at + slash], &base[authority_at + slash + 1..]),
        None => (base, ""),
    };
    let database = if database.is_empty() { service.to_owned() } else { format!("{database}_{service}") };
    format!("{server}/{database}{query}")
}

#[cfg(test)]
mod tests {
    use super::per_service_url;

    #[test]
    fn every_service_gets_a_database_of_its_own() {
        assert_eq!(per_service_url("postgres://u@h:5", "billing"), "postgres://u@h:5/billing");
        assert_eq!(per_service_url("postgres://u@h:5/", "billing"), "postgres://u@h:5/billing");
        assert_eq!(per_service_url("postgres://u@h/demo", "billing"), "postgres://u@h/demo_billing");
        assert_eq!(per_service_url("postgres://u@h/demo?x=1", "billing"), "postgres://u@h/demo_billing?x=1");
    }
}
