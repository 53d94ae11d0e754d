//! The session settings that the shop relies on.
//!
//! They are sent when a connection is opened, after those of `PGOPTIONS` and of the URL. So they override
//! both, as well as the server, database and role defaults. Each new session is checked, because a pooler may
//! not pass them on.
//!
//! `default_transaction_read_only` and `idle_session_timeout` remain as the administrator has set them.

use anyhow::Context as _;
use futures::future::BoxFuture;
use sqlx::{AssertSqlSafe, Row as _};
use sqlx_postgres::{PgConnectOptions, PgConnection};

use crate::{migrate, primary::ServerId, slot::SOCKET_CHECK_INTERVAL};

/// The settings for every session.
pub(super) const REQUIRED: [(&str, &str); 10] = [
    // A statement that has waited for a lock must see the row as it is after the wait. The stricter levels
    // fail instead.
    ("default_transaction_isolation", "read committed"),
    ("lock_timeout", "5s"),
    // Shorter than a lock session's TTL (5 s): a process that is paused between a write and its commit must
    // lose the transaction before another process gets its lock.
    ("idle_in_transaction_session_timeout", "2s"),
    // The shop enforces its own timeouts. The `row` strategy may wait for a minute, and a migration even
    // longer.
    ("statement_timeout", "0"),
    // The `row` and `advisory` strategies inline names into their SQL, so a backslash must not act as an
    // escape.
    ("standard_conforming_strings", "on"),
    // A unique violation is an expected result, and must not end the session.
    ("exit_on_error", "off"),
    ("client_min_messages", "warning"),
    // The driver needs these three.
    ("client_encoding", "UTF8"),
    ("TimeZone", "UTC"),
    ("DateStyle", "ISO, MDY"),
];

/// Planner settings. PostgreSQL caches a prepared statement's plan. If the table was small at the time, as in
/// a new shop, the plan is a sequential scan, which gets slower with each sale until the next `analyze`. So
/// we force index scans where possible. Any remaining sequential scan then looks expensive enough for JIT
/// compilation, which takes longer than the query, so JIT is off too.
///
/// With large tables, PostgreSQL would replan some of a sale's statements on every execution, because a
/// custom plan looks slightly cheaper. Planning takes ten times as long as executing them, so we force
/// generic plans.
pub(super) const PLANNER: [(&str, &str); 3] =
    [("enable_seqscan", "off"), ("jit", "off"), ("plan_cache_mode", "force_generic_plan")];

/// What a new session can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionAccess {
    Writable(ServerId),
    ReadOnly,
    /// The session is writable, but a promoted standby has replaced its server.
    Replaced,
    /// A pooler has dropped the settings.
    WithoutSettings,
}

/// Verifies a new session, and applies the settings that depend on the server.
///
/// * With `synchronous_commit = off`, a crash loses commits that were acknowledged. Any other value is
///   durable, and is kept. It is always set explicitly, so that a configuration reload cannot turn it off.
/// * Only PostgreSQL 17 and later have `transaction_timeout`, which is turned off.
/// * With `client_connection_check_interval`, a statement ends soon after its socket was closed. It needs
///   PostgreSQL 14 or later, and is set only on Linux, because some other systems reject it.
pub(super) async fn prepare(connection: &mut PgConnection) -> sqlx::Result<SessionAccess> {
    let names = REQUIRED.map(|(name, _)| format!("'{name}'")).join(", ");
    let check_interval_ms = SOCKET_CHECK_INTERVAL.as_millis();
    // A pooler shares its sessions among clients, so this uses no prepared statement, and sets nothing
    // unless the required settings have arrived (`has_settings`). The last two columns exist only to call
    // `set_config`.
    let sql = format!(
        "select has_settings, current_setting('transaction_read_only') = 'on', pg_postmaster_start_time(),
            (select count(set_config(name, case when name = 'transaction_timeout' then '0'
                                                when setting = 'off' then 'on' else setting end, false))
             from pg_settings where has_settings and name in ('synchronous_commit', 'transaction_timeout')),
            (select count(set_config(name, '{check_interval_ms}', false)) from pg_settings
             where has_settings and name = 'client_connection_check_interval' and version() like '%linux%')
         from (select bool_and(source = 'client') as has_settings from pg_settings where name in ({names})) as checked"
    );
    let row = sqlx::Executor::fetch_one(connection, AssertSqlSafe(sql)).await?;

    let has_settings: bool = row.try_get(0)?;
    let is_read_only: bool = row.try_get(1)?;
    if !has_settings {
        return Ok(SessionAccess::WithoutSettings);
    }
    if is_read_only {
        return Ok(SessionAccess::ReadOnly);
    }
    let server_started_at = row.try_get(2)?;
    Ok(SessionAccess::Writable(server_started_at))
}

