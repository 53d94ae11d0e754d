//! PostgreSQL: a database for each service on one server.
//!
//! An instance has four write connections. Reads have two of their own, because writers waiting for one row
//! would otherwise delay every read. An instance that uses a lock cluster has a seventh (`agreement.rs`). By
//! default, a shop has six such instances and the payment gateway, and so needs 6 × 7 + 6 = 48 connections.
//! That leaves room for a load test's second shop within PostgreSQL's default limit of 100.
//!
//! From a URL to a connection: [`postgres_url`] reads it, `parameters.rs` interprets it, `hosts.rs` finds the
//! server that accepts writes, and `settings.rs` prepares the session.

mod agreement;
mod create;
mod hosts;
mod names;
mod parameters;
mod password_file;
mod pin;
mod settings;
mod spelling;
mod tls;
mod wait;

use std::sync::Arc;

use anyhow::Context as _;
use kit_text::postgres_url;
use sqlx::{AssertSqlSafe, Connection as _, migrate::Migrator};
use sqlx_postgres::PgConnection;

pub(crate) use self::agreement::AdvisoryLocks;
pub use self::create::{drop_postgres_database, has_fsync};
pub use self::wait::ServerWait;
use self::{
    hosts::{HostList, Purpose},
    parameters::Parameters,
};
use crate::{
    errors::{READ_ONLY, cannot_write},
    migrate,
    pool::{__in_time, Pool, ReuseCheck},
    work::{RunSql as _, Work},
};

const WRITERS_MAX: u32 = 4;
/// The size of the pool for reads and health checks.
const READERS_MAX: u32 = 2;
/// PostgreSQL truncates longer names.
const NAME_LEN_MAX: usize = 63;

/// The two pools of one database.
#[derive(Debug)]
pub struct PostgresDb {
    hosts: Arc<HostList>,
    writers: Arc<Pool<PgConnection>>,
    readers: Arc<Pool<PgConnection>>,
}

impl PostgresDb {
    /// Implements [`crate::Db::connect`].
    pub(crate) async fn open(url: &str, migrator: &Migrator) -> anyhow::Result<Self> {
        let parameters = Parameters::parse(url)?;
        let hosts = HostList::new(&parameters)?;
        for parameter in parameters.unused() {
            tracing::warn!(parameter, "this database URL parameter has no effect");
        }
        for setting in settings::overridden(hosts.options()) {
            tracing::warn!(setting, "the shop overrides this setting from the URL or PGOPTIONS");
        }

        let hosts = hosts.map_options(|options| options.options(settings::REQUIRED));
        let hosts = names::resolve(hosts, url).await?;
        let schema = create_and_migrate(&hosts, migrator).await?;

        let hosts = hosts
            .map_options(|options| options.options(settings::PLANNER).options([("search_path", &schema)]));
        let hosts = Arc::new(hosts);
        let writers = new_pool(hosts.clone(), WRITERS_MAX, Purpose::Write);
        let readers = new_pool(hosts.clone(), READERS_MAX, Purpose::Read);
        Ok(Self { hosts, writers, readers })
    }

    /// Implements [`crate::Db::check`].
    pub(crate) async fn check(url: &str, migrator: &Migrator) -> anyhow::Result<()> {
        let hosts = hosts_with_required_settings(url)?;
        let hosts = names::resolve(hosts, url).await?;
        let mut connection = match hosts.connect().await {
            Err(error) if error.is_database_missing() => return Ok(()),
            connected => connected?,
        };

        use_schema(&mut connection).await?;
        let find_history =
            sqlx::query("select 1 where to_regclass($1) is not null").bind(migrate::HISTORY_TABLE);
        if find_history.fetch_optional(&mut connection).await?.is_some() {
            explain_long_name(migrate::missing(&mut connection, migrator).await, &hosts)?;
        }
        Ok(connection.close().await?)
    }

    /// Acquires a read connection. The server keeps running a statement whose caller was cancelled, so as
    /// with a write, the connection is not reused until the statement ends.
    pub async fn reader(&self) -> sqlx::Result<Work<PgConnection>> {
        Ok(Work::new(self.readers.acquire().await?))
    }

    pub(crate) fn pin(&self, query: String, result: String) {
        self.hosts.pin.set(query, result);
    }

    pub(crate) fn is_replaced(&self) -> bool {
        self.hosts.pin.has_failed()
    }

    pub(crate) fn writers(&self) -> &Arc<Pool<PgConnection>> {
        &self.writers
    }

    pub(crate) fn advisory_locks(&self) -> AdvisoryLocks {
        AdvisoryLocks::new(self.hosts.clone())
    }

