//! The read and the write of the critical section.
//!
//! One `update` decides whether a buyer gets the seats. There are four of them, one for each [`WriteRule`]. If it changes the
//! event's row, the hold is inserted in the same transaction.
//!
//! Every write adds one to the row's `version`. So the strategies that promise to be right are right together, on one event
//! (decision 0013).

use futures::TryFutureExt as _;
use guard::WriteRule;
use service_db::{ConditionalWrite, Ended, NewRow, Tx, in_time, with_reader, with_tx, with_writer};
use ticketing_types::inventory::HoldView;
use ticketing_types::stepping::Step;
use ticketing_types::{Buyer, EventId, HoldId, HoldTtlMs};

use super::{Store, now};
use crate::domain::cart::{CartEvent, Stock};
use crate::domain::request::HoldRequest;

/// `none`, `process`, `raft-unfenced`, `raft-early`, `redis`: trusts the read. If another request has sold a seat since, this
/// overwrites that sale, and the seat is sold again.
const PLAIN: &str = "
    update event set available = $available_read - $quantity, version = version + 1
    where event_id = $event_id";

/// `raft`. The token refuses a paused holder that writes *after* its successor. The version covers the other
/// order: the paused holder writes *first*, while its token is still the newest, and the successor must read again. It also
/// notices the writes that take no lock, such as a released hold.
const FENCED: &str = "
    update event set available = $available_read - $quantity, version = version + 1, fencing_token = $token
    where event_id = $event_id and fencing_token <= $token and version = $version_read";

/// `optimistic`, `row`, `advisory`, `etcd`, `consul`, `raft-global`: the read is still true if no request has written since.
const COMPARE_VERSION: &str = "
    update event set available = $available_read - $quantity, version = version + 1
    where event_id = $event_id and version = $version_read";

/// `atomic`: does not use the read. The database compares and subtracts in one step.
const CONDITIONAL: &str = "
    update event set available = available - $quantity, version = version + 1
    where event_id = $event_id and available >= $quantity";

/// Reads the event `$1` for the buyer `$2`, whose hold `$3` wants `$4` seats. One statement, so that all of it is of the same
/// moment. `cross join` lets SQLite begin with the few holds that matter, and not with all that was ever sold.
pub(super) const READ: &str = "
    select e.amount_minor, e.currency, e.max_per_buyer, e.available, e.version, e.fencing_token,
        case when e.max_per_buyer is null then 0 else (
            select cast(coalesce(sum(i.quantity), 0) as bigint) from hold h cross join hold_item i
            where h.buyer = $2 and h.status in ('placed', 'confirmed') and h.cancelled_at is null
              and i.hold_id = h.hold_id and i.event_id = e.event_id
        ) end as held_or_owned,
        e.available < $4 and (e.resell_cancelled or exists (
            select 1 from hold h cross join hold_item i
            where h.status = 'placed' and i.hold_id = h.hold_id and i.event_id = e.event_id
        )) as may_return,
        exists (select 1 from hold h where h.hold_id = $3) as hold_exists
    from event e where e.event_id = $1";

/// The result of the section's write. Everything but `Written` was rolled back.
#[derive(Debug, PartialEq)]
pub(crate) enum HoldWrite {
    /// The seats are held.
    Written,
    /// The id is in use: the same request was sent twice at the same time.
    HoldExists,
    /// The row of this event has seen a newer fencing token.
    Stale(EventId),
    /// Another request has changed the event since the read. Read again.
    Lost,
}

impl HoldWrite {
    /// Describes this write for a breakpoint.
    pub(crate) fn step(&self) -> Step {
        match self {
            Self::Written => Step::Written,
            Self::Stale(_) => Step::RefusedToken,
            Self::HoldExists | Self::Lost => Step::RefusedChange,
        }
    }
}

impl Store {
    /// The section's read of an event. In a transaction that has locked the event, the read comes after the lock.
    pub(crate) async fn read_stock(
        &self,
        event_id: &EventId,
        quantity: u32,
        buyer: &Buyer,
        hold_id: &HoldId,
        tx: Option<&mut Tx>,
    ) -> sqlx::Result<Option<Stock>> {
        let quantity = i64::from(quantity);
        match tx {
            Some(tx) => with_tx!(tx, c => {
                let read = sqlx::query_as(READ).bind(event_id).bind(buyer).bind(hold_id).bind(quantity);
                in_time(read.fetch_optional(c)).await
            }),
            None => with_reader!(self.db, c => {
                sqlx::query_as(READ).bind(event_id).bind(buyer).bind(hold_id).bind(quantity).fetch_optional(c).await
            }),
        }
    }

