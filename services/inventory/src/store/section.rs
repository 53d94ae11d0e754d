//! The critical section's write: subtracts the seats from the stock, and inserts the hold.
//!
//! A single `update` decides whether a buyer gets the seats. Each [`WriteRule`] has its own statement. If the
//! statement changes the event's row, the hold is inserted in the same transaction. `stock.rs` has the
//! preceding read.
//!
//! Every write increments the row's `version`. So the correct strategies detect each other's writes, and can
//! sell the same event concurrently (`docs/decisions`, 0013).
//!
//! The rare writes that need several statements are in `section/transaction.rs`.

mod transaction;

use guard::WriteRule;
use service_db::{ConditionalWrite, NewRow, Tx, is_serialization_failure, with_reader, with_writer};
use ticketing_types::inventory::HoldView;
use ticketing_types::{EventId, HoldTtlMs};

use super::{Store, StoredRead, now};
use crate::domain::cart::CartEvent;
use crate::domain::request::HoldRequest;

/// An unchecked write, for `none` and the other strategies that trust their read. If another request has sold
/// a seat since, this overwrites that sale (a lost update), and the seat is sold again. `serializable` sends
/// the same statement, but at that isolation level PostgreSQL aborts it.
const PLAIN: &str = "
    update event set available = $available_read - $quantity, version = version + 1
    where event_id = $event_id";

/// A fenced write, for `raft`. The fencing token rejects a paused holder that writes *after* its successor.
/// The version check covers the other order: the paused holder writes *first*, while its token is still the
/// newest, and the successor must read again. The version also detects writes that take no lock, such as
/// releasing a hold.
///
/// If you delete these conditions as an experiment, a third check remains. Each fenced write also inserts its
/// new version into the audit's table `accepted_token`, whose primary key rejects a second write based on the
/// same read. That write fails with a database error. To see a lock without any check, use `raft-unfenced`.
const FENCED: &str = "
    update event set available = $available_read - $quantity, version = version + 1, fencing_token = $token
    where event_id = $event_id and fencing_token <= $token and version = $version_read";

/// A version check (optimistic locking), for `optimistic` and most strategies with a lock. It succeeds only
/// if no request has written since the read.
const COMPARE_VERSION: &str = "
    update event set available = $available_read - $quantity, version = version + 1
    where event_id = $event_id and version = $version_read";

/// A conditional update, for `atomic`. It ignores the read: the database compares and subtracts atomically.
const CONDITIONAL: &str = "
    update event set available = available - $quantity, version = version + 1
    where event_id = $event_id and available >= $quantity";

/// The audit's table of fenced writes.
const ACCEPTED_TOKEN: &str = "accepted_token";

/// The result of the section's write. Only `Written` has changed anything.
#[derive(Debug, PartialEq)]
pub(crate) enum HoldWrite {
    /// The seats are held.
    Written,
    /// The hold's id was taken since the read, usually by a duplicate of this request.
    IdInUse,
    /// A later lock holder has written this event, so its row has a newer fencing token.
    StaleToken(EventId),
    /// Another request has changed the stock since the read. With `serializable`, this can be a false
    /// positive.
    StockChanged,
}

/// A hold to insert, with its request and the check that its write must make.
#[derive(Clone, Copy)]
struct NewHold<'a> {
    rule: WriteRule,
    request: &'a HoldRequest,
    hold: &'a HoldView,
}

/// The result of a cart's `update` statements.
enum Seats<'a> {
    Taken,
    /// This event's `update` changed no row, or exceeded the buyer's limit. Nothing was written.
    Rejected(&'a EventId),
}

