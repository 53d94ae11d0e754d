//! PostgreSQL: a database for each service on one server.
//!
//! An instance has four connections for writes. Two more are for reads, because a burst of writers that wait
//! for one row would otherwise delay every read. An instance with a lock cluster has another one
//! (`agreement.rs`). So a shop needs 48, and a load test fits beside it into PostgreSQL's default of 100.
//!
//! From a URL to a connection: [`postgres_url`] reads it, `parameters.rs` interprets it, `hosts.rs` finds the
//! server that accepts writes, and `settings.rs` prepares the session.

mod agreement;
mod create;
mod hosts;
mod names;
mod parameters;
mod password_file;
mod settings;
mod spelling;
mod tls;
mod wait;

use std::sync::Arc;

use anyhow::Context as _;
use kit_text::postgres_url;
use sqlx::{AssertSqlSafe, Connection as _, migrate::Migrator};
use sqlx_postgres::PgConnection;

pub(crate) use self::{agreement::AdvisoryLocks, wait::wait_for_server};
use self::{hosts::Hosts, parameters::Parameters};
use crate::{
    errors::{READ_ONLY, cannot_write},
    migrate,
    pool::{__in_time, Check, Pool},
    work::{Runs as _, Work},
};

/// Connections for writes.
const WRITERS_MAX: u32 = 4;
/// Connections for reads and health.
const READERS_MAX: u32 = 2;
/// PostgreSQL cuts a longer name.
const NAME_LEN_MAX: usize = 63;

/// The two pools of one database.
#[derive(Debug)]
pub struct PostgresDb {
    hosts: Arc<Hosts>,
    writers: Arc<Pool<PgConnection>>,
    readers: Arc<Pool<PgConnection>>,
}

impl PostgresDb {
    pub(crate) async fn open(url: &str, migrator: &Migrator) -> anyhow::Result<Self> {
        let parameters = Parameters::of(url)?;
        let hosts = Hosts::new(&parameters)?;
        for parameter in parameters.unused() {
            tracing::warn!(parameter, "this database URL parameter has no effect");
        }
        for setting in settings::replaced(hosts.options()) {
            tracing::warn!(setting, "the shop overrides this setting from the URL or PGOPTIONS");
        }
        let hosts = names::resolve(hosts.with(|options| options.options(settings::ALWAYS)), url).await?;

        let mut migrating = create::connect(&hosts).await?;
        settings::warn_of_server(&mut migrating).await?;
        let schema = use_schema(&mut migrating).await?;
        // Instances that start together wait for the one that migrates, however long that takes.
        migrating.run("set lock_timeout = 0").await?;
        // The usual 2 seconds are for the holder of a lock. Here, a short stall would fail the whole start.
        migrating.run("set idle_in_transaction_session_timeout = '10s'").await?;
        explain_long_name(migrate::run(&mut migrating, migrator).await, &hosts)?;
        check_rights(&mut migrating).await?;
        migrating.close().await?;

        let hosts = Arc::new(
            hosts.with(|options| options.options(settings::PLANS).options([("search_path", &schema)])),
        );
        let pool = |connections_max, only_reads| {
            let hosts = hosts.clone();
            let check = if hosts.are_several() {
                Check::Always(settings::accepts_writes)
            } else {
                Check::PingAfterPause
            };
            Pool::new(connections_max, check, hosts.primary.clone(), move || {
                let hosts = hosts.clone();
                Box::pin(async move { Ok(hosts.open(only_reads).await?) })
            })
        };
        Ok(Self { writers: pool(WRITERS_MAX, false), readers: pool(READERS_MAX, true), hosts })
    }

    pub(crate) async fn check(url: &str, migrator: &Migrator) -> anyhow::Result<()> {
        let hosts = Hosts::new(&Parameters::of(url)?)?.with(|options| options.options(settings::ALWAYS));
        let hosts = names::resolve(hosts, url).await?;
        let mut connection = match hosts.connect().await {
            Err(error) if error.is_database_missing() => return Ok(()),
            connected => connected?,
        };
        use_schema(&mut connection).await?;
        let history = sqlx::query("select 1 where to_regclass($1) is not null").bind(migrate::HISTORY);
        if history.fetch_optional(&mut connection).await?.is_some() {
            explain_long_name(migrate::missing(&mut connection, migrator).await, &hosts)?;
        }
        Ok(connection.close().await?)
    }

    /// Lends a connection for a read. The server continues a statement whose caller has given up, so the
    /// connection waits for its end, as after a write.
    pub async fn reader(&self) -> sqlx::Result<Work<PgConnection>> {
        Ok(Work::new(self.readers.lend().await?))
    }