    /// Checks that the server accepts writes. That is one query, unless a write was rejected or no writer is
    /// connected.
    pub(crate) async fn ping(&self) -> sqlx::Result<()> {
        /// Whether the session is read-only, and whether commits are stuck waiting for a standby.
        const SERVER_STATE: &str = "select current_setting('transaction_read_only') = 'on',
            current_setting('synchronous_standby_names') <> '' and exists (
                select from pg_stat_activity where wait_event = 'SyncRep' and state_change < now() - interval '5 seconds')";
        /// A write that needs disk space but leaves nothing behind.
        const PROBE: &str =
            "begin; create table last_ticket_trial as select generate_series(1, 1000); rollback";

        let (is_read_only, lacks_standby) =
            crate::__read!(self, c => sqlx::query_as(SERVER_STATE).fetch_one(c).await)?;
        if lacks_standby {
            return Err(cannot_write("commits are waiting for a synchronous standby that is not responding"));
        }
        if is_read_only {
            // Older sessions may still be writable, and would keep selling while the service is not ready.
            self.hosts.primary.forget();
            self.writers.close_idle();
            return Err(cannot_write(READ_ONLY));
        }

        if self.writers.has_rejected_write() {
            let mut pooled = self.writers.acquire().await?;
            let result = __in_time(async {
                pooled.connection().run(PROBE).await?;
                check_permissions(pooled.connection()).await
            })
            .await;
            pooled.end(result.is_ok());
            result?;
            self.writers.set_rejected_write(false);
        } else if self.writers.is_empty() {
            // Open a write connection, because the server may be at its connection limit.
            self.writers.acquire().await?.end(true);
        }
        Ok(())
    }

    /// Records that the server rejected a write. The first rejection also closes the idle sessions, whose
    /// settings may be stale.
    pub(crate) fn note_write_rejection(&self) {
        self.hosts.primary.forget();
        let was_already_noted = self.writers.set_rejected_write(true);
        if !was_already_noted {
            self.writers.close_idle();
            self.readers.close_idle();
        }
    }

    pub(crate) async fn close(&self) {
        self.readers.close().await;
        self.writers.close().await;
    }
}

/// Opens one connection to an existing database, with the shop's session settings. Creates nothing.
///
/// # Errors
/// The URL is wrong or names a pooler, or none of its hosts accepts writes. The message has no password.
pub async fn connect_to_postgres(url: &str) -> anyhow::Result<PgConnection> {
    let hosts = hosts_with_required_settings(url)?;
    Ok(hosts.connect().await?)
}

pub(crate) fn is_valid_url(url: &str) -> bool {
    postgres_url::keywords(url).is_ok()
}

/// Returns the hosts of `url`, configured with the settings that every session needs.
fn hosts_with_required_settings(url: &str) -> anyhow::Result<HostList> {
    let hosts = HostList::new(&Parameters::parse(url)?)?;
    Ok(hosts.map_options(|options| options.options(settings::REQUIRED)))
}

/// Creates the database if it is missing, and migrates it. Returns the schema of the service's tables.
async fn create_and_migrate(hosts: &HostList, migrator: &Migrator) -> anyhow::Result<String> {
    let mut connection = create::connect(hosts).await?;
    settings::warn_if_not_durable(&mut connection).await?;
    let schema = use_schema(&mut connection).await?;

    // Instances that start together wait for the one that migrates, however long that takes.
    connection.run("set lock_timeout = 0").await?;
    // The usual 2-second timeout is meant for lock holders. Here, it would let a short stall fail the
    // startup.
    connection.run("set idle_in_transaction_session_timeout = '10s'").await?;
    explain_long_name(migrate::run(&mut connection, migrator).await, hosts)?;

    check_permissions(&mut connection).await?;
    connection.close().await?;
    Ok(schema)
}

fn new_pool(hosts: Arc<HostList>, connections_max: u32, purpose: Purpose) -> Arc<Pool<PgConnection>> {
    // With several hosts, the primary can change while a connection to the old one stays open.
    let check = if hosts.has_several_hosts() {
        ReuseCheck::Always(settings::accepts_writes)
    } else {
        ReuseCheck::PingAfterPause
    };
    Pool::new(connections_max, check, hosts.primary.clone(), move || {
        let hosts = hosts.clone();
        Box::pin(async move { Ok(hosts.open(purpose).await?) })
    })
}

/// Restricts this session's `search_path` to the service's schema, and returns the schema.
async fn use_schema(connection: &mut PgConnection) -> anyhow::Result<String> {
    let schema = settings::schema(connection).await?;
    connection.run(AssertSqlSafe(format!("set search_path = {schema}"))).await?;
    Ok(schema)
}

/// Fails if the role lacks the insert privilege on one of the service's tables. They are recognised by having
/// the same schema and owner as the migration history, excluding those of extensions (`deptype = 'e'`).
async fn check_permissions(connection: &mut PgConnection) -> sqlx::Result<()> {
    const SQL: &str = "select own.relname::text from pg_class as history join pg_class as own using (relnamespace, relowner)
        where history.oid = to_regclass($1) and own.oid <> history.oid and own.relkind = 'r'
          and not has_table_privilege(own.oid, 'insert')
          and not exists (select from pg_depend where objid = own.oid and deptype = 'e') order by 1 limit 1";
    match sqlx::query_scalar::<_, String>(SQL).bind(migrate::HISTORY_TABLE).fetch_optional(connection).await?
    {
        Some(table) => {
            Err(cannot_write(format!("this role may not write to the table {table}; grant it write access")))
        }
        None => Ok(()),
    }
}

/// Adds a hint to an error if the database name is truncated. With a long prefix, all services can get the
/// same database.
fn explain_long_name<T>(result: anyhow::Result<T>, hosts: &HostList) -> anyhow::Result<T> {
    if hosts.database().len() <= NAME_LEN_MAX {
        return result;
    }
    result.context(format!("PostgreSQL uses only the first {NAME_LEN_MAX} bytes of this database's name"))
}

/// Returns the SQLSTATE code, if the error came from the server.
fn error_code(error: &sqlx::Error) -> Option<String> {
    Some(error.as_database_error()?.code()?.into_owned())
}