impl Store {
    /// Atomically takes the seats of every event in the cart, and inserts the hold.
    ///
    /// `read_tx` is the read's transaction, if the strategy uses one.
    pub(crate) async fn write_hold(
        &self,
        rule: WriteRule,
        request: &HoldRequest,
        hold: &HoldView,
        cart: &[CartEvent<'_>],
        read_tx: Option<Tx>,
    ) -> sqlx::Result<HoldWrite> {
        let new_hold = NewHold { rule, request, hold };
        let seats = match cart {
            // Fast path: one event needs only one statement, which saves the round trips of `begin` and
            // `commit`.
            [event] if read_tx.is_none() && limit_to_recheck(rule, event).is_none() => {
                self.write_in_one_statement(new_hold, event).await
            }
            _ => self.write_in_transaction(new_hold, cart, read_tx).await,
        };

        match seats {
            Ok(Seats::Taken) => Ok(HoldWrite::Written),
            Ok(Seats::Rejected(event_id)) => self.classify_rejection(rule, event_id).await,
            Err(error) if is_duplicate_hold(&error) => Ok(HoldWrite::IdInUse),
            Err(error) if is_serialization_failure(&error) => Ok(HoldWrite::StockChanged),
            Err(error) => Err(error),
        }
    }

    async fn write_in_one_statement<'a>(
        &self,
        new_hold: NewHold<'_>,
        event: &CartEvent<'a>,
    ) -> sqlx::Result<Seats<'a>> {
        let write = take_seats(new_hold.rule, event).then_insert(hold_rows(new_hold));
        let is_written = write.commit(&self.db).await?;
        Ok(if is_written { Seats::Taken } else { Seats::Rejected(event.id) })
    }

    /// Determines which condition rejected a write. The `update` reports only that it changed no row.
    async fn classify_rejection(&self, rule: WriteRule, event_id: &EventId) -> sqlx::Result<HoldWrite> {
        Ok(match self.newer_token(event_id, rule.fencing_token()).await? {
            Some(_) => HoldWrite::StaleToken(event_id.clone()),
            None => HoldWrite::StockChanged,
        })
    }

    /// Returns the event's stored fencing token, if it is higher than a write's own `token`.
    pub(crate) async fn newer_token(
        &self,
        event_id: &EventId,
        token: Option<i64>,
    ) -> sqlx::Result<Option<i64>> {
        const NEWEST_TOKEN: &str = "select fencing_token from event where event_id = $1";
        let Some(token) = token else { return Ok(None) };

        let newest_token: i64 =
            with_reader!(self.db, c => sqlx::query_scalar(NEWEST_TOKEN).bind(event_id).fetch_one(c).await)?;
        Ok((newest_token > token).then_some(newest_token))
    }

    /// Counts a write with a stale fencing token, after its transaction was rolled back.
    pub(crate) async fn count_stale_token(&self, event_id: &EventId) -> sqlx::Result<()> {
        const COUNT: &str = "insert into refused_token (event_id, refused) values ($1, 1)
            on conflict (event_id) do update set refused = refused_token.refused + 1";
        with_writer!(self.db, c => sqlx::query(COUNT).bind(event_id).execute(c).await.map(|_| ()))
    }
}

/// Returns the `update` statement for this rule.
pub(crate) fn statement(rule: WriteRule) -> &'static str {
    match rule {
        WriteRule::Plain => PLAIN,
        WriteRule::Fenced(_) => FENCED,
        WriteRule::CompareVersion => COMPARE_VERSION,
        WriteRule::Conditional => CONDITIONAL,
    }
}

/// Whether the hold's id is taken. A duplicate in [`ACCEPTED_TOKEN`] instead means that [`FENCED`] let a
/// stale write through, which must not look like a working check. SQLite names the table only in its message.
fn is_duplicate_hold(error: &sqlx::Error) -> bool {
    let Some(error) = error.as_database_error() else { return false };
    error.is_unique_violation() && !error.message().contains(ACCEPTED_TOKEN)
}

/// Returns the write that takes the seats of one event.
fn take_seats(rule: WriteRule, event: &CartEvent<'_>) -> ConditionalWrite {
    // Record the token of a fenced write, so that the audit can check that tokens never decrease.
    let accepted_token = rule.fencing_token().map(|token| {
        NewRow::of(ACCEPTED_TOKEN)
            .set("event_id", event.id.as_str())
            .set("version", event.stock.version + 1)
            .set("fencing_token", token)
    });
    ConditionalWrite::new(statement(rule))
        .bind("event_id", event.id.as_str())
        .bind("quantity", event.quantity)
        .bind("available_read", event.stock.available)
        .bind("version_read", event.stock.version)
        .bind("token", rule.fencing_token())
        .then_insert(accepted_token)
}

/// Returns the row of a hold, and one for each line of its cart.
fn hold_rows(new_hold: NewHold<'_>) -> Vec<NewRow> {
    let NewHold { rule, request, hold } = new_hold;
    let read = StoredRead::from(hold.timings);
    let row = NewRow::of("hold")
        .set("hold_id", hold.id.as_str())
        .set("status", "placed")
        .set("buyer", request.body.buyer.as_str())
        .set("ttl_ms", request.body.ttl_ms.map(HoldTtlMs::get))
        .set("amount_minor", hold.amount.amount_minor())
        .set("currency", hold.amount.currency().code())
        .set("strategy", request.strategy.name())
        .set("fencing_token", rule.fencing_token())
        .set("created_at", now())
        .set("expires_at", hold.expires_at)
        .set("available_read", read.available_read)
        .set("lock_wait_us", read.lock_wait_us)
        .set("read_at_us", read.read_at_us);
    let lines = hold.items.lines().iter().zip(1_u32..).map(|(line, number)| {
        NewRow::of("hold_item")
            .set("hold_id", hold.id.as_str())
            .set("line", number)
            .set("event_id", line.event_id.as_str())
            .set("quantity", line.quantity.get())
    });
    [row].into_iter().chain(lines).collect()
}

/// Returns the limit per buyer if it must be checked again after the write. [`CONDITIONAL`]
/// compares no version, so it does not notice that the same buyer got another hold since the read.
fn limit_to_recheck(rule: WriteRule, event: &CartEvent<'_>) -> Option<i64> {
    if rule == WriteRule::Conditional { event.stock.max_per_buyer } else { None }
}
