//! Ends holds without a sale, and returns their seats: a hold is released by its client, or expires.
//!
//! Only a hold that is `placed` can end, and the same transaction returns its seats. So if two transactions
//! end the same hold, the second one finds another status, and the seats return exactly once.
//!
//! Returning seats does not take the strategy's lock. It increments the stock's version instead, so a
//! version-checked write that is based on an earlier read is rejected and retried (`docs/decisions`, 0005).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use service_db::{Tx, with_reader, with_tx, with_writer};
use sqlx::types::Json;
use ticketing_types::log_purchase;
use ticketing_types::{EventId, HoldId, Strategy};
use timestamp::Timestamp;

use super::{PerEngine, Store};

/// The tolerated clock skew between instances.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(5);

/// Releases hold `$1` at time `$2` if it is placed, even if it is past its expiry. Returns its lines.
const RELEASE: PerEngine = PerEngine {
    postgres: "
        with released as (
            update hold set status = 'released', ended_at = $2
            where hold_id = $1 and status = 'placed'
            returning hold_id, buyer
        )
        select i.hold_id, buyer, i.event_id, i.quantity
        from released join hold_item i on i.hold_id = released.hold_id",
    // SQLite has no `update` inside `with`. It has only one writer, so two statements with the same condition
    // find the same hold.
    sqlite: "
        select i.hold_id, buyer, i.event_id, i.quantity from hold h join hold_item i on i.hold_id = h.hold_id
        where h.hold_id = $1 and h.status = 'placed';

        update hold set status = 'released', ended_at = $2
        where hold_id = $1 and status = 'placed'",
};

/// Expires the holds in `$1` that are placed and due at time `$2`. Returns their lines.
///
/// `$1` is a JSON object whose keys are the ids, because SQLite has no arrays.
const EXPIRE: PerEngine = PerEngine {
    postgres: "
        with expired as (
            update hold h set status = 'expired', ended_at = $2
            from jsonb_each_text($1) as due
            where h.hold_id = due.key and h.status = 'placed' and h.expires_at <= $2
            returning h.hold_id, h.buyer
        )
        select i.hold_id, buyer, i.event_id, i.quantity
        from expired join hold_item i on i.hold_id = expired.hold_id",
    sqlite: "
        select i.hold_id, buyer, i.event_id, i.quantity from json_each($1) as due
        cross join hold h on h.hold_id = due.key
        join hold_item i on i.hold_id = h.hold_id
        where h.status = 'placed' and h.expires_at <= $2;

        update hold set status = 'expired', ended_at = $2
        where hold_id in (select key from json_each($1)) and status = 'placed' and expires_at <= $2",
};

/// Inserts a tombstone if the id `$1` is unused, so that a delayed request cannot place a hold after its
/// release.
const INSERT_TOMBSTONE: &str = "
    insert into hold (hold_id, status, strategy, created_at, expires_at, ended_at)
    values ($1, 'closed', $2, $3, $3, $3)
    on conflict (hold_id) do nothing";

/// Adds `$2` free seats to the event `$1`.
const RETURN_SEATS: &str =
    "update event set available = available + $2, version = version + 1 where event_id = $1";

/// A line of a hold whose seats go back on sale.
#[derive(sqlx::FromRow)]
pub(super) struct EndedLine {
    hold_id: HoldId,
    buyer: Option<String>,
    event_id: EventId,
    quantity: i64,
}

impl Store {
    /// Releases a placed hold, or inserts a tombstone for an unused id. Returns `false` if the hold had
    /// already ended.
    pub(crate) async fn release(
        &self,
        id: &HoldId,
        strategy: Strategy,
        now: Timestamp,
    ) -> sqlx::Result<bool> {
        // The transaction yields the released lines, or `None` if the hold had already ended.
        let release = self.db.write(|mut tx| async move {
            if let Some(lines) = self.release_if_placed(&mut tx, id, now).await? {
                return Ok(tx.commit(Some(lines)));
            }

            let tombstones_inserted = with_tx!(tx, c => {
                let insert = sqlx::query(INSERT_TOMBSTONE).bind(id).bind(strategy).bind(now);
                insert.execute(c).await.map(|result| result.rows_affected())
            })?;
            if tombstones_inserted == 1 {
                return Ok(tx.commit(Some(Vec::new())));
            }

            // The id is in use. The hold may have been placed since the first statement: PostgreSQL shows
            // each statement only what was committed when that statement began.
            let lines = self.release_if_placed(&mut tx, id, now).await?;
            Ok(tx.commit(lines))
        });
        let Some(lines) = release.await? else { return Ok(false) };
        log_released(&lines, "hold-released");
        Ok(true)
    }

