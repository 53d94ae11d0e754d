//! Purchases and cancellations, by the recipes of docs/sql-shop.md, and a purchase with a race to compare.
//!
//! The database keeps the seats right. The lock is an addition: it makes purchases take turns for their slow
//! work, and its fencing token refuses a holder that was paused until it lost the lock.

use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use lock_client::{Grant, LockClient};
use sqlx::sqlite::{SqliteConnectOptions, SqliteExecutor, SqlitePool};

/// A real shop also needs the manual's constraints on `ticket`. Here they would hide the race.
const TABLES: &str = "
    create table if not exists stock (id integer primary key, seats integer not null check (seats >= 0), token integer not null);
    create table if not exists ticket (id integer primary key autoincrement, buyer text not null, key text not null);
    create table if not exists purchase (buyer text not null, key text not null, status text not null, primary key (buyer, key));
    insert or ignore into stock values (1, 0, 0);
    -- For a file that has tickets, but was made without the table `purchase`.
    insert or ignore into purchase select buyer, key, 'sold' from ticket;";

/// Longer than a session lives (5 s), so that a buyer can outwait a holder that has died.
const LOCK_WAIT: Duration = Duration::from_secs(30);
/// How long a statement waits for another connection's SQLite lock.
const BUSY_TIMEOUT: Duration = Duration::from_secs(30);
const ATTEMPTS_MAX: usize = 6;
/// Stands for slow work between the read and the write, such as asking another service for a price.
const WORK_DURATION: Duration = Duration::from_millis(5);

pub struct Shop {
    db: SqlitePool,
    protection: Protection,
    /// The buyer of `--pause`, until the process has paused once.
    pause_buyer: Mutex<Option<String>>,
}

/// What protects a purchase from the race.
pub enum Protection {
    None,
    Database,
    DatabaseAndLock(LockClient),
}

/// Identifies a purchase: the buyer, and the idempotency key that each retry repeats.
#[derive(Clone, Copy)]
pub struct Purchase<'a> {
    pub buyer: &'a str,
    pub key: &'a str,
}

/// How a purchase request ended.
pub enum Outcome {
    /// The buyer has the ticket with this id.
    Ticket(i64),
    SoldOut,
    Cancelled,
    /// The purchase is still open. Another attempt needs a new grant.
    LockLost,
}

/// The number of tickets sold, and of free seats.
pub struct Counts {
    pub sold: i64,
    pub free: i64,
}

/// The result of one attempt to decide a purchase, that is, to sell it a seat or mark it as sold out.
#[derive(PartialEq)]
enum Attempt {
    /// This request, or another copy of it, has decided the purchase.
    Decided,
    /// No seat is free, or the token is no longer ours.
    Refused,
}

impl Shop {
    pub async fn open(
        file: &Path,
        protection: Protection,
        pause_buyer: Option<String>,
    ) -> anyhow::Result<Self> {
        let options = SqliteConnectOptions::new().filename(file).create_if_missing(true);
        let db = SqlitePool::connect_with(options.busy_timeout(BUSY_TIMEOUT)).await?;
        // Makes commits faster, and is stored in the file. If two instances set it at once, one gets an
        // error.
        let _ = sqlx::raw_sql("pragma journal_mode = wal").execute(&db).await;
        sqlx::raw_sql(TABLES).execute(&db).await?;
        Ok(Self { db, protection, pause_buyer: Mutex::new(pause_buyer) })
    }

