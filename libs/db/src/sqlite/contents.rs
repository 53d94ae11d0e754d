//! Inspects a SQLite file without creating or migrating it.

use std::path::PathBuf;

use sqlx::{AssertSqlSafe, ConnectOptions as _, Connection as _};
use sqlx_sqlite::SqliteConnectOptions;

use super::absolute_path_of;
use super::path::uri_of;

/// What a SQLite file contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SqliteContents {
    /// This file is missing, or has no table.
    NoSchema(PathBuf),
    /// The table given to [`SqliteContents::of`] is missing or empty.
    NoRows,
    /// That table has at least one row.
    Rows,
}

impl SqliteContents {
    /// Inspects the file at `url`, and its `table`.
    ///
    /// # Errors
    /// The file exists, but cannot be read.
    pub async fn of(url: &str, table: &'static str) -> anyhow::Result<Self> {
        let path = absolute_path_of(url)?;
        if !path.try_exists()? {
            return Ok(Self::NoSchema(path));
        }

        let mut connection =
            SqliteConnectOptions::new().filename(uri_of(&path)).read_only(true).connect().await?;
        let list_tables = sqlx::query_scalar("select name from sqlite_schema where type = 'table'");
        let tables: Vec<String> = list_tables.fetch_all(&mut connection).await?;
        let select_one_row = sqlx::query(AssertSqlSafe(format!("select 1 from {table} limit 1")));
        let has_table = tables.iter().any(|name| name == table);
        let has_rows = has_table && select_one_row.fetch_optional(&mut connection).await?.is_some();
        connection.close().await?;

        if tables.is_empty() {
            Ok(Self::NoSchema(path))
        } else if has_rows {
            Ok(Self::Rows)
        } else {
            Ok(Self::NoRows)
        }
    }
}