    /// Releases the hold and frees its seats. Returns its lines, or `None` if there is no such placed hold.
    async fn release_if_placed(
        &self,
        tx: &mut Tx,
        id: &HoldId,
        now: Timestamp,
    ) -> sqlx::Result<Option<Vec<EndedLine>>> {
        let lines: Vec<EndedLine> = with_tx!(tx, c => {
            sqlx::query_as(RELEASE.sql_for(&self.db)).bind(id).bind(now).fetch_all(c).await
        })?;
        return_seats(tx, &lines).await?;
        Ok((!lines.is_empty()).then_some(lines))
    }

    /// Restarts the TTL of up to `limit` holds whose creation time is more than [`CLOCK_SKEW_MAX`] in the
    /// future. That happens if the clock was set back.
    pub(crate) async fn restart_holds_from_the_future(&self, now: Timestamp, limit: u32) -> sqlx::Result<()> {
        const FIND: &str = "select hold_id, created_at, expires_at from hold
            where status = 'placed' and expires_at > $1 and created_at > $1 limit $2";
        const RESTART: &str =
            "update hold set created_at = $2, expires_at = $3 where hold_id = $1 and status = 'placed'";

        let holds: Vec<(HoldId, Timestamp, Timestamp)> = with_reader!(self.db, c => {
            sqlx::query_as(FIND).bind(now + CLOCK_SKEW_MAX).bind(i64::from(limit)).fetch_all(c).await
        })?;

        for (id, created_at, expires_at) in &holds {
            let ttl = (*expires_at - *created_at).unsigned_abs();
            let expires_at = now + ttl;
            with_writer!(self.db, c => {
                sqlx::query(RESTART).bind(id).bind(now).bind(expires_at).execute(c).await.map(drop)
            })?;
        }
        Ok(())
    }

    /// Expires up to `limit` due holds, and frees their seats. Returns how many it expired.
    pub(crate) async fn expire(&self, now: Timestamp, limit: u32) -> sqlx::Result<usize> {
        let due = self.due_holds(now, limit).await?;
        if due.is_empty() { Ok(0) } else { self.expire_if_placed(&due, now).await }
    }

    /// Returns up to `limit` placed holds that are past their expiry.
    pub(super) async fn due_holds(&self, now: Timestamp, limit: u32) -> sqlx::Result<Vec<HoldId>> {
        // Sort by id, so that two instances that expire the same holds cannot deadlock.
        const DUE: &str =
            "select hold_id from hold where status = 'placed' and expires_at <= $1 order by hold_id limit $2";
        with_reader!(self.db, c => {
            sqlx::query_scalar(DUE).bind(now).bind(i64::from(limit)).fetch_all(c).await
        })
    }

    /// Expires the `due` holds that are still placed, and returns their number.
    pub(super) async fn expire_if_placed(&self, due: &[HoldId], now: Timestamp) -> sqlx::Result<usize> {
        // `EXPIRE` reads only the keys of this map.
        let due: &BTreeMap<_, _> = &due.iter().map(|id| (id, "")).collect();
        let expire = self.db.write(|mut tx| async move {
            let lines: Vec<EndedLine> = with_tx!(tx, c => {
                sqlx::query_as(EXPIRE.sql_for(&self.db)).bind(Json(due)).bind(now).fetch_all(c).await
            })?;
            return_seats(&mut tx, &lines).await?;
            Ok(tx.commit(lines))
        });
        let lines = expire.await?;
        log_released(&lines, "hold-expired");
        let expired: BTreeSet<_> = lines.iter().map(|line| &line.hold_id).collect();
        Ok(expired.len())
    }
}

/// Logs committed returns of seats. Without these lines, the next hold of such a seat would look like a race.
pub(super) fn log_released(lines: &[EndedLine], reason: &str) {
    for EndedLine { buyer, event_id, quantity, .. } in lines {
        log_purchase!(INFO; buyer, event = event_id.as_str(), seats = quantity, reason, "seats released");
    }
}

pub(super) async fn return_seats(tx: &mut Tx, lines: &[EndedLine]) -> sqlx::Result<()> {
    // Lock the events in id order, as the critical section does, to avoid deadlocks.
    let mut seats_by_event = BTreeMap::new();
    for line in lines {
        *seats_by_event.entry(&line.event_id).or_insert(0) += line.quantity;
    }
    for (event_id, quantity) in seats_by_event {
        with_tx!(tx, c => {
            sqlx::query(RETURN_SEATS).bind(event_id).bind(quantity).execute(c).await.map(drop)
        })?;
    }
    Ok(())
}
