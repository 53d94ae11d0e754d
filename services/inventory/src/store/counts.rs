//! Counts the tickets of all events, for the metrics.
//!
//! The statements use subqueries instead of joins. With a join, a plan that PostgreSQL cached for small
//! tables can scan all holds for each ticket.

use std::collections::BTreeMap;

use service_db::with_snapshot;
use ticketing_types::counts::{OversoldEvent, SeatCounts};
use ticketing_types::{EventId, Strategy};

use super::Store;
use super::events::EVENTS_OVER_CAPACITY;

/// Counts the sold tickets per locking strategy. A cancelled ticket stays sold, unless its event sells the
/// seat again.
const SOLD_BY_STRATEGY: &str = "
    select (select h.strategy from hold h where h.hold_id = t.hold_id), count(*)
    from ticket t
    where t.event_id not in (select event_id from event where resell_cancelled)
       or (select h.cancelled_at from hold h where h.hold_id = t.hold_id) is null
    group by 1";

/// The locking strategies that were used to reserve seats of event `$1`.
const STRATEGIES_OF_EVENT: &str = "
    select distinct (select h.strategy from hold h where h.hold_id = i.hold_id) from hold_item i where i.event_id = $1";

/// The columns of [`EVENTS_OVER_CAPACITY`] that the metrics need.
#[derive(sqlx::FromRow)]
struct EventRow {
    event_id: EventId,
    oversold: i64,
}

impl Store {
    /// Counts the sold and oversold seats in one snapshot.
    pub(crate) async fn count_seats(&self) -> sqlx::Result<SeatCounts> {
        with_snapshot!(self.db, c => {
            let sold: Vec<(Strategy, i64)> = sqlx::query_as(SOLD_BY_STRATEGY).fetch_all(&mut *c).await?;

            let events: Vec<EventRow> = sqlx::query_as(EVENTS_OVER_CAPACITY).fetch_all(&mut *c).await?;
            let mut oversold_events = Vec::new();
            for EventRow { event_id, oversold } in events {
                if oversold > 0 {
                    let strategies =
                        sqlx::query_scalar(STRATEGIES_OF_EVENT).bind(&event_id).fetch_all(&mut *c).await?;
                    oversold_events.push(OversoldEvent { oversold, strategies });
                }
            }

            Ok(SeatCounts { sold: BTreeMap::from_iter(sold), oversold_events })
        })
    }
}
