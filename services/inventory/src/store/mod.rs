//! Inventory's database. A write only reports its result, and the domain decides what that means.
//!
//! | file | statements |
//! |---|---|
//! | [`stock`] | the critical section's read |
//! | [`section`] | the critical section's write |
//! | [`confirm`] | turns holds into tickets |
//! | [`release`] | ends holds without a sale: release, expire |
//! | [`cancel`] | cancels tickets |
//! | [`events`] | events |
//! | [`audit`] | what the audit reads |
//! | [`counts`] | what the metrics read |

mod audit;
mod cancel;
mod confirm;
mod counts;
mod events;
mod release;
mod section;
mod stock;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use service_db::{Batch, Db, Engine, Migrations, with_reader};
use ticketing_types::inventory::{HoldStatus, Ticket};
use ticketing_types::{Buyer, EventId, HoldId, Money, SectionTimings};
use timestamp::Timestamp;

pub(crate) use section::{HoldWrite, statement};

/// The migrations of this service's database.
pub const MIGRATIONS: Migrations = migrations::INVENTORY;

/// A handle to the database. Clones share its connections.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    pub(crate) db: Db,
    /// Combines concurrent calls of [`Store::confirm`] into one write.
    confirms: Arc<Batch<HoldId, Vec<Ticket>>>,
}

/// A hold (a temporary reservation of seats), without the lines of its cart.
#[derive(Debug, Clone, PartialEq, sqlx::FromRow)]
pub(crate) struct Hold {
    pub(crate) status: HoldStatus,
    /// `None` for a tombstone: the id was released before any hold used it.
    pub(crate) buyer: Option<Buyer>,
    /// The requested TTL, or `None` for the service's default.
    pub(crate) ttl_ms: Option<i64>,
    #[sqlx(flatten)]
    pub(crate) amount: Money,
    pub(crate) expires_at: Timestamp,
    #[sqlx(flatten)]
    pub(crate) read: StoredRead,
}

/// What a hold's critical section read, and when. Empty for the holds of releases before 0.15.
#[derive(Debug, Clone, Copy, PartialEq, sqlx::FromRow)]
pub(crate) struct StoredRead {
    available_read: Option<i64>,
    lock_wait_us: Option<i64>,
    read_at_us: Option<i64>,
}

impl From<SectionTimings> for StoredRead {
    fn from(timings: SectionTimings) -> Self {
        Self {
            available_read: timings.available_read,
            lock_wait_us: Some((timings.lock_wait_ms * 1000.0).round() as i64),
            read_at_us: timings.read_at.map(|at| at.unix_micros()),
        }
    }
}

impl From<StoredRead> for SectionTimings {
    fn from(read: StoredRead) -> Self {
        Self {
            lock_wait_ms: read.lock_wait_us.unwrap_or(0) as f64 / 1000.0,
            read_at: read.read_at_us.and_then(Timestamp::from_unix_micros),
            available_read: read.available_read,
            // These are known only after the insert has committed.
            section_ms: 0.0,
            written_at: None,
        }
    }
}

impl Store {
    /// Opens and migrates the database.
    pub(crate) async fn connect(url: &str) -> anyhow::Result<Self> {
        let db = Db::connect(url, MIGRATIONS).await?;
        let confirms = Batch::start(db.clone(), |db, ids| Box::pin(confirm::confirm(db, ids)));
        Ok(Self { db, confirms })
    }

    /// Turns a placed hold into tickets. Returns no tickets if the hold is missing, ended or expired.
    pub(crate) async fn confirm(&self, id: &HoldId) -> sqlx::Result<Vec<Ticket>> {
        self.confirms.write(id.clone()).await
    }

    /// Returns the highest fencing token of any event, or 0. New locks must get a higher one.
    pub(crate) async fn highest_token(&self) -> sqlx::Result<u64> {
        const HIGHEST: &str = "select coalesce(max(fencing_token), 0) from event";
        let highest: i64 = with_reader!(self.db, c => sqlx::query_scalar(HIGHEST).fetch_one(c).await)?;
        Ok(highest.cast_unsigned())
    }

    /// Finds the hold with this id, if the id was ever used.
    pub(crate) async fn find_hold(&self, id: &HoldId) -> sqlx::Result<Option<Hold>> {
        // A tombstone has no price. `XXX` is the ISO 4217 code for "no currency".
        const FIND: &str =
            "select status, buyer, ttl_ms, expires_at, coalesce(amount_minor, 0) as amount_minor,
            coalesce(currency, 'XXX') as currency, available_read, lock_wait_us, read_at_us
            from hold where hold_id = $1";
        with_reader!(self.db, c => sqlx::query_as(FIND).bind(id).fetch_optional(c).await)
    }

    /// Returns the lines of a hold's cart as (event, quantity), in the order in which they were sent.
    pub(crate) async fn hold_lines(&self, id: &HoldId) -> sqlx::Result<Vec<(EventId, i64)>> {
        const LINES: &str = "select event_id, quantity from hold_item where hold_id = $1 order by line";
        with_reader!(self.db, c => sqlx::query_as(LINES).bind(id).fetch_all(c).await)
    }

    /// Returns a confirmed hold's tickets in id order, so that every retry gets the same response.
    pub(crate) async fn tickets(&self, id: &HoldId) -> sqlx::Result<Vec<Ticket>> {
        const TICKETS: &str = "select ticket_id, event_id from ticket where hold_id = $1 order by ticket_id";
        with_reader!(self.db, c => sqlx::query_as(TICKETS).bind(id).fetch_all(c).await)
    }
}

/// The same write in both SQL dialects. SQLite needs several statements, which are sent together.
#[derive(Clone, Copy)]
struct PerEngine {
    sqlite: &'static str,
    postgres: &'static str,
}

impl PerEngine {
    fn sql_for(self, db: &Db) -> &'static str {
        match db.engine() {
            Engine::Sqlite => self.sqlite,
            Engine::Postgres => self.postgres,
        }
    }
}

/// Returns the current time, truncated to milliseconds so that both databases store it exactly.
pub(crate) fn now() -> Timestamp {
    Timestamp::now().truncate_to_millisecond()
}
