//! Creates the database of a service at its first start.

use anyhow::Context as _;
use sqlx::{AssertSqlSafe, Connection as _, PgConnection};

use super::{code_of, hosts::Hosts};

const INSUFFICIENT_PRIVILEGE: &str = "42501";
const DUPLICATE_DATABASE: &str = "42P04";
const UNIQUE_VIOLATION: &str = "23505";

/// Connects to the database. Creates it if it is missing.
pub(super) async fn connect(hosts: &Hosts) -> anyhow::Result<PgConnection> {
    let mut connection = match hosts.connect().await {
        Err(error) if error.is_database_missing() => {
            create(hosts).await?;
            hosts.connect().await?
        }
        connected => connected?,
    };
    if !stores_any_text(&mut connection).await? {
        let database = hosts.options().get_database();
        tracing::warn!(database, "the encoding of this database is not UTF8: it refuses some names");
    }
    Ok(connection)
}

async fn create(hosts: &Hosts) -> anyhow::Result<()> {
    let name = hosts.options().get_database().unwrap_or_default();
    // `create database` waits for other sessions that use its template.
    let admin = hosts.with(|options| options.database("postgres").options([("lock_timeout", "60s")]));
    let mut admin = admin.connect().await.with_context(|| {
        format!("the database {name} is missing, and cannot be created without the database postgres")
    })?;
    let quoted = name.replace('"', "\"\"");
    let encoding =
        if stores_any_text(&mut admin).await? { "" } else { "encoding 'UTF8' locale 'C' template template0" };
    let created = sqlx::query(AssertSqlSafe(format!("create database \"{quoted}\" {encoding}")))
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
            let role = hosts.options().get_username();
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
