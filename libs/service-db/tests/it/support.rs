//! Shared test helpers: a sample `account` table with its queries, and direct access to PostgreSQL.
//!
//! The table's schema is in `migrations/`.

use std::net::{SocketAddr, ToSocketAddrs as _};

use service_db::{Db, Engine, Migrations, Tx, UniqueIndex, with_reader, with_tx};
use sqlx::{AssertSqlSafe, Connection as _, migrate::Migrator, types::Json};
use sqlx_postgres::PgConnection;
use testkit::TestDb;
use timestamp::Timestamp;
use uuid::Uuid;

/// The size of an instance's write pool on PostgreSQL.
pub(crate) const WRITERS: usize = 4;
/// The size of its read pool.
pub(crate) const READERS: usize = 2;

static SQLITE: Migrator = sqlx::migrate!("tests/it/migrations/sqlite");
static POSTGRES: Migrator = sqlx::migrate!("tests/it/migrations/postgres");
pub(crate) const MIGRATIONS: Migrations = Migrations { sqlite: &SQLITE, postgres: &POSTGRES };

/// A partial index: no owner has two guarded accounts with the same number.
pub(crate) const GUARDED_NUMBER_INDEX: UniqueIndex =
    UniqueIndex { name: "account_owner_number_guarded", columns: "account.owner, account.number" };
pub(crate) const PRIMARY_KEY: UniqueIndex =
    UniqueIndex { name: "account_pkey", columns: "account.account_id" };

pub(crate) async fn try_connect(url: &str) -> anyhow::Result<Db> {
    Db::connect(url, MIGRATIONS).await
}

pub(crate) async fn connect(url: &str) -> Db {
    try_connect(url).await.unwrap()
}

/// Opens a database, expects that to fail, and returns the error with its causes.
pub(crate) async fn open_error(url: &str) -> String {
    format!("{:#}", Db::connect(url, MIGRATIONS).await.expect_err("opening the database must fail"))
}

/// Returns the SQL that an error message suggests between backticks.
pub(crate) fn suggested_sql(message: &str) -> &str {
    message.split('`').nth(1).expect(message)
}

/// Runs statements on PostgreSQL, without the settings of a [`Db`].
pub(crate) async fn run_sql(url: &str, sql: &str) {
    let mut connection = PgConnection::connect(url).await.unwrap();
    sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).execute(&mut connection).await.expect(sql);
}

/// Like [`run_sql`], for a query that returns one string.
pub(crate) async fn query_text(url: &str, sql: &'static str) -> String {
    let mut connection = PgConnection::connect(url).await.unwrap();
    sqlx::query_scalar(sql).fetch_one(&mut connection).await.expect(sql)
}

/// Returns the address of a PostgreSQL server.
pub(crate) fn address_of(db: &TestDb) -> SocketAddr {
    let options: sqlx_postgres::PgConnectOptions = db.url().parse().unwrap();
    (options.get_host(), options.get_port()).to_socket_addrs().unwrap().next().unwrap()
}

/// An account to insert. Its balance starts at 0.
#[derive(Clone, Debug)]
pub(crate) struct NewAccount {
    pub(crate) id: Uuid,
    pub(crate) owner: &'static str,
    pub(crate) number: i64,
    /// Whether [`GUARDED_NUMBER_INDEX`] covers this row.
    pub(crate) guarded: bool,
    pub(crate) opened_at: Timestamp,
    pub(crate) note: Option<Json<Vec<String>>>,
}

impl NewAccount {
    pub(crate) fn new(owner: &'static str, number: i64) -> Self {
        let opened_at = "2026-11-30T12:34:56.789012Z".parse().unwrap();
        Self { id: Uuid::new_v4(), owner, number, guarded: true, opened_at, note: None }
    }

    pub(crate) async fn insert(&self, db: &Db) -> sqlx::Result<()> {
        const SQL: &str = "insert into account (account_id, owner, number, guarded, opened_at, note)
             values ($1, $2, $3, $4, $5, $6)";
        db.write(|mut tx| async move {
            let rows = with_tx!(tx, c => {
                sqlx::query(SQL)
                    .bind(self.id)
                    .bind(self.owner)
                    .bind(self.number)
                    .bind(self.guarded)
                    .bind(self.opened_at)
                    .bind(self.note.clone())
                    .execute(c)
                    .await
                    .map(|done| done.rows_affected())
            })?;
            assert_eq!(rows, 1);
            Ok(tx.commit(()))
        })
        .await
    }
}

/// Reads the balance, adds to it and writes it back, all inside one transaction.
pub(crate) async fn add_to_balance(db: &Db, id: Uuid, amount: i64) -> sqlx::Result<()> {
    // SQLite needs no row lock, because its transactions hold the write lock from the start.
    let select = match db.engine() {
        Engine::Sqlite => "select balance from account where account_id = $1",
        Engine::Postgres => "select balance from account where account_id = $1 for update",
    };
    db.write(|mut tx| async move {
        let balance: i64 = with_tx!(tx, c => sqlx::query_scalar(select).bind(id).fetch_one(c).await)?;
        set_balance(&mut tx, id, balance + amount).await?;
        Ok(tx.commit(()))
    })
    .await
}

pub(crate) async fn set_balance(tx: &mut Tx, id: Uuid, balance: i64) -> sqlx::Result<()> {
    with_tx!(tx, c => {
        sqlx::query("update account set balance = $1 where account_id = $2")
            .bind(balance)
            .bind(id)
            .execute(c)
            .await
            .map(|_| ())
    })
}

pub(crate) async fn balance(db: &Db, id: Uuid) -> i64 {
    with_reader!(db, c => {
        sqlx::query_scalar("select balance from account where account_id = $1").bind(id).fetch_one(c).await
    })
    .unwrap()
}

/// Returns each owner with the sum of their account numbers, sorted by owner.
pub(crate) async fn owners(db: &Db) -> Vec<(String, i64)> {
    const SQL: &str = "select owner, cast(sum(number) as bigint) from account group by owner order by owner";
    with_reader!(db, c => sqlx::query_as::<_, (String, i64)>(SQL).fetch_all(c).await).unwrap()
}
