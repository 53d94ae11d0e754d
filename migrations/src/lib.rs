//! The tables of the four databases, as SQL files that are compiled into the programs.
//!
//! Each service has a folder, with the same migrations for SQLite and for PostgreSQL. A database stores the checksum of each
//! migration that it has run. So a released file never changes, not even a comment or a line end: add a new one.
//!
//! The crate `service-db` runs the migrations. It also converts the databases of the first release, with the files
//! `from-432e785*.sql`.

use sqlx::migrate::Migrator;

/// The migrations of a service, in the SQL of each engine.
#[derive(Clone, Copy, Debug)]
pub struct Migrations {
    /// For SQLite.
    pub sqlite: &'static Migrator,
    /// For PostgreSQL.
    pub postgres: &'static Migrator,
}

/// Events, holds and tickets.
pub const INVENTORY: Migrations = {
    static SQLITE: Migrator = sqlx::migrate!("inventory/sqlite");
    static POSTGRES: Migrator = sqlx::migrate!("inventory/postgres");
    Migrations { sqlite: &SQLITE, postgres: &POSTGRES }
};

/// Payments and refunds.
pub const BILLING: Migrations = {
    static SQLITE: Migrator = sqlx::migrate!("billing/sqlite");
    static POSTGRES: Migrator = sqlx::migrate!("billing/postgres");
    Migrations { sqlite: &SQLITE, postgres: &POSTGRES }
};

/// Purchases and their answers.
pub const CHECKOUT: Migrations = {
    static SQLITE: Migrator = sqlx::migrate!("checkout/sqlite");
    static POSTGRES: Migrator = sqlx::migrate!("checkout/postgres");
    Migrations { sqlite: &SQLITE, postgres: &POSTGRES }
};

/// The ledger of the card gateway.
pub const GATEWAY: Migrations = {
    static SQLITE: Migrator = sqlx::migrate!("gateway/sqlite");
    static POSTGRES: Migrator = sqlx::migrate!("gateway/postgres");
    Migrations { sqlite: &SQLITE, postgres: &POSTGRES }
};

/// The statements that copy the rows of the first release into the tables of migration 0001.
pub mod first_release {
    /// Inventory, on both engines.
    pub const INVENTORY: &str = include_str!("../inventory/from-432e785.sql");
    /// Billing, on both engines.
    pub const BILLING: &str = include_str!("../billing/from-432e785.sql");
    /// Checkout, on SQLite.
    pub const CHECKOUT_SQLITE: &str = include_str!("../checkout/from-432e785.sqlite.sql");
    /// Checkout, on PostgreSQL.
    pub const CHECKOUT_POSTGRES: &str = include_str!("../checkout/from-432e785.postgres.sql");
    /// The card gateway, on both engines.
    pub const GATEWAY: &str = include_str!("../gateway/from-432e785.sql");
}
