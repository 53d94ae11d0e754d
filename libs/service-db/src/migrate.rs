//! Migrates a database from any earlier release to the current schema. Rejects a newer database without
//! changing it.
//!
//! sqlx records each migration with its checksum, in the transaction that applies it. So an upgrade that is
//! killed continues at the next start.
//!
//! Version 0.1 had different migrations with the same numbers. One transaction converts its database: it sets
//! the rows aside, runs the current first migration, and copies the rows back. The schema is then exactly
//! that of a new database, and later migrations need no special case.

use anyhow::{Context as _, ensure};
use migrations::first_release::{CONVERSIONS, Conversion};
use sqlx::migrate::{AppliedMigration, Migrate, Migration, Migrator};
use sqlx::{AssertSqlSafe, SqlSafeStr as _};

/// The table in which sqlx records the migrations.
pub(crate) const HISTORY_TABLE: &str = "_sqlx_migrations";

/// Applies the migrations that are missing. On PostgreSQL, other instances wait until the connection is
/// closed.
pub(crate) async fn run(connection: &mut (impl Migrate + Send), migrator: &Migrator) -> anyhow::Result<()> {
    connection.lock().await?;
    connection.ensure_migrations_table(HISTORY_TABLE).await?;
    for migration in missing(connection, migrator).await? {
        connection
            .apply(HISTORY_TABLE, &migration)
            .await
            .context("migration failed; the next start retries it")?;
    }
    Ok(())
}

/// Returns the migrations that a database needs, or an error if this version cannot open it. Only reads.
pub(crate) async fn missing(
    connection: &mut (impl Migrate + Send),
    migrator: &Migrator,
) -> anyhow::Result<Vec<Migration>> {
    let applied = connection.list_applied_migrations(HISTORY_TABLE).await?;
    let mut pending: Vec<_> =
        migrator.iter().filter(|migration| migration.migration_type.is_up_migration()).cloned().collect();

    // A database of version 0.1 needs all migrations, with the conversion in place of the first.
    if let (Some(applied_first), Some(first)) = (applied.first(), pending.first_mut())
        && let Some(sql) = conversion_sql(applied_first, first)
    {
        // The migration keeps its checksum, because the conversion yields the same schema.
        first.sql = AssertSqlSafe(sql).into_sql_str();
        return Ok(pending);
    }

    // Remove the applied migrations from the list. Each must be known to this version, and unchanged.
    for AppliedMigration { version, checksum } in applied {
        let index = pending.iter().position(|migration| migration.version == version).with_context(|| {
            format!(
                "a newer version has written this database (migration {version}); it was not changed: start \
                 that version"
            )
        })?;
        let migration = pending.remove(index);
        ensure!(
            matches_checksum(&migration, &checksum),
            "this database belongs to another service or an unreleased version (migration {version} \
             differs); it was not changed. Check the database URL"
        );
    }
    Ok(pending)
}

/// Whether this stored checksum belongs to `migration`. Before 0.3.0, a clone with `core.autocrlf` compiled
/// the migrations with CRLF as line ends, and its databases have the checksums of those texts.
fn matches_checksum(migration: &Migration, checksum: &[u8]) -> bool {
    if *migration.checksum == *checksum {
        return true;
    }

    let Migration { version, description, migration_type, sql, no_tx, .. } = migration.clone();
    let with_crlf = AssertSqlSafe(sql.as_str().replace('\n', "\r\n")).into_sql_str();
    let crlf_migration = Migration::new(version, description, migration_type, with_crlf, no_tx);
    *crlf_migration.checksum == *checksum
}

/// Returns the SQL to run instead of the current `first` migration, if `applied_first` is from version 0.1.
fn conversion_sql(applied_first: &AppliedMigration, first: &Migration) -> Option<String> {
    let Conversion { tables, engines, .. } = CONVERSIONS.iter().find(|old| old.name == first.description)?;

    // A conversion recognises the old migration of each engine by the first eight bytes of its checksum.
    let matches_applied = |checksum: &u64| applied_first.checksum.starts_with(&checksum.to_be_bytes());
    let (_, copy_back) = engines.iter().find(|(checksums, _)| checksums.iter().any(matches_applied))?;

    let mut set_aside = String::new();
    let mut clean_up = String::new();
    for table in *tables {
        // A renamed table would keep the names of its indexes, which the new table needs.
        set_aside += &format!("create table old_{table} as select * from {table}; drop table {table};");
        clean_up += &format!("drop table old_{table};");
    }
    Some(format!(
        "{set_aside}\n{}\n{copy_back}\n{clean_up}\ndelete from {HISTORY_TABLE};",
        first.sql.as_str()
    ))
}
