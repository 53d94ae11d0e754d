//! [`Pin`]: keeps a process from reconnecting to a new database of the same name. See [`crate::Db::pin`].

use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use sqlx::{AssertSqlSafe, Row as _};
use sqlx_postgres::PgConnection;

use super::error_code;

const UNDEFINED_TABLE: &str = "42P01";
const OTHER_DATABASE: &str = "the database was replaced while this instance was running; stop the shop, and \
    restore all four databases from one backup";

/// A query that identifies the database, and its result.
#[derive(Default)]
pub(super) struct Pin {
    expected: OnceLock<(String, String)>,
    has_failed: AtomicBool,
}

impl Pin {
    pub(super) fn set(&self, query: String, result: String) {
        self.expected.get_or_init(|| (query, result));
    }

    /// Whether the last completed check has found another database.
    pub(super) fn has_failed(&self) -> bool {
        self.has_failed.load(Relaxed)
    }

    /// Fails unless this new connection leads to the pinned database.
    pub(super) async fn check(&self, connection: &mut PgConnection) -> sqlx::Result<()> {
        let Some((query, expected)) = self.expected.get() else { return Ok(()) };
        // Not prepared, which saves a round trip.
        let is_same = match sqlx::raw_sql(AssertSqlSafe(query.as_str())).fetch_one(connection).await {
            Ok(row) => row.try_get::<&str, _>(0)? == expected,
            Err(sqlx::Error::RowNotFound) => false,
            Err(error) if error_code(&error).as_deref() == Some(UNDEFINED_TABLE) => false,
            Err(error) => return Err(error),
        };
        self.has_failed.store(!is_same, Relaxed);
        if is_same { Ok(()) } else { Err(io::Error::other(OTHER_DATABASE).into()) }
    }
}