    /// Connections for writes.
    pub(crate) fn writers(&self) -> &Arc<Pool<PgConnection>> {
        &self.writers
    }

    pub(crate) fn advisory_locks(&self) -> AdvisoryLocks {
        AdvisoryLocks::new(self.hosts.clone())
    }

    /// Checks that the server accepts writes. That is one query, unless a write was refused or no writer is
    /// connected.
    pub(crate) async fn ping(&self) -> sqlx::Result<()> {
        const STATE: &str = "select current_setting('transaction_read_only') = 'on',
            current_setting('synchronous_standby_names') <> '' and exists (
                select from pg_stat_activity where wait_event = 'SyncRep' and state_change < now() - interval '5 seconds')";
        /// Needs room on the disk, and leaves nothing.
        const TRIAL: &str =
            "begin; create table last_ticket_trial as select generate_series(1, 1000); rollback";

        let (is_read_only, lacks_standby) =
            crate::__read!(self, c => sqlx::query_as(STATE).fetch_one(c).await)?;
        if lacks_standby {
            return Err(cannot_write("commits are waiting for a synchronous standby that is not responding"));
        }
        if is_read_only {
            // Older sessions may still write. They would sell in a service that is not ready.
            self.hosts.primary.forget();
            self.writers.close_idle();
            return Err(cannot_write(READ_ONLY));
        }
        if self.writers.has_refused() {
            let mut lent = self.writers.lend().await?;
            let tried = __in_time(async {
                lent.connection().run(TRIAL).await?;
                check_rights(lent.connection()).await
            })
            .await;
            lent.end(tried.is_ok());
            tried?;
            self.writers.set_refused(false);
        } else if self.writers.is_empty() {
            // The server may have no connection left for it.
            self.writers.lend().await?.end(true);
        }
        Ok(())
    }

    /// Notes that the server has refused a write. The sessions that are open may have older settings than new
    /// ones.
    pub(crate) fn note_refusal(&self) {
        self.hosts.primary.forget();
        if !self.writers.set_refused(true) {
            self.writers.close_idle();
            self.readers.close_idle();
        }
    }

    pub(crate) async fn close(&self) {
        self.readers.close().await;
        self.writers.close().await;
    }
}

/// Opens one connection to a database that exists, and creates nothing in it. The session has the settings of
/// the shop.
///
/// # Errors
/// The URL is wrong or names a pooler, or none of its hosts accepts writes. The message has no password.
pub async fn connect_to_postgres(url: &str) -> anyhow::Result<PgConnection> {
    let hosts = Hosts::new(&Parameters::of(url)?)?.with(|options| options.options(settings::ALWAYS));
    Ok(hosts.connect().await?)
}

pub(crate) fn is_readable(url: &str) -> bool {
    postgres_url::keywords(url).is_ok()
}

/// Limits the `search_path` of this session to the schema of the service, and returns that.
async fn use_schema(connection: &mut PgConnection) -> anyhow::Result<String> {
    let schema = settings::schema(connection).await?;
    connection.run(AssertSqlSafe(format!("set search_path = {schema}"))).await?;
    Ok(schema)
}

/// Fails if the role may not add rows to a table of the service. Those tables have the owner of the
/// migrations' history.
async fn check_rights(connection: &mut PgConnection) -> sqlx::Result<()> {
    const SQL: &str = "select own.relname::text from pg_class as history join pg_class as own using (relnamespace, relowner)
        where history.oid = to_regclass($1) and own.oid <> history.oid and own.relkind = 'r'
          and not has_table_privilege(own.oid, 'insert')
          and not exists (select from pg_depend where objid = own.oid and deptype = 'e') order by 1 limit 1";
    match sqlx::query_scalar::<_, String>(SQL).bind(migrate::HISTORY).fetch_optional(connection).await? {
        Some(table) => {
            Err(cannot_write(format!("this role may not write to the table {table}; grant it write access")))
        }
        None => Ok(()),
    }
}

/// With a long prefix, all services get the same database.
fn explain_long_name<T>(result: anyhow::Result<T>, hosts: &Hosts) -> anyhow::Result<T> {
    match hosts.database().len() > NAME_LEN_MAX {
        true => result
            .context(format!("PostgreSQL uses only the first {NAME_LEN_MAX} bytes of this database's name")),
        false => result,
    }
}

fn code_of(error: &sqlx::Error) -> Option<String> {
    Some(error.as_database_error()?.code()?.into_owned())
}
