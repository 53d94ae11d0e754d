//! Runs the first sale of lab 13 on SQLite, with two connections to a temporary file.

use sqlx::{ConnectOptions as _, Connection as _};
use sqlx_sqlite::{SqliteConnectOptions, SqliteConnection, SqliteJournalMode};

use super::code::{COUNT, CREATE_TABLES, INSERT, NEW_EVENT, READ, WRITE};

const EVENT: &str = "gala";
/// SQLite's result code for "database is locked".
const SQLITE_BUSY: &str = "5";

/// The outcome of two buyers, Ana and Ben, competing for one seat.
pub(super) struct Sale {
    pub(super) tickets: i64,
    /// The message of Ben's `SQLITE_BUSY` error, if he got one.
    pub(super) busy_error: Option<String>,
}

/// Overlaps two transactions: Ana buys, Ben buys, and then both commit.
pub(super) async fn race() -> anyhow::Result<Sale> {
    let folder = tempfile::tempdir()?;
    let options = SqliteConnectOptions::new().filename(folder.path().join("lab.db"));
    let options = options.create_if_missing(true).journal_mode(SqliteJournalMode::Wal);
    let mut ana = options.connect().await?;
    sqlx::query(CREATE_TABLES).execute(&mut ana).await?;
    sqlx::query(NEW_EVENT).bind(EVENT).execute(&mut ana).await?;
    let mut ben = options.connect().await?;

    begin_and_buy(&mut ana).await?;
    let busy_error = match begin_and_buy(&mut ben).await {
        Err(sqlx::Error::Database(error)) if error.code().as_deref() == Some(SQLITE_BUSY) => {
            Some(error.message().to_owned())
        }
        Err(error) => return Err(error.into()),
        Ok(()) => None,
    };
    for buyer in [&mut ana, &mut ben] {
        sqlx::query("commit").execute(buyer).await?;
    }

    let tickets = sqlx::query_scalar(COUNT).bind(EVENT).fetch_one(&mut ana).await?;
    ana.close().await?;
    ben.close().await?;
    Ok(Sale { tickets, busy_error })
}

/// Buys with a read-modify-write of the free seats, and leaves the transaction open.
async fn begin_and_buy(buyer: &mut SqliteConnection) -> sqlx::Result<()> {
    sqlx::query("begin").execute(&mut *buyer).await?;
    let available: i64 = sqlx::query_scalar(READ).bind(EVENT).fetch_one(&mut *buyer).await?;
    if available >= 1 {
        sqlx::query(WRITE).bind(EVENT).bind(available - 1).execute(&mut *buyer).await?;
        sqlx::query(INSERT).bind(EVENT).bind(None::<i64>).execute(buyer).await?;
    }
    Ok(())
}
