//! Creates the database of a service at its first start, and manages the server of a temporary shop.

use anyhow::{Context as _, bail};
use sqlx::{AssertSqlSafe, Connection as _};
use sqlx_postgres::PgConnection;

use super::{error_code, hosts::HostList, names, spelling};

// PostgreSQL error codes.
const INSUFFICIENT_PRIVILEGE: &str = "42501";
const DUPLICATE_DATABASE: &str = "42P04";
const UNIQUE_VIOLATION: &str = "23505";

/// Connects to the database, creating it if it is missing.
pub(super) async fn connect(hosts: &HostList) -> anyhow::Result<PgConnection> {
    let mut connection = match hosts.connect().await {
        Err(error) if error.is_database_missing() => {
            create(hosts).await?;
            hosts.connect().await?
        }
        connected => connected?,
    };
    let database = hosts.database();
    if !stores_any_text(&mut connection, database).await? {
        tracing::warn!(database, "the database encoding is not UTF8, so some names will be rejected");
    }
    Ok(connection)
}

/// Creates the missing database, through a connection to another one on the same server.
async fn create(hosts: &HostList) -> anyhow::Result<()> {
    let name = hosts.database();
    let (mut admin, admin_database) = connect_to_other_database(hosts).await?;
    names::ensure_no_mistyped_version(&mut admin, name).await?;

    let quoted_name = names::quote_identifier(name);
    // A database cannot be copied while other instances are connected to it.
    let template = if admin_database == "template1" { "template0" } else { "template1" };
    let options = if stores_any_text(&mut admin, template).await? {
        format!("template {template}")
    } else {
        // Only `template0` can be copied with a different encoding.
        "encoding 'UTF8' locale 'C' template template0".to_owned()
    };
    let sql = format!("create database {quoted_name} {options}");
    let result = sqlx::query(AssertSqlSafe(sql)).execute(&mut admin).await;
    admin.close().await?;

    let Err(error) = result else { return Ok(()) };
    match error_code(&error).as_deref() {
        // Another instance created it first.
        Some(DUPLICATE_DATABASE | UNIQUE_VIOLATION) => Ok(()),
        Some(INSUFFICIENT_PRIVILEGE) => {
            let role = hosts.options().get_username();
            Err(error).context(format!(
                "the database {name} is missing, and the role {role} lacks CREATEDB; ask an \
                 administrator to run `create database {quoted_name} owner \"{role}\"`"
            ))
        }
        _ => Err(error).with_context(|| format!("cannot create the database {name}")),
    }
}

/// Returns whether the server of `url` has `fsync` on. The database of `url` need not exist.
///
/// # Errors
/// The URL is wrong, or the server cannot be reached.
pub async fn has_fsync(url: &str) -> anyhow::Result<bool> {
    let hosts = super::hosts_with_required_settings(url)?;
    let mut connection = match hosts.connect().await {
        Err(error) if error.is_database_missing() => connect_to_other_database(&hosts).await?.0,
        connected => connected?,
    };
    let is_on =
        sqlx::query_scalar("select current_setting('fsync')::bool").fetch_one(&mut connection).await?;
    connection.close().await?;
    Ok(is_on)
}

/// Drops the database of `url` if it exists, and ends this role's sessions in it.
///
/// # Errors
/// The server cannot be reached, the role does not own the database, or another role is using it.
pub async fn drop_postgres_database(url: &str) -> anyhow::Result<()> {
    // `with (force)` needs PostgreSQL 13, and the right to end every session, including autovacuum's. A plain
    // `drop` stops autovacuum itself, and waits up to 5 seconds for sessions to end.
    const END_SESSIONS: &str = "select pg_terminate_backend(pid) from pg_stat_activity
        where datname = $1 and usename = session_user";

    let hosts = super::hosts_with_required_settings(url)?;
    let (mut admin, _) = connect_to_other_database(&hosts).await?;
    sqlx::query(END_SESSIONS).bind(hosts.database()).execute(&mut admin).await?;
    let sql = format!("drop database if exists {}", names::quote_identifier(hosts.database()));
    sqlx::query(AssertSqlSafe(sql)).execute(&mut admin).await?;
    Ok(admin.close().await?)
}

/// Connects to a database that exists, and returns its name. Not every server has `postgres`, or lets each
/// role use it.
async fn connect_to_other_database(hosts: &HostList) -> anyhow::Result<(PgConnection, &str)> {
    let name = hosts.database();
    let mut failures = Vec::new();
    let candidates: Vec<_> =
        ["postgres"].into_iter().chain(spelling::prefixes(name)).chain(["template1"]).collect();
    for candidate in candidates {
        // `create database` waits for other sessions that use its template.
        let admin =
            hosts.map_options(|options| options.database(candidate).options([("lock_timeout", "60s")]));
        match admin.connect().await {
            Ok(connection) => return Ok((connection, candidate)),
            // Another database would not help if the server has stopped.
            Err(error) if super::wait::can_waiting_help(&error, hosts) => return Err(error.into()),
            Err(error) => failures.push(format!("{candidate}: {error}")),
        }
    }
    bail!(
        "creating or dropping the database {name} needs a connection to another one. {}",
        failures.join(". ")
    )
}

/// Whether the encoding of `database` can store every Unicode character.
async fn stores_any_text(connection: &mut PgConnection, database: &str) -> sqlx::Result<bool> {
    const SQL: &str = "select exists (
        select from pg_database where datname = $1::text::name and pg_encoding_to_char(encoding) in ('UTF8', 'SQL_ASCII'))";
    sqlx::query_scalar(SQL).bind(database).fetch_one(connection).await
}
