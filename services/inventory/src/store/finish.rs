//! Ends holds: confirmed, released or expired, each exactly once.
//!
//! Each is a conditional update of the hold's row, in the transaction that also writes the tickets or returns the stock: see
//! [`end_holds!`]. The second of two transactions finds another status and changes nothing.
//!
//! Returning stock takes no lock: `available + quantity` is computed from the row itself, and changes the version, which a
//! section that has read the row before notices (decision 0005).

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use chrono::{DateTime, TimeDelta, Utc};
use service_db::{Db, Tx, with_reader, with_tx, with_writer};
use sqlx::types::Json;
use ticketing_types::inventory::Ticket;
use ticketing_types::{EventId, HoldId, Strategy, TicketId};
use uuid::Uuid;

use super::{PerEngine, Store, now};

/// By how much the clocks of two instances may differ.
const CLOCKS_DIFFER_MAX: TimeDelta = TimeDelta::seconds(5);

/// Returns `$2` seats to the event `$1`.
pub(super) const RETURN: &str =
    "update event set available = available + $2, version = version + 1 where event_id = $1";

/// Gives the holds in `$1` (a JSON object with their ids as keys) the status `$3` at the time `$2`, if they are placed, and runs
/// `$select` over their lines `i`. A hold can be confirmed until its time is over, can expire from then on, and can be released
/// at any time.
///
/// One statement for PostgreSQL. SQLite runs two: it has one writer, so both find the holds in the same status.
macro_rules! end_holds {
    ($select:literal, $join:literal, $returning:literal) => {
        PerEngine {
            sqlite: concat!(
                $select, " from json_each($1) as ended cross join hold h on h.hold_id = ended.key
                 join hold_item i on i.hold_id = h.hold_id ", $join, " where ", end_holds!(condition), $returning,
                "; update hold as h set status = $3, ended_at = $2
                 where h.hold_id in (select key from json_each($1)) and ", end_holds!(condition)
            ),
            postgres: concat!(
                "with ended as (update hold as h set status = $3, ended_at = $2 from jsonb_each_text($1) as sent
                                where h.hold_id = sent.key and ", end_holds!(condition), "returning sent.key, sent.value) ",
                $select, " from ended join hold_item i on i.hold_id = ended.key ", $join, " ", $returning
            ),
        }
    };
    (condition) => {
        "h.status = 'placed' and ($3 = 'released' or (h.expires_at > $2) = ($3 = 'confirmed')) "
    };
}

/// One ticket for each seat. A line has at most ten. The value of a hold in `$1` makes the ids of its tickets unique.
const CONFIRM: PerEngine = end_holds!(
    "insert into ticket (ticket_id, event_id, hold_id, created_at)
     select ended.value || '-' || i.line || '-' || seat.column1, i.event_id, i.hold_id, $2",
    "join (values (1), (2), (3), (4), (5), (6), (7), (8), (9), (10)) as seat on seat.column1 <= i.quantity",
    "returning hold_id, ticket_id, event_id"
);
const END: PerEngine = end_holds!("select i.hold_id, i.event_id, i.quantity", "", "");

/// Turns placed holds into tickets, unless their time is over. Returns the tickets of each; none if it is not placed.
pub(super) async fn confirm(db: &Db, ids: &[HoldId]) -> sqlx::Result<Vec<Vec<Ticket>>> {
    let confirmed: BTreeMap<_, _> = ids.iter().map(|id| (id, Uuid::now_v7())).collect();
    let (sql, confirmed) = (CONFIRM.of(db), &confirmed);
    let mut rows: Vec<(HoldId, TicketId, EventId)> = with_writer!(db, c => {
        sqlx::query_as(sql).bind(Json(confirmed)).bind(now()).bind("confirmed").fetch_all(c).await
    })?;
    // So that each answer is the same.
    rows.sort_unstable();
    let mut tickets: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (hold_id, id, event_id) in rows {
        tickets.entry(hold_id).or_default().push(Ticket { id, event_id, invalid: false });
    }
    Ok(ids.iter().map(|id| tickets.remove(id).unwrap_or_default()).collect())
}

