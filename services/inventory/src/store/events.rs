//! The statements that create and read events. Only the free seats (`available`) are a stored counter. The
//! other seat counts are computed from holds and tickets.

use service_db::{with_reader, with_writer};
use ticketing_types::EventId;
use ticketing_types::inventory::{CreateEvent, EventView};
use ticketing_types::stepping::Row;
use timestamp::Timestamp;

use super::Store;

/// Selects events with their seat counts. One statement keeps the counts consistent with `available`.
///
/// `$filter` holds the clauses after `from event e`. `held` counts the seats of placed holds, and `returned`
/// the cancelled tickets whose seats went back on sale. It is a macro because `concat!` needs literals.
///
/// `held` starts from the event's cart lines or from the whole shop's placed holds, whichever are fewer.
/// Always starting from the holds would read all of them for each event of a list. Without `materialized`,
/// both databases would count the tickets again for each use of their number.
macro_rules! select_event {
    ($filter:literal) => {
        concat!(
            "with counted as materialized (
                select e.*,
                    cast(coalesce(case
                        when (select 1 from hold_item i where i.event_id = e.event_id
                              limit 1 offset (select count(*) from hold where status = 'placed')) is null
                        then (select sum(i.quantity) from hold_item i where i.event_id = e.event_id
                                 and (select h.status from hold h where h.hold_id = i.hold_id) = 'placed')
                        else (select sum(i.quantity) from hold h cross join hold_item i
                               where h.status = 'placed' and i.hold_id = h.hold_id and i.event_id = e.event_id)
                    end, 0) as bigint) as held,
                    (select count(*) from ticket t where t.event_id = e.event_id) as tickets,
                    case when e.resell_cancelled then (
                        select count(*) from ticket t cross join hold h
                         where t.event_id = e.event_id and h.hold_id = t.hold_id and h.cancelled_at is not null
                    ) else 0 end as returned
                from event e ",
            $filter,
            ")
            select *, tickets - returned as sold,
                case when tickets - returned > capacity then tickets - returned - capacity else 0 end as oversold,
                case when available > 0 then 'available' when held > 0 then 'reserved' else 'sold_out' end as availability
            from counted"
        )
    };
}

/// The event `$1`.
pub(super) const EVENT: &str = select_event!("where e.event_id = $1");
/// The events that have more tickets than seats. They are oversold, unless enough of the tickets were
/// returned.
pub(super) const EVENTS_OVER_CAPACITY: &str =
    select_event!("where e.capacity < (select count(*) from ticket t where t.event_id = e.event_id)");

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

impl Store {
    /// Inserts an event. Returns `false` if its id is taken.
    pub(crate) async fn insert_event(&self, event: &CreateEvent, now: Timestamp) -> sqlx::Result<bool> {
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
        let limit = i64::from(limit);
        with_reader!(self.db, c => match after {
            None => sqlx::query_as(FIRST_PAGE).bind(prefix).bind(limit).fetch_all(c).await,
            Some(id) => sqlx::query_as(NEXT_PAGE).bind(prefix).bind(limit).bind(id).fetch_all(c).await,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    use sqlx::{AssertSqlSafe, Connection as _};
    use sqlx_sqlite::SqliteConnection;
    use testkit::TestDb;

    use super::*;

    /// Creates the events `e-1` and so on. Each has `holds` holds of one seat, and some are still placed.
    async fn fill(db: &TestDb, events: u32, holds: u32, placed: u32) -> Store {
        let store = Store::connect(db.url()).await.expect("a store");
        for number in 1..=events {
            let event = serde_json::json!({
                "id": format!("e-{number}"), "name": "e", "capacity": 10_000,
                "price": { "amount_minor": 1, "currency": "EUR" },
            });
            let event = serde_json::from_value(event).expect("an event");
            store.insert_event(&event, Timestamp::now()).await.expect("a write");
        }

        let numbers = format!(
            "with recursive numbers (n) as (select 1 union all select n + 1 from numbers where n < {holds})"
        );
        let statements = [
            format!(
                "insert into hold (hold_id, status, buyer, amount_minor, currency, strategy, created_at, expires_at)
                 {numbers} select event_id || '-' || n, case when n <= {placed} then 'placed' else 'confirmed' end,
                    'ann', 1, 'EUR', 'atomic', created_at, created_at from event, numbers"
            ),
            format!("insert into hold_item {numbers}
                 select event_id || '-' || n, 1, event_id, 1 from event, numbers"),
            format!(
                "insert into ticket {numbers}
                 select 't-' || n, event_id, event_id || '-' || n, created_at from event, numbers where n > {placed}"
            ),
        ];
        for sql in &statements {
            with_writer!(store.db, c => sqlx::query(AssertSqlSafe(sql.as_str())).execute(c).await.map(drop))
                .expect("a write");
        }
        store
    }

    /// Returns how many instructions SQLite executes for a query.
    async fn steps(sql: &'static str, events: u32, holds: u32, placed: u32) -> u64 {
        let db = testkit::sqlite();
        let _store = fill(&db, events, holds, placed).await;
        let mut connection = SqliteConnection::connect(db.url()).await.expect("a connection");
        let steps = Arc::new(AtomicU64::new(0));
        let counter = steps.clone();
        connection.lock_handle().await.expect("a handle").set_progress_handler(1, move || {
            counter.fetch_add(1, Relaxed);
            true
        });
        // `$1` is an event's id, or a prefix. `$2` is a page size.
        let first = if sql == EVENT { "e-1" } else { "" };
        let rows = sqlx::query(sql).bind(first).bind(500).fetch_all(&mut connection).await.expect("a read");
        assert_eq!(rows.len(), events as usize);
        steps.load(Relaxed)
    }

    testkit::for_each_engine! {
        async fn held_seats_are_counted_from_the_event_or_from_the_placed_holds(db: TestDb) {
            // The shop has 6 placed holds. `e-1` gets fewer cart lines than that, and the others more.
            let store = fill(&db, 3, 10, 2).await;
            const TRIM: &str = "delete from hold_item where event_id = 'e-1' and hold_id > 'e-1-3'";
            with_writer!(store.db, c => sqlx::query(TRIM).execute(c).await.map(drop)).expect("a write");

            let events = store.events("", None, 10).await.expect("a list");
            assert_eq!(Vec::from_iter(events.iter().map(|event| (event.held, event.sold))), [(2, 8); 3]);
            store.db.close().await;
        }
    }

    #[tokio::test]
    async fn a_list_does_not_read_all_placed_holds_for_each_event() {
        let (few, many) = (steps(FIRST_PAGE, 10, 2, 2).await, steps(FIRST_PAGE, 100, 2, 2).await);
        assert!(many < 15 * few, "{few} steps for 10 events, and {many} for 100");
    }

    #[tokio::test]
    async fn an_events_tickets_are_counted_once_and_its_finished_holds_are_not_read() {
        let steps = steps(EVENT, 1, 2000, 1).await;
        assert!(steps < 5 * 2000, "{steps} steps, but counting a ticket takes 3");
    }
}
