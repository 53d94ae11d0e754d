//! The schemas of the four services' databases, as SQL migrations that are embedded in the binaries.
//!
//! Each service has a folder, with the same migrations for SQLite and for PostgreSQL. A database stores the
//! checksum of each migration that it has run. So a released file never changes, not even a comment or a line
//! ending. To change a schema, add a migration.
//!
//! The crate `service-db` runs the migrations. It also converts the databases of the first release, as
//! [`first_release`] describes them.

pub mod first_release;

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

/// Purchases and their stored responses.
pub const CHECKOUT: Migrations = {
    static SQLITE: Migrator = sqlx::migrate!("checkout/sqlite");
    static POSTGRES: Migrator = sqlx::migrate!("checkout/postgres");
    Migrations { sqlite: &SQLITE, postgres: &POSTGRES }
};

/// The payment gateway's ledger.
pub const GATEWAY: Migrations = {
    static SQLITE: Migrator = sqlx::migrate!("gateway/sqlite");
    static POSTGRES: Migrator = sqlx::migrate!("gateway/postgres");
    Migrations { sqlite: &SQLITE, postgres: &POSTGRES }
};
