//! Gives each test its own database URL, and deletes the data afterwards.
//!
//! SQLite and PostgreSQL behave differently. For example, a missing parameter is NULL on SQLite and an error
//! on PostgreSQL. So `for_each_engine!` runs a test on both. If PostgreSQL is not installed, the test
//! is reported as [skipped](crate::skip()).

use sqlx::{AssertSqlSafe, Connection as _};

use crate::server::{Database, Sharing, configured_url};
use crate::{Tool, shell_lacks, skip};

/// Prefixes of the environment variables that would disturb a test, which is skipped if one is set. Services
/// inside the test's process read them, as psql does, and the test's URL does not override them. It does
/// override the usual ones, such as `PGHOST` and `PGUSER`.
const CONNECTION_VARIABLES: [&str; 9] = [
    "PGCHANNELBINDING",
    "PGCONNECT_TIMEOUT",
    "PGGSS",
    "PGHOSTADDR",
    "PGOPTIONS",
    "PGREQUIRE",
    "PGSERVICE",
    "PGSSL",
    "PGTARGETSESSIONATTRS",
];

/// A new database. Dropping it deletes the database.
#[derive(Debug)]
pub struct TestDb {
    url: String,
    storage: Storage,
}

/// Owns the data, and deletes it when dropped.
#[derive(Debug)]
enum Storage {
    Sqlite { dir: tempfile::TempDir },
    Postgres { database: Database },
}

impl TestDb {
    /// Returns the URL for `Db::connect`, which creates the database.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Crashes and restarts the server, without waiting for either. For [`own_postgres`] only.
    pub fn restart(&self) {
        self.postgres_database().restart_server();
    }

    /// Runs statements as the administrator, in the database `postgres`. `{db}` is the name of this database.
    pub async fn administer(&self, statements: &[&str]) {
        let database = self.postgres_database();
        let mut admin = database.connect_admin().await.expect("a connection");
        for statement in statements {
            let sql = AssertSqlSafe(statement.replace("{db}", database.name()));
            sqlx::raw_sql(sql).execute(&mut admin).await.expect(statement);
        }
        admin.close().await.expect("the connection closes");
    }

    /// Terminates all sessions on this database and on those from [`TestDb::url_for`], and waits until they
    /// are gone.
    pub async fn end_sessions(&self) {
        const SESSIONS: &str = "array(select pid from pg_stat_activity where starts_with(datname, '{db}'))";
        // A session leaves `pg_stat_activity` shortly before its connection is closed, hence the last sleep.
        let terminate_and_wait = format!(
            "do $$ declare pids int[] := {SESSIONS}; begin
                 perform pg_terminate_backend(pid) from unnest(pids) pid;
                 while pids && {SESSIONS} loop perform pg_sleep(0.005), pg_stat_clear_snapshot(); end loop;
                 perform pg_sleep(0.01);
             end $$"
        );
        self.administer(&[&terminate_and_wait]).await;
    }

    /// Returns the underlying PostgreSQL database. Panics on SQLite.
    pub(crate) fn postgres_database(&self) -> &Database {
        let Storage::Postgres { database } = &self.storage else { panic!("SQLite has no server") };
        database
    }

    /// Returns the URL of another database, for tests with several services. It is deleted together with this
    /// one.
    pub fn url_for(&self, service: &str) -> String {
        match &self.storage {
            Storage::Sqlite { dir } => sqlite_url(dir, service),
            Storage::Postgres { .. } => format!("{}_{service}", self.url),
        }
    }
}

/// Prepares a SQLite database.
pub fn sqlite() -> TestDb {
    crate::allow_many_files();
    let dir = tempfile::tempdir().expect("a temporary directory can be made");
    TestDb { url: sqlite_url(&dir, "test"), storage: Storage::Sqlite { dir } }
}

fn sqlite_url(dir: &tempfile::TempDir, name: &str) -> String {
    format!("sqlite://{}", dir.path().join(format!("{name}.db")).display())
}

/// Prepares a PostgreSQL database: on the server of `LAST_TICKET_TEST_DATABASE_URL`, or else on a server that
/// this process starts. Returns `None` if the test is skipped.
///
/// # Panics
/// If the variable is set, and its server does not respond.
pub async fn postgres() -> Option<TestDb> {
    postgres_on(Sharing::Shared).await
}

/// Prepares a PostgreSQL database on a separate server, for tests that change or [restart](TestDb::restart)
/// the server.
pub async fn own_postgres() -> Option<TestDb> {
    postgres_on(Sharing::Exclusive).await
}

async fn postgres_on(sharing: Sharing) -> Option<TestDb> {
    crate::allow_many_files();
    if !shell_lacks(&CONNECTION_VARIABLES) {
        return None;
    }
    let uses_configured_server = sharing == Sharing::Shared && configured_url().is_some();
    if !uses_configured_server {
        Tool::POSTGRES.find()?;
    }

    match Database::new(sharing).await {
        Ok(database) => {
            let url = database.url().to_owned();
            Some(TestDb { url, storage: Storage::Postgres { database } })
        }
        Err(error) if uses_configured_server => panic!("this test needs PostgreSQL: {error:#}"),
        Err(error) => {
            skip(&format!("a PostgreSQL that starts ({error:#})"));
            None
        }
    }
}

/// Prepares a SQLite database, and a PostgreSQL database if it is installed.
pub async fn each_engine() -> Vec<TestDb> {
    let mut databases = vec![sqlite()];
    databases.extend(postgres().await);
    databases
}

/// Creates two tests for each function: `<name>::on_sqlite` and `<name>::on_postgres`.
///
/// ```text
/// testkit::for_each_engine! {
///     async fn a_hold_is_placed_once(db: testkit::TestDb) {
///         let store = Store::connect(db.url()).await.unwrap();
///     }
/// }
/// ```
///
/// If the first line in the braces is `on_postgres: #[ignore = "slow"];`, only the tests on PostgreSQL get
/// that attribute.
#[macro_export]
macro_rules! for_each_engine {
    (
        on_postgres: #[$on_postgres:meta];
        $($(#[$attr:meta])* async fn $name:ident($db:ident: $ty:ty) $body:block)+
    ) => {$(
        mod $name {
            #[allow(unused_imports)]
            use super::*;

            async fn body($db: $ty) $body

            $(#[$attr])*
            #[::tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn on_sqlite() {
                body($crate::sqlite()).await;
            }

            $(#[$attr])*
            #[$on_postgres]
            #[::tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn on_postgres() {
                if let Some(db) = $crate::postgres().await {
                    body(db).await;
                }
            }
        }
    )+};
    // Without an `on_postgres` line, pass an attribute that has no effect on a test.
    ($($(#[$attr:meta])* async fn $name:ident($db:ident: $ty:ty) $body:block)+) => {
        $crate::for_each_engine! {
            on_postgres: #[cfg(test)];
            $($(#[$attr])* async fn $name($db: $ty) $body)+
        }
    };
}
