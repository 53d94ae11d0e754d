//! Reads an event's records for the audit, and checks that inventory's tables are consistent with each other.
//!
//! All queries for an event use one snapshot, so their results agree even during a sale.
//!
//! A *conflict* is an inconsistency, described in a sentence for the audit.

use std::collections::HashSet;

use service_db::{Checked, with_reader, with_snapshot};
use sqlx::AssertSqlSafe;
use ticketing_types::audit::StoredIds;
use ticketing_types::inventory::{EventView, HoldDetails, HoldRecord, HoldStatus, InventoryRecords};
use ticketing_types::strategy::Check;
use ticketing_types::{Buyer, EventId, HoldId, Money, Strategy};
use timestamp::Timestamp;

use super::events::EVENT;
use super::{Store, now};

/// The holds of event `$1`, each with its seats and tickets for that event, and the price of its whole cart.
pub(super) const HOLDS: &str = "
    select i.hold_id, h.status, h.expires_at, h.strategy, h.fencing_token, h.buyer, h.amount_minor, h.currency,
        h.cancelled_at, i.quantity,
        (select string_agg(t.ticket_id, ' ') from ticket t where t.hold_id = i.hold_id and t.event_id = $1) as ticket_ids,
        (select cast(sum(case when e.currency = h.currency then l.quantity * e.amount_minor end) as bigint)
           from hold_item l cross join event e where l.hold_id = i.hold_id and e.event_id = l.event_id) as price_minor
    from (select hold_id, cast(sum(quantity) as bigint) as quantity from hold_item where event_id = $1 group by hold_id) i
    left join hold h on h.hold_id = i.hold_id
    order by h.created_at, i.hold_id";
/// The ids of holds that have a ticket for event `$1`, but no seat of it.
const TICKETS_WITHOUT_HOLD: &str = "
    select distinct t.hold_id from ticket t
    where t.event_id = $1 and not exists (select 1 from hold_item i where i.hold_id = t.hold_id and i.event_id = $1)";
/// The fenced writes that event `$1` has accepted, oldest first.
const ACCEPTED_WRITES: &str =
    "select version, fencing_token from accepted_token where event_id = $1 order by version";
/// The version and fencing token of event `$1`, and how many stale writes it has rejected.
const COUNTERS: &str = "
    select e.version, e.fencing_token, coalesce(r.refused, 0)
    from event e left join refused_token r on r.event_id = e.event_id where e.event_id = $1";

/// The ids of all events, including those that only a hold, ticket or accepted token refers to.
const EVENT_IDS: &str = "
    select event_id from event
    union select event_id from hold_item union select event_id from ticket union select event_id from accepted_token";
/// Conflicts that a per-event audit would miss: a hold without seats belongs to no event, and duplicate
/// ticket ids may span events.
const SHOP_WIDE_CONFLICTS: &str = "
    select 'the hold ' || hold_id || ' has no seat in the table hold_item'
    from (select hold_id from hold where status <> 'closed' except select hold_id from hold_item) as without_seats
    union all
    select min(hold_id) || ' and ' || max(hold_id) || ' have a ticket with the same id'
    from ticket group by ticket_id having count(*) > 1";

/// A row of [`ACCEPTED_WRITES`].
#[derive(sqlx::FromRow)]
struct AcceptedWrite {
    version: i64,
    fencing_token: i64,
}

/// A row of [`HOLDS`].
#[derive(sqlx::FromRow)]
struct HoldRow {
    #[sqlx(try_from = "String")]
    hold_id: HoldId,
    status: HoldStatus,
    expires_at: Timestamp,
    strategy: Strategy,
    fencing_token: Option<i64>,
    #[sqlx(try_from = "String")]
    buyer: Buyer,
    #[sqlx(flatten)]
    amount: Money,
    cancelled_at: Option<Timestamp>,
    quantity: i64,
    /// Separated by spaces.
    ticket_ids: Option<String>,
    /// The cart's price, recomputed from its events. It should equal `amount`.
    price_minor: Option<i64>,
}