/// Checks whether both this session and a new one may write. `alter database` and `alter role` change only
/// new sessions, so their setting is read from the catalog. The URL overrides the role, which overrides the
/// database.
pub(super) fn accepts_writes(connection: &mut PgConnection) -> BoxFuture<'_, sqlx::Result<bool>> {
    const SQL: &str = "select case
        when current_setting('transaction_read_only') = 'on' then false
        when (select split_part(setting, '=', 2)::boolean from pg_db_role_setting, unnest(setconfig) as setting
              where starts_with(setting, 'default_transaction_read_only=')
                and setdatabase in (0, (select oid from pg_database where datname = current_database()))
                and setrole in (0, quote_ident(session_user)::regrole::oid)
              order by setrole desc, setdatabase desc limit 1)
            then (select source = 'client' from pg_settings where name = 'default_transaction_read_only')
        else true end";
    Box::pin(sqlx::query_scalar(SQL).fetch_one(connection))
}

/// Returns a primary's timeline, which is the prefix of its WAL file names, or `None` if the query fails.
pub(super) async fn timeline(connection: &mut PgConnection) -> Option<u32> {
    const SQL: &str = "select left(pg_walfile_name(pg_current_wal_lsn()), 8)";
    let hex_digits: String = sqlx::query_scalar(SQL).fetch_one(connection).await.ok()?;
    u32::from_str_radix(&hex_digits, 16).ok()
}

/// Returns the schema of the service's tables, as a value for `search_path`.
///
/// A `search_path` in the URL or `PGOPTIONS` always wins. One from another source may have changed since the
/// tables were created, and must not lead to a second, empty shop. So it only decides where a new shop is
/// created.
pub(super) async fn schema(connection: &mut PgConnection) -> anyhow::Result<String> {
    const SQL: &str = "select quote_ident(case when source = 'client' then current_schema() else coalesce(
            (select nspname from pg_class as history join pg_namespace on pg_namespace.oid = relnamespace
             where relname = $1 and (pg_table_is_visible(history.oid) or pg_get_userbyid(relowner) = current_user)
             order by pg_table_is_visible(history.oid) desc, history.oid limit 1),
            current_schema(), 'public') end)
        from pg_settings where name = 'search_path'";
    let schema: Option<String> =
        sqlx::query_scalar(SQL).bind(migrate::HISTORY_TABLE).fetch_one(connection).await?;
    schema.context("the search_path in the URL or PGOPTIONS has no schema that this role can use; create one")
}

/// Warns about server-wide settings that risk data loss, because a session cannot override them.
pub(super) async fn warn_if_not_durable(connection: &mut PgConnection) -> sqlx::Result<()> {
    const SQL: &str =
        "select name from pg_settings where name in ('fsync', 'full_page_writes') and setting = 'off'";
    let off: Vec<String> = sqlx::query_scalar(SQL).fetch_all(connection).await?;
    if !off.is_empty() {
        tracing::warn!(
            off = off.join(", "),
            "with these settings, a crash of the PostgreSQL host can lose sales"
        );
    }
    Ok(())
}

/// Returns the settings of the URL and of `PGOPTIONS` that the shop overrides.
pub(super) fn overridden(options: &PgConnectOptions) -> Vec<&'static str> {
    // Setting names are case-insensitive, and an option may spell `_` as `-`.
    let user_options = options.get_options().unwrap_or_default().to_lowercase().replace('-', "_");
    let mut names: Vec<_> = REQUIRED.iter().chain(&PLANNER).map(|(name, _)| *name).collect();
    names.extend(["transaction_timeout", "client_connection_check_interval"]);
    names.retain(|name| user_options.contains(&format!("{}=", name.to_lowercase())));

    // PostgreSQL accepts any unambiguous prefix of off, false and no.
    let is_off =
        ["of", "f", "n", "0"].iter().any(|off| user_options.contains(&format!("synchronous_commit={off}")));
    if is_off {
        names.push("synchronous_commit");
    }
    names
}
