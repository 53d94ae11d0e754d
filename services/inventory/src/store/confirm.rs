//! Confirms holds: gives each the status `confirmed`, and inserts one ticket for each of its seats.
//!
//! Only a hold that is `placed` can be confirmed, released or expire. So if two transactions end
//! the same hold, the second one finds another status and changes nothing. The stock does not
//! change here: the hold has already taken the seats.
//!
//! Holds that are confirmed at the same moment are written as one batch, with one round trip and one commit.

use std::collections::BTreeMap;

use service_db::{Db, with_writer};
use sqlx::types::Json;
use ticketing_types::inventory::Ticket;
use ticketing_types::{EventId, HoldId, TicketId};
use uuid::Uuid;

use super::{PerEngine, now};

/// Confirms the holds in `$1` that are placed and whose time is not over at `$2`. Returns their tickets.
///
/// `$1` is a JSON object: each `key` is the id of a hold, and its `value` is how the ids of its
/// tickets begin. A line of a cart has at most ten seats, so the join with the numbers 1 to 10
/// makes one row for each seat.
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
    // SQLite has no `update` inside `with`. It has only one writer, so two statements with the same
    // condition find the same holds. `cross join` makes it begin with the batch, and not with all
    // holds.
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

/// Confirms a batch of holds. Returns the tickets of each, in the order of `ids`. A hold that has
/// ended before, or whose time is over, gets no tickets.
pub(super) async fn confirm(db: &Db, ids: &[HoldId]) -> sqlx::Result<Vec<Vec<Ticket>>> {
    let ticket_prefixes: &BTreeMap<_, _> = &ids.iter().map(|id| (id, Uuid::now_v7())).collect();
    let mut rows: Vec<(HoldId, TicketId, EventId)> = with_writer!(db, c => {
        sqlx::query_as(CONFIRM.of(db)).bind(Json(ticket_prefixes)).bind(now()).fetch_all(c).await
    })?;
    // A retry reads the tickets in the order of their ids, and must get the same answer.
    rows.sort_unstable();
    let mut tickets: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (hold_id, id, event_id) in rows {
        tickets.entry(hold_id).or_default().push(Ticket { id, event_id, invalid: false });
    }
    Ok(ids.iter().map(|id| tickets.remove(id).unwrap_or_default()).collect())
}
