//! Runs the first sale of lab 13 on SQLite, with two connections to a temporary file.

use sqlx::{ConnectOptions as _, Connection as _};
use sqlx_sqlite::{SqliteConnectOptions, SqliteConnection, SqliteJournalMode};

use super::code::{COUNT, INSERT, NEW_EVENT, READ, TABLES, WRITE};

const EVENT: &str = "gala";
const SQLITE_BUSY: &str = "5";

/// Ana buys, Ben buys, and then both commit. Returns the ticket count, and Ben's `SQLITE_BUSY` message, if
/// any.
pub(super) async fn race() -> anyhow::Result<(i64, Option<String>)> {
    let folder = tempfile::tempdir()?;
    let file = SqliteConnectOptions::new().filename(folder.path().join("lab.db"));
    let file = file.create_if_missing(true).journal_mode(SqliteJournalMode::Wal);
    let mut ana = file.connect().await?;
    sqlx::query(TABLES).execute(&mut ana).await?;
    sqlx::query(NEW_EVENT).bind(EVENT).execute(&mut ana).await?;
    let mut ben = file.connect().await?;

    begin_and_buy(&mut ana).await?;
    let refusal = match begin_and_buy(&mut ben).await {
        Err(sqlx::Error::Database(error)) if error.code().as_deref() == Some(SQLITE_BUSY) => {
            Some(error.message().to_owned())
        }
        bought => bought.map(|()| None)?,
    };
    for buyer in [&mut ana, &mut ben] {
        sqlx::query("commit").execute(buyer).await?;
    }
    let tickets = sqlx::query_scalar(COUNT).bind(EVENT).fetch_one(&mut ana).await?;
    ana.close().await?;
    ben.close().await?;
    Ok((tickets, refusal))
}

async fn begin_and_buy(buyer: &mut SqliteConnection) -> sqlx::Result<()> {
    sqlx::query("begin").execute(&mut *buyer).await?;
    let available: i64 = sqlx::query_scalar(READ).bind(EVENT).fetch_one(&mut *buyer).await?;
    if available >= 1 {
        sqlx::query(WRITE).bind(EVENT).bind(available - 1).execute(&mut *buyer).await?;
        sqlx::query(INSERT).bind(EVENT).bind(None::<i64>).execute(buyer).await?;
    }
    Ok(())
}