    /// The section's write: the stock of every event, and the hold, in one transaction.
    ///
    /// `locked` is the transaction of a strategy that locks in the database.
    ///
    /// `cart` is in the order of the event ids, for all carts alike, so that the row locks cannot form a circle.
    pub(crate) async fn write_hold(
        &self,
        rule: WriteRule,
        request: &HoldRequest,
        hold: &HoldView,
        cart: &[CartEvent<'_>],
        locked: Option<Tx>,
    ) -> sqlx::Result<HoldWrite> {
        // Returns the event whose write was refused, if there is one.
        let write = |mut tx: Tx| async move {
            // The hold is inserted together with the first event.
            let mut rows = rows_of_hold(rule, request, hold);
            for event in cart {
                let write = take_seats(rule, event).then_insert(rows.drain(..));
                if !write.run(&mut tx).await? || self.exceeds_limit(rule, request, event, &mut tx).await? {
                    return Ok(tx.rollback(Some(event.id)));
                }
            }
            Ok(tx.commit(None))
        };
        let refused = match (locked, cart) {
            (Some(tx), _) => in_time(write(tx)).and_then(Ended::finish).await,
            // One statement, and nothing after it that could need a rollback.
            (None, [event]) if limit_to_check(rule, event).is_none() => {
                let write = take_seats(rule, event).then_insert(rows_of_hold(rule, request, hold));
                write.commit(&self.db).await.map(|is_written| (!is_written).then_some(event.id))
            }
            _ => self.db.write(write).await,
        };
        match refused {
            Ok(None) => Ok(HoldWrite::Written),
            Ok(Some(event_id)) => self.why_refused(rule, event_id).await,
            // Two requests used one id at the same moment.
            Err(sqlx::Error::Database(error)) if error.is_unique_violation() => Ok(HoldWrite::HoldExists),
            Err(error) => Err(error),
        }
    }

    /// Finds out whether the token has refused a write, or the version.
    async fn why_refused(&self, rule: WriteRule, event_id: &EventId) -> sqlx::Result<HoldWrite> {
        const NEWEST_TOKEN: &str = "select fencing_token from event where event_id = $1";
        let Some(token) = rule.fencing_token() else { return Ok(HoldWrite::Lost) };
        let newest: i64 =
            with_reader!(self.db, c => sqlx::query_scalar(NEWEST_TOKEN).bind(event_id).fetch_one(c).await)?;
        Ok(if newest > token { HoldWrite::Stale(event_id.clone()) } else { HoldWrite::Lost })
    }

    /// Counts the buyer's seats again after the write. The event's row is locked now, so no further hold can come.
    async fn exceeds_limit(
        &self,
        rule: WriteRule,
        request: &HoldRequest,
        event: &CartEvent<'_>,
        tx: &mut Tx,
    ) -> sqlx::Result<bool> {
        let Some(limit) = limit_to_check(rule, event) else { return Ok(false) };
        let stock = self.read_stock(event.id, 0, &request.body.buyer, &request.id, Some(tx)).await?;
        Ok(stock.is_some_and(|stock| stock.held_or_owned > limit))
    }

    /// Counts a write that came too late, after its transaction was rolled back.
    pub(crate) async fn count_refused_token(&self, event_id: &EventId) -> sqlx::Result<()> {
        const COUNT: &str = "insert into refused_token (event_id, refused) values ($1, 1)
            on conflict (event_id) do update set refused = refused_token.refused + 1";
        with_writer!(self.db, c => sqlx::query(COUNT).bind(event_id).execute(c).await.map(|_| ()))
    }
}

/// Returns the `update` that decides under this rule.
pub(crate) fn statement(rule: WriteRule) -> &'static str {
    match rule {
        WriteRule::Plain => PLAIN,
        WriteRule::Fenced(_) => FENCED,
        WriteRule::CompareVersion => COMPARE_VERSION,
        WriteRule::Conditional => CONDITIONAL,
    }
}

/// Returns the write that takes the seats of one event.
fn take_seats(rule: WriteRule, event: &CartEvent<'_>) -> ConditionalWrite {
    // The audit checks that the accepted tokens never fall.
    let accepted_token = rule.fencing_token().map(|token| {
        NewRow::of("accepted_token")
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
fn rows_of_hold(rule: WriteRule, request: &HoldRequest, hold: &HoldView) -> Vec<NewRow> {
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
        .set("expires_at", hold.expires_at);
    let lines = hold.items.lines().iter().zip(1_u32..).map(|(line, number)| {
        NewRow::of("hold_item")
            .set("hold_id", hold.id.as_str())
            .set("line", number)
            .set("event_id", line.event_id.as_str())
            .set("quantity", line.quantity.get())
    });
    [row].into_iter().chain(lines).collect()
}

/// Returns the limit per buyer if the write does not keep it: [`CONDITIONAL`] does not notice a hold that the buyer got since
/// the read.
fn limit_to_check(rule: WriteRule, event: &CartEvent<'_>) -> Option<i64> {
    event.stock.max_per_buyer.filter(|_| rule == WriteRule::Conditional)
}
