//! Confirms holds (reservations of seats): sets each hold's status to `confirmed`, and inserts one ticket per
//! seat. This step decides the sale.
//!
//! A conditional update lets a hold leave the status `placed` only once. So if a confirmation races with a
//! release or an expiry, the second transaction changes nothing. The stock does not change here, because the
//! hold has already taken the seats.
//!
//! Concurrent confirmations are batched, so they share one round trip and one commit.

use std::collections::BTreeMap;

use service_db::{Db, with_writer};
use sqlx::types::Json;
use ticketing_types::inventory::Ticket;
use ticketing_types::{EventId, HoldId, TicketId};
use uuid::Uuid;

use super::{PerEngine, now};

/// Confirms the holds in `$1` that are placed and not expired at time `$2`. Returns their tickets.
///
/// `$1` is a JSON object that maps each hold's id to the prefix of its ticket ids. A cart line has at most
/// ten seats, so joining the numbers 1 to 10 produces one row per seat.
const CONFIRM: PerEngine = PerEngine {
    // The insert sees only the holds that the update has changed.
    postgres: "
        with confirmed as (
            update hold h set status = 'confirmed', ended_at = $2
            from jsonb_each_text($1) as batch
            where h.hold_id = batch.key and h.status = 'placed' and h.expires_at > $2
            returning h.hold_id, batch.value as prefix
        )
        insert into ticket (ticket_id, event_id, hold_id, created_at)
        select confirmed.prefix || '-' || i.line || '-' || seat.column1, i.event_id, i.hold_id, $2
        from confirmed
        join hold_item i on i.hold_id = confirmed.hold_id
        join (values (1), (2), (3), (4), (5), (6), (7), (8), (9), (10)) as seat on seat.column1 <= i.quantity
        returning hold_id, ticket_id, event_id",
    // SQLite does not allow `update` inside `with`. But it has only one writer, so two statements with the
    // same condition match the same holds. `cross join` makes the query planner start from the batch instead
    // of scanning all holds.
    sqlite: "
        insert into ticket (ticket_id, event_id, hold_id, created_at)
        select batch.value || '-' || i.line || '-' || seat.column1, i.event_id, i.hold_id, $2
        from json_each($1) as batch
        cross join hold h on h.hold_id = batch.key
        join hold_item i on i.hold_id = h.hold_id
        join (values (1), (2), (3), (4), (5), (6), (7), (8), (9), (10)) as seat on seat.column1 <= i.quantity
        where h.status = 'placed' and h.expires_at > $2
        returning hold_id, ticket_id, event_id;

        update hold set status = 'confirmed', ended_at = $2
        where hold_id in (select key from json_each($1)) and status = 'placed' and expires_at > $2",
};

/// Confirms a batch of holds, and returns each one's tickets in the order of `ids`. A hold that has already
/// ended or expired gets none, and neither does the second occurrence of an id.
pub(super) async fn confirm(db: &Db, ids: &[HoldId]) -> sqlx::Result<Vec<Vec<Ticket>>> {
    let ticket_prefixes: &BTreeMap<_, _> = &ids.iter().map(|id| (id, Uuid::now_v7())).collect();
    let mut rows: Vec<(HoldId, TicketId, EventId)> = with_writer!(db, c => {
        sqlx::query_as(CONFIRM.sql_for(db)).bind(Json(ticket_prefixes)).bind(now()).fetch_all(c).await
    })?;

    // Sort, because a retry reads the tickets in id order and must get the same response.
    rows.sort_unstable();
    let mut tickets_by_hold: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (hold_id, id, event_id) in rows {
        tickets_by_hold.entry(hold_id).or_default().push(Ticket { id, event_id, invalid: false });
    }
    Ok(ids.iter().map(|id| tickets_by_hold.remove(id).unwrap_or_default()).collect())
}
