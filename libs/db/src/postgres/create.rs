//! Creates the database of a service at its first start.

use anyhow::{Context as _, bail};
use sqlx::{AssertSqlSafe, Connection as _};
use sqlx_postgres::PgConnection;

use super::{code_of, hosts::HostList, names, spelling};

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

async fn create(hosts: &HostList) -> anyhow::Result<()> {
    let name = hosts.database();
    let (mut admin, through) = connect_to_another(hosts).await?;
    names::ensure_is_new(&mut admin, name).await?;
    let quoted = names::quoted(name);
    // A database cannot be copied while other instances are connected to it.
    let template = if through == "template1" { "template0" } else { "template1" };
    let like = match stores_any_text(&mut admin, template).await? {
        true => format!("template {template}"),
        false => "encoding 'UTF8' locale 'C' template template0".to_owned(),
    };
    let created =
        sqlx::query(AssertSqlSafe(format!("create database {quoted} {like}"))).execute(&mut admin).await;
    admin.close().await?;
    match created {
        Ok(_) => Ok(()),
        // Another instance created it first.
        Err(error) if matches!(code_of(&error).as_deref(), Some(DUPLICATE_DATABASE | UNIQUE_VIOLATION)) => {
            Ok(())
        }
        Err(error) if code_of(&error).as_deref() == Some(INSUFFICIENT_PRIVILEGE) => {
            Err(error).with_context(|| {
                let role = hosts.options().get_username();
                format!(
                    "the database {name} is missing, and the role {role} lacks CREATEDB; ask an \
                     administrator to run `create database {quoted} owner \"{role}\"`"
                )
            })
        }
        Err(error) => Err(error).with_context(|| format!("cannot create the database {name}")),
    }
}

/// Connects to a database that exists, and returns its name. Not every server has `postgres`, or lets each
/// role use it.
async fn connect_to_another(hosts: &HostList) -> anyhow::Result<(PgConnection, &str)> {
    let name = hosts.database();
    let mut causes = Vec::new();
    let others: Vec<_> =
        ["postgres"].into_iter().chain(spelling::prefixes(name)).chain(["template1"]).collect();
    for other in others {
        // `create database` waits for other sessions that use its template.
        let admin = hosts.with(|options| options.database(other).options([("lock_timeout", "60s")]));
        match admin.connect().await {
            Ok(connection) => return Ok((connection, other)),
            Err(error) => causes.push(format!("{other}: {error}")),
        }
    }
    bail!(
        "the database {name} is missing, and creating it needs a connection to another one. {}",
        causes.join(". ")
    )
}

async fn stores_any_text(connection: &mut PgConnection, database: &str) -> sqlx::Result<bool> {
    const SQL: &str = "select exists (
        select from pg_database where datname = $1::text::name and pg_encoding_to_char(encoding) in ('UTF8', 'SQL_ASCII'))";
    sqlx::query_scalar(SQL).bind(database).fetch_one(connection).await
}
