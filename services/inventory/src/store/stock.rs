//! The critical section's read: an event's stock, and everything else that decides whether a buyer can hold
//! its seats.
//!
//! It is one statement, so all values come from one snapshot. `section.rs` has the write.

use service_db::{Tx, in_time, with_reader, with_tx};
use ticketing_types::{Buyer, EventId, HoldId};

use super::Store;
use crate::domain::cart::Stock;

/// Reads the event `$1` for the buyer `$2`, whose hold `$3` wants `$4` seats.
///
/// The first line is the stock itself. Each of the three subqueries answers one more question:
///
/// - `held_or_owned`: how many seats does this buyer already have? It runs only if there is a limit.
/// - `may_return`: can seats become free again? It runs only if too few are free now.
/// - `hold_exists`: has an earlier request used the id of this hold?
///
/// `cross join` makes SQLite's planner start from the few relevant holds, instead of every seat ever sold.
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

impl Store {
    /// Reads the stock of an event, in the transaction `tx` if there is one. Returns `None` if the
    /// event does not exist.
    pub(crate) async fn read_stock(
        &self,
        event_id: &EventId,
        quantity: u32,
        buyer: &Buyer,
        hold_id: &HoldId,
        tx: Option<&mut Tx>,
    ) -> sqlx::Result<Option<Stock>> {
        let quantity = i64::from(quantity);
        // Both macros run their block with a connection `c` to SQLite or PostgreSQL. `with_reader!` has
        // its own timeout, and `in_time` adds one in a transaction.
        match tx {
            Some(tx) => with_tx!(tx, c => {
                let query = sqlx::query_as(READ).bind(event_id).bind(buyer).bind(hold_id).bind(quantity);
                in_time(query.fetch_optional(c)).await
            }),
            None => with_reader!(self.db, c => {
                let query = sqlx::query_as(READ).bind(event_id).bind(buyer).bind(hold_id).bind(quantity);
                query.fetch_optional(c).await
            }),
        }
    }
}