impl Store {
    /// Returns the events that any table names, and the conflicts that the audit of one event cannot see.
    pub(crate) async fn stored_ids(&self) -> sqlx::Result<StoredIds> {
        let fetch_strings = |sql: &'static str| async move {
            with_reader!(self.db, c => sqlx::query_scalar(sql).fetch_all(c).await)
        };
        Ok(StoredIds {
            event_ids: fetch_strings(EVENT_IDS).await?,
            conflicts: fetch_strings(SHOP_WIDE_CONFLICTS).await?,
            ..StoredIds::default()
        })
    }

    /// Returns an event with its holds, fencing tokens and conflicts.
    pub(crate) async fn records(&self, id: &EventId) -> sqlx::Result<Option<InventoryRecords>> {
        let mut conflicts = Vec::new();
        with_snapshot!(self.db, c => {
            // 1. Read the event. `or_note` adds a conflict if its row cannot be decoded.
            let event: Option<Checked<EventView>> =
                sqlx::query_as(EVENT).bind(id).fetch_optional(&mut *c).await?;
            let Some(event) = event else { return Ok(None) };
            let event = match event.or_note("event", &mut conflicts) {
                Some(event) => event,
                None => sqlx::query_as(corrupt_event_sql()).bind(id).bind(now()).fetch_one(&mut *c).await?,
            };

            // 2. Check it against its history of fenced writes.
            let (version, token, stale_tokens_rejected) =
                sqlx::query_as(COUNTERS).bind(id).fetch_one(&mut *c).await?;
            let accepted: Vec<AcceptedWrite> =
                sqlx::query_as(ACCEPTED_WRITES).bind(id).fetch_all(&mut *c).await?;
            conflicts.extend(find_event_conflict(version, token, &accepted));
            let accepted_tokens: Vec<i64> = accepted.iter().map(|write| write.fencing_token).collect();

            // 3. Read its holds, which must account for all its tickets.
            let rows = sqlx::query_as(HOLDS).bind(id).fetch_all(&mut *c).await?;
            let holds = build_hold_records(rows, &accepted_tokens, &mut conflicts);
            let tickets_in_holds: i64 = holds.iter().map(|hold| hold.tickets).sum();
            if tickets_in_holds != event.sold + event.returned {
                let ids: Vec<String> =
                    sqlx::query_scalar(TICKETS_WITHOUT_HOLD).bind(id).fetch_all(&mut *c).await?;
                for id in ids {
                    conflicts.push(format!("{id} has a ticket, but no seat in the table hold_item"));
                }
            }
            Ok(Some(InventoryRecords { event, holds, stale_tokens_rejected, accepted_tokens, conflicts }))
        })
    }
}

/// Returns [`EVENT`] with placeholders for the currency and creation time, so that the audit still gets the
/// counts if those columns are corrupt.
fn corrupt_event_sql() -> AssertSqlSafe<String> {
    AssertSqlSafe(format!(
        "select event_id, name, capacity, amount_minor, 'XXX' as currency, max_per_buyer, resell_cancelled, available, held,
            sold, returned, oversold, availability, $2 as created_at from ({EVENT}) as damaged"
    ))
}

/// Reports an event whose row is older than one of its accepted writes. A token that is too low would let a
/// stale lock holder write. A version that is too low would collide with the history in `accepted_token`.
fn find_event_conflict(version: i64, token: i64, accepted: &[AcceptedWrite]) -> Option<String> {
    let AcceptedWrite { version: newer_version, fencing_token: newer_token } =
        accepted.iter().find(|write| write.version > version || write.fencing_token > token)?;
    Some(format!(
        "the event has version {version} and token {token}, but accepted_token has version {newer_version} \
         and token {newer_token}"
    ))
}

/// Converts the readable rows, and adds the conflicts of all rows.
fn build_hold_records(
    rows: Vec<Checked<HoldRow>>,
    accepted_tokens: &[i64],
    conflicts: &mut Vec<String>,
) -> Vec<HoldRecord> {
    let accepted_tokens: HashSet<i64> = accepted_tokens.iter().copied().collect();
    let mut holds = Vec::with_capacity(rows.len());
    for row in rows {
        let Some(row) = row.or_note("hold", conflicts) else { continue };
        if let Some(conflict) = row.find_conflict(&accepted_tokens) {
            conflicts.push(format!("the hold {} {conflict}", row.hold_id));
        }
        holds.push(row.into_record());
    }
    holds
}

impl HoldRow {
    /// Returns the first conflict of this hold, as a sentence without its subject.
    fn find_conflict(&self, accepted_tokens: &HashSet<i64>) -> Option<String> {
        // Version 0.2 stored a token with `raft-global` holds.
        let is_legacy_fenced = self.strategy == Strategy::RaftGlobal && self.fencing_token.is_some();
        let is_fenced = self.strategy.properties().check == Check::Token || is_legacy_fenced;

        if self.status == HoldStatus::Closed {
            Some("was closed before it was placed, but has seats".to_owned())
        } else if self.price_minor != Some(self.amount.amount_minor()) {
            Some(format!("costs {}, which is not the price that its events have", self.amount))
        } else if is_fenced && !self.fencing_token.is_some_and(|token| accepted_tokens.contains(&token)) {
            Some("was written with a fencing token that accepted_token does not have".to_owned())
        } else {
            None
        }
    }

    fn into_record(self) -> HoldRecord {
        let mut ticket_ids: Vec<_> =
            self.ticket_ids.iter().flat_map(|ids| ids.split(' ')).map(str::to_owned).collect();
        ticket_ids.sort_unstable();
        let tickets = ticket_ids.len() as i64;

        let details = HoldDetails {
            buyer: self.buyer,
            amount: self.amount,
            is_cancelled: self.cancelled_at.is_some(),
            ticket_ids,
        };
        HoldRecord {
            id: self.hold_id,
            status: self.status,
            quantity: self.quantity,
            tickets,
            expires_at: self.expires_at,
            strategy: self.strategy,
            fencing_token: self.fencing_token,
            details,
        }
    }
}
