//! The purchase: it reads the stock, works, and writes the stock. Without a lock, that is a race.
//!
//! The lock makes purchases take turns. The fencing token protects the stock from a holder that was paused until it
//! lost the lock. The table `ticket` has no unique key on purpose: it would hide one of the two races.

use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use lock_client::{Grant, LockClient};
use sqlx::sqlite::{SqliteConnectOptions, SqlitePool};

const TABLES: &str = "
    create table if not exists stock (id integer primary key, seats integer not null, token integer not null);
    create table if not exists ticket (id integer primary key autoincrement, buyer text not null, key text not null);
    insert or ignore into stock values (1, 0, 0);";

/// Longer than a session lives (5 s), so that a buyer can outwait a holder that has died.
const LOCK_WAIT: Duration = Duration::from_secs(30);
const ATTEMPTS: usize = 5;

pub struct Shop {
    db: SqlitePool,
    locks: Option<LockClient>,
    pause: Mutex<Option<String>>,
}

pub enum Outcome {
    Ticket(i64),
    SoldOut,
    /// No ticket was written. Another attempt needs a new grant.
    LockLost,
}

impl Shop {
    pub async fn open(file: &Path, locks: Option<LockClient>, pause: Option<String>) -> anyhow::Result<Self> {
        let options = SqliteConnectOptions::new().filename(file).create_if_missing(true);
        let db = SqlitePool::connect_with(options.busy_timeout(Duration::from_secs(30))).await?;
        // Makes commits faster, and is stored in the file. If two instances set it at once, one gets an error.
        let _ = sqlx::raw_sql("pragma journal_mode = wal").execute(&db).await;
        sqlx::raw_sql(TABLES).execute(&db).await?;
        Ok(Self { db, locks, pause: Mutex::new(pause) })
    }

    /// Sells one seat. After an error the outcome is unknown: the buyer repeats the purchase with the same key.
    pub async fn buy(&self, buyer: &str, key: &str) -> anyhow::Result<Outcome> {
        let Some(locks) = &self.locks else { return self.sell(buyer, key, None).await };
        for _ in 0..ATTEMPTS {
            // Dropping the grant releases the lock: at the end of this block, after an error, or if the buyer disconnects.
            let grant = locks.acquire(&["stock".to_owned()], LOCK_WAIT).await?;
            match self.sell(buyer, key, Some(&grant)).await? {
                Outcome::LockLost => {}
                outcome => return Ok(outcome),
            }
            // A cluster that has lost its data counts from 1 again. This makes it continue above the stored token.
            locks.raise_token_floor(sqlx::query_scalar("select token from stock").fetch_one(&self.db).await?);
        }
        Ok(Outcome::LockLost)
    }

    /// The critical section. Without a grant, it checks nothing.
    async fn sell(&self, buyer: &str, key: &str, grant: Option<&Grant>) -> anyhow::Result<Outcome> {
        let token = grant.map(|grant| i64::try_from(grant.fencing_token())).transpose()?;

        // 1. Store the token BEFORE the read. From now on, step 4 of each earlier holder fails. If only step 4 stored it,
        //    an earlier holder could still write between our read and our write.
        if let Some(token) = token {
            let claim = sqlx::query("update stock set token = $1 where id = 1 and token < $1").bind(token);
            if claim.execute(&self.db).await?.rows_affected() == 0 {
                return Ok(Outcome::LockLost);
            }
        }

        // 2. Read, in one statement: with a pause between two, a purchase that has just got the last seat could be refused.
        let read = sqlx::query_as(
            "select (select id from ticket where buyer = $1 and key = $2), seats from stock where id = 1",
        );
        let (earlier, seats): (Option<i64>, i64) = read.bind(buyer).bind(key).fetch_one(&self.db).await?;
        if let Some(id) = earlier {
            return Ok(Outcome::Ticket(id));
        }
        if seats == 0 {
            return Ok(Outcome::SoldOut);
        }

        // 3. Work. This stands for slow work between the read and the write, such as asking another service for a price.
        tokio::time::sleep(Duration::from_millis(5)).await;
        // This check only saves work. It protects nothing, because a pause can begin right after it.
        if grant.is_some_and(Grant::is_lost) {
            return Ok(Outcome::LockLost);
        }
        self.pause_if_asked(buyer, token.unwrap_or(0))?;

        // 4. Write, if the token is still ours. The ticket is in the same transaction, so the check covers it, too.
        let mut transaction = self.db.begin().await?;
        let write = sqlx::query("update stock set seats = $1 where id = 1 and (token = $2 or $2 is null)");
        if write.bind(seats - 1).bind(token).execute(&mut *transaction).await?.rows_affected() == 0 {
            transaction.rollback().await?;
            println!("refused the late write of {buyer:?} with token {}", token.unwrap_or(0));
            return Ok(Outcome::LockLost);
        }
        let insert = sqlx::query("insert into ticket (buyer, key) values ($1, $2)").bind(buyer).bind(key);
        let id = insert.execute(&mut *transaction).await?.last_insert_rowid();
        transaction.commit().await?;
        Ok(Outcome::Ticket(id))
    }

    /// Deletes all tickets. The higher token refuses the write of a holder that has read the old stock.
    pub async fn reset(&self, seats: u32) -> sqlx::Result<()> {
        let mut transaction = self.db.begin().await?;
        let update = sqlx::query("update stock set seats = $1, token = token + 1").bind(seats);
        update.execute(&mut *transaction).await?;
        sqlx::query("delete from ticket").execute(&mut *transaction).await?;
        transaction.commit().await
    }

    /// Returns the number of tickets, and of free seats.
    pub async fn count(&self) -> sqlx::Result<(i64, i64)> {
        sqlx::query_as("select (select count(*) from ticket), seats from stock").fetch_one(&self.db).await
    }

    /// Stops all threads, as a long garbage collection or a frozen machine does. Leave this out of your own service.
    fn pause_if_asked(&self, buyer: &str, token: i64) -> std::io::Result<()> {
        if self.pause.lock().is_ok_and(|mut pause| pause.take_if(|name| name == buyer).is_some()) {
            println!("paused before the write of {buyer:?} with token {token}");
            signal_hook::low_level::raise(signal_hook::consts::SIGSTOP)?;
        }
        Ok(())
    }
}