    /// Sells one seat. After an error the outcome is unknown: the buyer repeats the purchase with the same
    /// key.
    pub async fn buy(&self, purchase: Purchase<'_>) -> anyhow::Result<Outcome> {
        if let Protection::None = self.protection {
            return self.sell_with_race(purchase).await;
        }

        for _ in 0..ATTEMPTS_MAX {
            // The response always comes from the stored purchase, so each copy of a request gets the same
            // one.
            if let Some(outcome) = self.save(purchase).await? {
                return Ok(outcome);
            }

            let Protection::DatabaseAndLock(locks) = &self.protection else {
                if self.take_seat(purchase, None).await? == Attempt::Refused {
                    self.mark_sold_out(purchase).await?;
                }
                continue;
            };

            // Dropping the grant releases the lock: at the end of this block, after an error, or if the buyer
            // disconnects.
            let grant = locks.acquire(&["stock".to_owned()], LOCK_WAIT).await?;
            if self.sell(purchase, &grant).await? == Attempt::Refused {
                // A cluster that has lost its data counts from 1 again. This makes it continue above the
                // stored token.
                let stored_token = sqlx::query_scalar("select token from stock").fetch_one(&self.db).await?;
                locks.raise_token_floor(stored_token);
            }
        }
        Ok(Outcome::LockLost)
    }

    /// Saves the purchase unless it exists. Returns `None` if it is still open.
    async fn save(&self, Purchase { buyer, key }: Purchase<'_>) -> sqlx::Result<Option<Outcome>> {
        let insert = sqlx::query("insert into purchase values ($1, $2, 'new') on conflict do nothing");
        insert.bind(buyer).bind(key).execute(&self.db).await?;

        let read = sqlx::query_as(
            "select status, id from purchase left join ticket using (buyer, key) where buyer = $1 \
             and key = $2",
        );
        let (status, ticket): (String, Option<i64>) = read.bind(buyer).bind(key).fetch_one(&self.db).await?;
        Ok(match status.as_str() {
            "refused" => Some(Outcome::SoldOut),
            "cancelled" => Some(Outcome::Cancelled),
            _ => ticket.map(Outcome::Ticket),
        })
    }

    /// Takes a seat and issues the ticket in one transaction. A fencing `token` must match the stored one.
    async fn take_seat(&self, purchase: Purchase<'_>, token: Option<i64>) -> anyhow::Result<Attempt> {
        self.pause_if_asked(purchase.buyer, token.unwrap_or(0))?;
        let mut transaction = self.db.begin().await?;
        if change_status(&mut *transaction, purchase, "new", "sold").await? {
            // The update subtracts from the stored value and checks the same row, so it is safe with any
            // concurrent writer.
            let take = "update stock set seats = seats - 1 where id = 1 and seats >= 1 \
                and (token = $1 or $1 is null)";
            if sqlx::query(take).bind(token).execute(&mut *transaction).await?.rows_affected() == 0 {
                transaction.rollback().await?;
                return Ok(Attempt::Refused);
            }
            let insert = sqlx::query("insert into ticket (buyer, key) values ($1, $2)");
            insert.bind(purchase.buyer).bind(purchase.key).execute(&mut *transaction).await?;
        }
        transaction.commit().await?;
        Ok(Attempt::Decided)
    }

    /// Stores the refusal, so that a late copy of the request cannot buy a seat that comes back.
    async fn mark_sold_out(&self, purchase: Purchase<'_>) -> sqlx::Result<()> {
        change_status(&self.db, purchase, "new", "refused").await.map(drop)
    }

    /// The critical section.
    async fn sell(&self, purchase: Purchase<'_>, grant: &Grant) -> anyhow::Result<Attempt> {
        let token = i64::try_from(grant.fencing_token())?;

        // 1. Store the token BEFORE the read. From now on, step 4 of each earlier holder fails. If only step
        //    4 stored it, an earlier holder could still write between our read and our write.
        let claim = sqlx::query("update stock set token = $1 where id = 1 and token < $1").bind(token);
        if claim.execute(&self.db).await?.rows_affected() == 0 {
            return Ok(Attempt::Refused);
        }

        // 2. Read. Another copy of the request may have decided while this one waited.
        let read =
            "select seats from stock, purchase where id = 1 and buyer = $1 and key = $2 and status = 'new'";
        let read = sqlx::query_scalar::<_, i64>(read).bind(purchase.buyer).bind(purchase.key);
        let free_seats = read.fetch_optional(&self.db).await?;
        if matches!(free_seats, None | Some(0)) {
            self.mark_sold_out(purchase).await?;
            return Ok(Attempt::Decided);
        }

        // 3. Work. The check after it only saves a write. It protects nothing, because a pause can begin
        //    right after it.
        tokio::time::sleep(WORK_DURATION).await;
        if grant.is_lost() {
            return Ok(Attempt::Refused);
        }

        // 4. Write, if the token is still ours. The ticket is in the same transaction, so the check covers
        //    it, too.
        let attempt = self.take_seat(purchase, Some(token)).await?;
        if attempt == Attempt::Refused {
            println!("refused the late write of {:?} with token {token}", purchase.buyer);
        }
        Ok(attempt)
    }