impl Store {
    /// Returns the stock of a placed hold; an id that was never seen is closed. `false`: the hold ended before.
    pub(crate) async fn release(
        &self,
        id: &HoldId,
        strategy: Strategy,
        now: DateTime<Utc>,
    ) -> sqlx::Result<bool> {
        const CLOSE: &str = "insert into hold (hold_id, status, strategy, created_at, expires_at, ended_at)
             values ($1, 'closed', $2, $3, $3, $3)
             on conflict (hold_id) do nothing";
        let end_sql = END.of(&self.db);
        let released = self.db.write(|mut tx| async move {
            if end(&mut tx, end_sql, slice::from_ref(id), "released", now).await? == 1 {
                return Ok(tx.commit(true));
            }
            let closed = with_tx!(tx, c => {
                let closed = sqlx::query(CLOSE).bind(id).bind(strategy).bind(now).execute(c).await;
                closed.map(|done| done.rows_affected())
            })?;
            // If the id exists, its PUT may have committed while this waited for it: PostgreSQL shows each statement only
            // what was committed when the statement began.
            let released =
                closed == 1 || end(&mut tx, end_sql, slice::from_ref(id), "released", now).await? == 1;
            Ok(tx.commit(released))
        });
        released.await
    }

    /// Lets the time of holds begin again that were placed after `now`: the clock was set back since.
    pub(crate) async fn restart_holds_from_the_future(
        &self,
        now: DateTime<Utc>,
        limit: u32,
    ) -> sqlx::Result<()> {
        const FIND: &str = "select hold_id, created_at, expires_at from hold
            where status = 'placed' and expires_at > $1 and created_at > $1 limit $2";
        const RESTART: &str =
            "update hold set created_at = $2, expires_at = $3 where hold_id = $1 and status = 'placed'";
        let holds: Vec<(HoldId, DateTime<Utc>, DateTime<Utc>)> = with_reader!(self.db, c => {
            sqlx::query_as(FIND).bind(now + CLOCKS_DIFFER_MAX).bind(i64::from(limit)).fetch_all(c).await
        })?;
        for (id, created_at, expires_at) in &holds {
            let expires_at = now + (*expires_at - created_at);
            with_writer!(self.db, c => sqlx::query(RESTART).bind(id).bind(now).bind(expires_at).execute(c).await.map(drop))?;
        }
        Ok(())
    }

    /// Ends at most `limit` holds whose time is over, and returns their stock. Returns how many there were.
    pub(crate) async fn expire(&self, now: DateTime<Utc>, limit: u32) -> sqlx::Result<usize> {
        // In the order of the ids, so that two instances that end the same holds cannot block each other.
        const DUE: &str =
            "select hold_id from hold where status = 'placed' and expires_at <= $1 order by hold_id limit $2";
        let due: Vec<HoldId> = with_reader!(self.db, c => {
            sqlx::query_scalar(DUE).bind(now).bind(i64::from(limit)).fetch_all(c).await
        })?;
        if due.is_empty() {
            return Ok(0);
        }
        let (due, end_sql) = (&due, END.of(&self.db));
        let ended = self.db.write(|mut tx| async move {
            let ended = end(&mut tx, end_sql, due, "expired", now).await?;
            Ok(tx.commit(ended))
        });
        ended.await
    }
}

/// Ends those of the holds that are placed, and returns their stock. Returns how many there were.
async fn end(
    tx: &mut Tx,
    end_sql: &'static str,
    ids: &[HoldId],
    status: &str,
    now: DateTime<Utc>,
) -> sqlx::Result<usize> {
    let ending: BTreeMap<_, _> = ids.iter().map(|id| (id, "")).collect();
    let lines: Vec<(HoldId, EventId, i64)> = with_tx!(tx, c => {
        sqlx::query_as(end_sql).bind(Json(&ending)).bind(now).bind(status).fetch_all(c).await
    })?;
    // In the order of the event ids, as the section writes them, so that they cannot block each other.
    let mut returned = BTreeMap::new();
    for (_, event_id, quantity) in &lines {
        *returned.entry(event_id).or_insert(0) += quantity;
    }
    for (event_id, quantity) in returned {
        with_tx!(tx, c => sqlx::query(RETURN).bind(event_id).bind(quantity).execute(c).await.map(|_| ()))?;
    }
    let ended: BTreeSet<_> = lines.iter().map(|(id, ..)| id).collect();
    Ok(ended.len())
}
