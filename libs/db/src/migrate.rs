//! Brings a database of any earlier release to today's schema, and refuses a newer one before anything is changed.
//!
//! sqlx records each migration with its checksum, in the transaction that applies it. So an upgrade that is killed
//! continues at the next start.
//!
//! The release 432e785 had other migrations with the same numbers. One transaction converts its database: it sets the
//! rows aside, runs today's first migration, and copies the rows back. The schema is then exactly that of a new
//! database, and later migrations need no special case.

use anyhow::{Context as _, ensure};
use sqlx::migrate::{AppliedMigration, Migrate, Migration, Migrator};
use sqlx::{AssertSqlSafe, SqlSafeStr as _};
use ticketing_migrations::first_release;

/// The table in which sqlx records the migrations.
pub(crate) const HISTORY: &str = "_sqlx_migrations";

/// How one database of 432e785 is converted.
struct Conversion {
    /// The name of the service's first migration, then and today.
    name: &'static str,
    /// Its tables, each before those that it refers to.
    tables: &'static [&'static str],
    /// For SQLite and for PostgreSQL: how the checksum of its first migration begins, with LF and with CRLF as line ends, and
    /// the statements that copy its rows.
    engines: [([u64; 2], &'static str); 2],
}

const CONVERSIONS: [Conversion; 4] = [
    Conversion {
        name: "purchases",
        tables: &["stale_write", "answer", "purchase_item", "purchase"],
        engines: [
            ([0xf942_cb89_e443_de0f, 0xcef1_51b7_aea3_f810], first_release::CHECKOUT_SQLITE),
            ([0xd447_abd0_c86c_d659, 0xb487_3431_44d2_97cf], first_release::CHECKOUT_POSTGRES),
        ],
    },
    Conversion {
        name: "inventory",
        tables: &["refused_token", "accepted_token", "ticket", "hold_item", "hold", "event"],
        engines: [
            ([0xa600_25b8_bb75_02b6, 0xf189_7186_8ee3_67c0], first_release::INVENTORY),
            ([0xa4b8_c340_79a9_3d1f, 0x61ac_42fb_95db_1086], first_release::INVENTORY),
        ],
    },
    Conversion {
        name: "payments",
        tables: &["stale_write", "refund", "payment"],
        engines: [
            ([0x9098_def7_c4d4_095c, 0x04af_aadc_57da_2d12], first_release::BILLING),
            ([0x803a_586d_0f01_be2d, 0x50fd_a5c5_978f_bed3], first_release::BILLING),
        ],
    },
    Conversion {
        name: "ledger",
        tables: &["entry", "reference"],
        engines: [
            ([0x5d41_1066_d59e_4af8, 0x7253_56f5_2e1d_1496], first_release::GATEWAY),
            ([0xeccd_f9f2_024f_9ab9, 0xf546_a982_18f1_36bc], first_release::GATEWAY),
        ],
    },
];

/// Applies the migrations that are missing. On PostgreSQL, other instances wait until the connection is closed.
pub(crate) async fn run(connection: &mut (impl Migrate + Send), migrator: &Migrator) -> anyhow::Result<()> {
    connection.lock().await?;
    connection.ensure_migrations_table(HISTORY).await?;
    for migration in missing(connection, migrator).await? {
        let applied = connection.apply(HISTORY, &migration).await;
        applied.context("cannot migrate; the next start continues with this migration")?;
    }
    Ok(())
}

/// Returns the migrations that a database needs, or an error if this version cannot open it. Only reads.
pub(crate) async fn missing(
    connection: &mut (impl Migrate + Send),
    migrator: &Migrator,
) -> anyhow::Result<Vec<Migration>> {
    let applied = connection.list_applied_migrations(HISTORY).await?;
    let mut known: Vec<_> =
        migrator.iter().filter(|step| step.migration_type.is_up_migration()).cloned().collect();
    if let (Some(then), Some(first)) = (applied.first(), known.first_mut())
        && let Some(sql) = conversion(then, first)
    {
        // It keeps its checksum, because it has the same result.
        first.sql = AssertSqlSafe(sql).into_sql_str();
        return Ok(known);
    }
    for AppliedMigration { version, checksum } in applied {
        let at = known.iter().position(|migration| migration.version == version).with_context(|| {
            format!("a newer version has written this database (migration {version}); it was not changed: start that version")
        })?;
        ensure!(
            was_applied_as(&known.remove(at), &checksum),
            "this database belongs to another service, or to a version that was never released (its migration {version} \
             differs); it was not changed: check the database URL"
        );
    }
    Ok(known)
}

/// Whether this stored checksum belongs to `migration`. Before 0.3.0, a clone with `core.autocrlf` compiled the migrations with
/// CRLF as line ends, and its databases have the checksums of those texts.
fn was_applied_as(migration: &Migration, checksum: &[u8]) -> bool {
    let Migration { version, description, migration_type, sql, no_tx, .. } = migration.clone();
    let with_crlf = AssertSqlSafe(sql.as_str().replace('\n', "\r\n")).into_sql_str();
    *migration.checksum == *checksum
        || *Migration::new(version, description, migration_type, with_crlf, no_tx).checksum == *checksum
}

/// Returns the statements that replace today's `first` migration, if `then` is the first migration of 432e785.
fn conversion(then: &AppliedMigration, first: &Migration) -> Option<String> {
    let Conversion { tables, engines, .. } = CONVERSIONS.iter().find(|old| old.name == first.description)?;
    let is_then = |checksum: &u64| then.checksum.starts_with(&checksum.to_be_bytes());
    let (_, copy) = engines.iter().find(|(checksums, _)| checksums.iter().any(is_then))?;
    let (mut set_aside, mut clean_up) = (String::new(), String::new());
    for table in *tables {
        // A renamed table would keep the names of its indexes, which the new table needs.
        set_aside += &format!("create table old_{table} as select * from {table}; drop table {table};");
        clean_up += &format!("drop table old_{table};");
    }
    Some(format!("{set_aside}\n{}\n{copy}\n{clean_up}\ndelete from {HISTORY};", first.sql.as_str()))
}
