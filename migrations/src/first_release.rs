//! The databases of the first release (version 0.1), which had a different schema.
//!
//! For each service, this module says how to recognize such a database, and how to copy its rows
//! into the tables of migration 0001. The crate `service-db` runs the conversion.
//!
//! A database is recognized by the checksum that sqlx stored for its first migration. An *engine* is SQLite
//! or PostgreSQL.

/// Copies the rows of inventory, on both engines.
pub const INVENTORY: &str = include_str!("../inventory/from-432e785.sql");
/// Copies the rows of billing, on both engines.
pub const BILLING: &str = include_str!("../billing/from-432e785.sql");
/// Copies the rows of checkout, on SQLite.
pub(crate) const CHECKOUT_SQLITE: &str = include_str!("../checkout/from-432e785.sqlite.sql");
/// Copies the rows of checkout, on PostgreSQL.
pub(crate) const CHECKOUT_POSTGRES: &str = include_str!("../checkout/from-432e785.postgres.sql");
/// Copies the rows of the payment gateway, on both engines.
pub const GATEWAY: &str = include_str!("../gateway/from-432e785.sql");

/// How the database of one service is converted.
#[derive(Debug)]
#[non_exhaustive]
pub struct Conversion {
    /// The name of the service's first migration, which is the same in all releases.
    pub name: &'static str,
    /// The old tables, ordered so that each comes before the tables that it references.
    pub tables: &'static [&'static str],
    /// `([lf_checksum, crlf_checksum], copy_sql)`, first for SQLite and then for PostgreSQL.
    ///
    /// Each number is the first 8 bytes of the old migration's checksum, which depends on whether the file
    /// had LF or CRLF line endings. `copy_sql` copies the rows into the new tables.
    pub engines: [([u64; 2], &'static str); 2],
}

/// The conversions of all four services.
pub const CONVERSIONS: [Conversion; 4] = [
    Conversion {
        name: "purchases",
        tables: &["stale_write", "answer", "purchase_item", "purchase"],
        engines: [
            ([0xf942_cb89_e443_de0f, 0xcef1_51b7_aea3_f810], CHECKOUT_SQLITE),
            ([0xd447_abd0_c86c_d659, 0xb487_3431_44d2_97cf], CHECKOUT_POSTGRES),
        ],
    },
    Conversion {
        name: "inventory",
        tables: &["refused_token", "accepted_token", "ticket", "hold_item", "hold", "event"],
        engines: [
            ([0xa600_25b8_bb75_02b6, 0xf189_7186_8ee3_67c0], INVENTORY),
            ([0xa4b8_c340_79a9_3d1f, 0x61ac_42fb_95db_1086], INVENTORY),
        ],
    },
    Conversion {
        name: "payments",
        tables: &["stale_write", "refund", "payment"],
        engines: [
            ([0x9098_def7_c4d4_095c, 0x04af_aadc_57da_2d12], BILLING),
            ([0x803a_586d_0f01_be2d, 0x50fd_a5c5_978f_bed3], BILLING),
        ],
    },
    Conversion {
        name: "ledger",
        tables: &["entry", "reference"],
        engines: [
            ([0x5d41_1066_d59e_4af8, 0x7253_56f5_2e1d_1496], GATEWAY),
            ([0xeccd_f9f2_024f_9ab9, 0xf546_a982_18f1_36bc], GATEWAY),
        ],
    },
];
