//! The statements that create and read events. Only the free seats (`available`) are a stored counter. The
//! other seat counts are computed from holds and tickets.

use chrono::{DateTime, Utc};
use service_db::{with_reader, with_writer};
use ticketing_types::EventId;
use ticketing_types::inventory::{CreateEvent, EventView};
use ticketing_types::stepping::Row;

use super::Store;

/// Selects events with their seat counts. One statement keeps the counts consistent with `available`.
///
/// `$filter` holds the clauses after `from event e`. `held` counts the seats of placed holds, and `returned`
/// the cancelled tickets whose seats went back on sale. It is a macro because `concat!` needs literals.
macro_rules! select_event {
    ($filter:literal) => {
        concat!(
            "select *, tickets - returned as sold,
                case when tickets - returned > capacity then tickets - returned - capacity else 0 end as oversold,
                case when available > 0 then 'available' when held > 0 then 'reserved' else 'sold_out' end as availability
           from (select e.*,
                    (select cast(coalesce(sum(i.quantity), 0) as bigint)
                       from hold h cross join hold_item i
                      where h.status = 'placed' and i.hold_id = h.hold_id and i.event_id = e.event_id) as held,
                    (select count(*) from ticket t where t.event_id = e.event_id) as tickets,
                    case when e.resell_cancelled then (
                        select count(*) from ticket t cross join hold h
                         where t.event_id = e.event_id and h.hold_id = t.hold_id and h.cancelled_at is not null
                    ) else 0 end as returned
                   from event e ",
            $filter,
            ") as counted"
        )
    };
}

/// The event `$1`.
pub(super) const EVENT: &str = select_event!("where e.event_id = $1");
/// The events that have more tickets than seats. They are oversold, unless enough of the tickets were
/// returned.
pub(super) const EVENTS_OVER_CAPACITY: &str =
    select_event!("where e.capacity < (select count(*) from ticket t where t.event_id = e.event_id)");

impl Store {
    /// Inserts an event. Returns `false` if its id is taken.
    pub(crate) async fn insert_event(&self, event: &CreateEvent, now: DateTime<Utc>) -> sqlx::Result<bool> {
        const INSERT: &str = "insert into event
                (event_id, name, capacity, available, amount_minor, currency, max_per_buyer, resell_cancelled, created_at)
             values ($1, $2, $3, $3, $4, $5, $6, $7, $8) on conflict (event_id) do nothing";

        let rows_inserted = with_writer!(self.db, c => sqlx::query(INSERT)
            .bind(&event.id)
            .bind(&event.name)
            .bind(i64::from(event.capacity.get()))
            .bind(event.price.amount_minor())
            .bind(event.price.currency().code())
            .bind(event.max_per_buyer.map(|limit| i64::from(limit.get())))
            .bind(event.resell_cancelled)
            .bind(now)
            .execute(c)
            .await
            .map(|result| result.rows_affected())
        )?;
        Ok(rows_inserted == 1)
    }

    /// Returns the columns that the critical section writes.
    pub(crate) async fn stock_row(&self, id: &EventId) -> sqlx::Result<Option<Row>> {
        const SQL: &str = "select available, version, fencing_token from event where event_id = $1";
        let row: Option<(i64, i64, i64)> =
            with_reader!(self.db, c => sqlx::query_as(SQL).bind(id).fetch_optional(c).await)?;
        Ok(row.map(|(available, version, token)| Row::Event { available, version, token }))
    }

    /// Returns an event with its seat counts.
    pub(crate) async fn event(&self, id: &EventId) -> sqlx::Result<Option<EventView>> {
        with_reader!(self.db, c => sqlx::query_as(EVENT).bind(id).fetch_optional(c).await)
    }

    /// Returns a page of events whose ids start with `prefix`, newest first, following the cursor `after`.
    /// Events are never deleted or reordered, so concurrent inserts cannot make pages skip or repeat one.
    pub(crate) async fn events(
        &self,
        prefix: &str,
        after: Option<&EventId>,
        limit: u32,
    ) -> sqlx::Result<Vec<EventView>> {
        // The inner `order by` selects the page. SQL does not preserve a subquery's order, so it is repeated.
        const FIRST_PAGE: &str = concat!(
            select_event!(
                "where substr(e.event_id, 1, length($1)) = $1
                 order by e.created_at desc, e.event_id desc limit $2"
            ),
            " order by created_at desc, event_id desc"
        );
        const NEXT_PAGE: &str = concat!(
            select_event!(
                "where substr(e.event_id, 1, length($1)) = $1
                   and (e.created_at, e.event_id) < (select created_at, event_id from event where event_id = $3)
                 order by e.created_at desc, e.event_id desc limit $2"
            ),
            " order by created_at desc, event_id desc"
        );

        let limit = i64::from(limit);
        with_reader!(self.db, c => match after {
            None => sqlx::query_as(FIRST_PAGE).bind(prefix).bind(limit).fetch_all(c).await,
            Some(id) => sqlx::query_as(NEXT_PAGE).bind(prefix).bind(limit).bind(id).fetch_all(c).await,
        })
    }
}
