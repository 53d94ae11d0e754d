//! Handles database names that contain a stray `/` or space.
//!
//! A shop's URL that ends with `/shop/` gives inventory the name `shop/_inventory`. The operator means
//! `shop_inventory`. But up to version 0.3.0, the shop created the database with the stray character, and
//! that one may have the shop's data.

use anyhow::{Context as _, bail};
use sqlx::Connection as _;
use sqlx_postgres::PgConnection;

use super::hosts::HostList;
use super::spelling::trim_stray_characters;

/// Selects the database that `url` means: the cleaned name, unless a database with the name as typed exists.
pub(super) async fn resolve(hosts: HostList, url: &str) -> anyhow::Result<HostList> {
    let typed = hosts.database();
    // If the shop's URL ended with `//`, parsing removed the slashes and left a leading underscore.
    let had_double_slash = url.contains(&format!("//{typed}"));
    let intended = if had_double_slash {
        trim_stray_characters(&format!("/{typed}"))
    } else {
        trim_stray_characters(typed)
    };
    if intended == typed || intended.is_empty() {
        return Ok(hosts);
    }

    let mut connection = match hosts.connect().await {
        Err(error) if error.is_database_missing() => {
            return Ok(hosts.map_options(|options| options.database(&intended)));
        }
        connected => connected.context("the database name has a stray / or space")?,
    };

    // The database with the stray character exists. If the intended one does too, the URL is ambiguous.
    if list_databases(&mut connection).await?.contains(&intended) {
        bail!(
            "the URL has a stray / or space, and the server has both {typed:?} and {intended:?}. To use \
             {intended:?}, correct the URL. To use {typed:?}, rename or drop the other database"
        );
    }
    connection.close().await?;
    tracing::warn!(
        database = typed,
        "the URL has a stray / or space; this database exists, so the shop uses it"
    );
    Ok(hosts)
}

/// Fails if an earlier version created the missing database `name` with a stray character.
pub(super) async fn ensure_no_mistyped_version(
    connection: &mut PgConnection,
    name: &str,
) -> anyhow::Result<()> {
    // The added slash also strips the leading underscore that a URL ending in `//` left; see `resolve`.
    let is_mistyped = |other: &String| other != name && trim_stray_characters(&format!("/{other}")) == name;
    if let Some(other) = list_databases(connection).await?.into_iter().find(is_mistyped) {
        bail!(
            "the database {name} is missing, but {other:?} exists: an earlier URL had a stray / or space. To \
             keep its data, run `alter database {} rename to {}`, and do the same for the other services. \
             Otherwise drop it",
            quote_identifier(&other),
            quote_identifier(name)
        );
    }
    Ok(())
}

pub(super) fn quote_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

async fn list_databases(connection: &mut PgConnection) -> sqlx::Result<Vec<String>> {
    sqlx::query_scalar("select datname::text from pg_database").fetch_all(connection).await
}