    /// Returns whether the purchase is cancelled now. Only the request that changes the status returns the
    /// seat.
    pub async fn cancel(&self, purchase: Purchase<'_>) -> sqlx::Result<bool> {
        let Purchase { buyer, key } = purchase;
        let mut transaction = self.db.begin().await?;
        if change_status(&mut *transaction, purchase, "sold", "cancelled").await? {
            sqlx::query("update stock set seats = seats + 1 where id = 1").execute(&mut *transaction).await?;
            let delete = sqlx::query("delete from ticket where buyer = $1 and key = $2");
            delete.bind(buyer).bind(key).execute(&mut *transaction).await?;
        }
        transaction.commit().await?;
        let read =
            sqlx::query("select 1 from purchase where buyer = $1 and key = $2 and status = 'cancelled'");
        Ok(read.bind(buyer).bind(key).fetch_optional(&self.db).await?.is_some())
    }

    /// WRONG, on purpose: it trusts its read, both of the seats and of the earlier ticket.
    async fn sell_with_race(&self, Purchase { buyer, key }: Purchase<'_>) -> anyhow::Result<Outcome> {
        let read = sqlx::query_as(
            "select (select id from ticket where buyer = $1 and key = $2), seats from stock where id = 1",
        );
        let (existing_ticket, seats): (Option<i64>, i64) =
            read.bind(buyer).bind(key).fetch_one(&self.db).await?;
        if let Some(id) = existing_ticket {
            return Ok(Outcome::Ticket(id));
        }
        if seats == 0 {
            return Ok(Outcome::SoldOut);
        }

        tokio::time::sleep(WORK_DURATION).await;
        self.pause_if_asked(buyer, 0)?;

        let mut transaction = self.db.begin().await?;
        sqlx::query("update stock set seats = $1 where id = 1")
            .bind(seats - 1)
            .execute(&mut *transaction)
            .await?;
        let save = sqlx::query("replace into purchase values ($1, $2, 'sold')");
        save.bind(buyer).bind(key).execute(&mut *transaction).await?;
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
        sqlx::query("delete from purchase where status <> 'new'").execute(&mut *transaction).await?;
        transaction.commit().await
    }

    /// Returns the number of tickets, and of free seats.
    pub async fn count(&self) -> sqlx::Result<Counts> {
        let read = sqlx::query_as("select (select count(*) from ticket), seats from stock");
        let (sold, free): (i64, i64) = read.fetch_one(&self.db).await?;
        Ok(Counts { sold, free })
    }

    /// Stops all threads, as a long garbage collection or a frozen machine does. Leave this out of your own
    /// service.
    fn pause_if_asked(&self, buyer: &str, token: i64) -> std::io::Result<()> {
        let should_pause =
            self.pause_buyer.lock().is_ok_and(|mut pending| pending.take_if(|name| name == buyer).is_some());
        if should_pause {
            println!("paused before the write of {buyer:?} with token {token}");
            signal_hook::low_level::raise(signal_hook::consts::SIGSTOP)?;
        }
        Ok(())
    }
}

/// Changes a purchase's status from `old` to `new`. Returns `false` if its status was not `old`.
async fn change_status(
    db: impl SqliteExecutor<'_>,
    purchase: Purchase<'_>,
    old: &str,
    new: &str,
) -> sqlx::Result<bool> {
    let change = sqlx::query("update purchase set status = $1 where buyer = $2 and key = $3 and status = $4");
    let result = change.bind(new).bind(purchase.buyer).bind(purchase.key).bind(old).execute(db).await?;
    Ok(result.rows_affected() == 1)
}
