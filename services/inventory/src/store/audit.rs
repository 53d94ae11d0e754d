//! Reads an event's records for the audit, and checks that inventory's tables are consistent with each other.
//!
//! All queries for an event use one snapshot, so their results agree even during a sale.

use std::collections::HashSet;

use chrono::{DateTime, Utc};
use service_db::{Checked, with_reader, with_snapshot};
use sqlx::AssertSqlSafe;
use ticketing_types::audit::StoredIds;
use ticketing_types::inventory::{EventView, HoldDetails, HoldRecord, HoldStatus, InventoryRecords};
use ticketing_types::strategy::Check;
use ticketing_types::{Buyer, EventId, HoldId, Money, Strategy};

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
const TICKETS_WITHOUT_HOLD: &str = "
    select distinct t.hold_id from ticket t
    where t.event_id = $1 and not exists (select 1 from hold_item i where i.hold_id = t.hold_id and i.event_id = $1)";
const ACCEPTED: &str =
    "select version, fencing_token from accepted_token where event_id = $1 order by version";
const COUNTERS: &str = "
    select e.version, e.fencing_token, coalesce(r.refused, 0)
    from event e left join refused_token r on r.event_id = e.event_id where e.event_id = $1";

const EVENT_IDS: &str = "
    select event_id from event
    union select event_id from hold_item union select event_id from ticket union select event_id from accepted_token";
/// Conflicts that a per-event audit would miss: a hold without seats belongs to no event, and duplicate
/// ticket ids may span events.
const CONFLICTS_OF_SHOP: &str = "
    select 'the hold ' || hold_id || ' has no seat in the table hold_item'
    from (select hold_id from hold where status <> 'closed' except select hold_id from hold_item) as without_seats
    union all
    select min(hold_id) || ' and ' || max(hold_id) || ' have a ticket with the same id'
    from ticket group by ticket_id having count(*) > 1";

/// A row of [`HOLDS`].
#[derive(sqlx::FromRow)]
struct HoldRow {
    #[sqlx(try_from = "String")]
    hold_id: HoldId,
    status: HoldStatus,
    expires_at: DateTime<Utc>,
    strategy: Strategy,
    fencing_token: Option<i64>,
    #[sqlx(try_from = "String")]
    buyer: Buyer,
    #[sqlx(flatten)]
    amount: Money,
    cancelled_at: Option<DateTime<Utc>>,
    quantity: i64,
    ticket_ids: Option<String>,
    price_minor: Option<i64>,
}

impl Store {
    /// Returns the events that any table names, and the conflicts that the audit of one event cannot see.
    pub(crate) async fn stored_ids(&self) -> sqlx::Result<StoredIds> {
        let texts = |sql: &'static str| async move {
            with_reader!(self.db, c => sqlx::query_scalar(sql).fetch_all(c).await)
        };
        Ok(StoredIds {
            event_ids: texts(EVENT_IDS).await?,
            purchase_ids: Vec::new(),
            conflicts: texts(CONFLICTS_OF_SHOP).await?,
        })
    }

    /// Returns everything that is stored about an event.
    pub(crate) async fn records(&self, id: &EventId) -> sqlx::Result<Option<InventoryRecords>> {
        let mut conflicts = Vec::new();
        with_snapshot!(self.db, c => {
            let event: Option<Checked<EventView>> =
                sqlx::query_as(EVENT).bind(id).fetch_optional(&mut *c).await?;
            let Some(event) = event else { return Ok(None) };
            let event = match event.or_note("event", &mut conflicts) {
                Some(event) => event,
                None => sqlx::query_as(event_counts_sql()).bind(id).bind(now()).fetch_one(&mut *c).await?,
            };

            let (version, token, stale_tokens_rejected) =
                sqlx::query_as(COUNTERS).bind(id).fetch_one(&mut *c).await?;
            let accepted: Vec<(i64, i64)> = sqlx::query_as(ACCEPTED).bind(id).fetch_all(&mut *c).await?;
            conflicts.extend(conflict_of_event((version, token), &accepted));
            let accepted_tokens: Vec<i64> = accepted.into_iter().map(|(_, token)| token).collect();

            let rows = sqlx::query_as(HOLDS).bind(id).fetch_all(&mut *c).await?;
            let holds = holds(rows, &accepted_tokens, &mut conflicts);
            if holds.iter().map(|hold| hold.tickets).sum::<i64>() != event.sold + event.returned {
                let ids: Vec<String> =
                    sqlx::query_scalar(TICKETS_WITHOUT_HOLD).bind(id).fetch_all(&mut *c).await?;
                conflicts.extend(
                    ids.iter().map(|id| format!("{id} has a ticket, but no seat in the table hold_item")),
                );
            }
            Ok(Some(InventoryRecords { event, holds, stale_tokens_rejected, accepted_tokens, conflicts }))
        })
    }
}

/// Returns [`EVENT`] with placeholders for the currency and creation time, so that the audit still gets the
/// counts if those columns are corrupt.
fn event_counts_sql() -> AssertSqlSafe<String> {
    AssertSqlSafe(format!(
        "select event_id, name, capacity, amount_minor, 'XXX' as currency, max_per_buyer, resell_cancelled, available, held,
            sold, returned, oversold, availability, $2 as created_at from ({EVENT}) as damaged"
    ))
}

/// Reports an event row that is behind `accepted_token`. With a lower token, it would accept a paused
/// holder's write. With a lower version, no fenced write could be saved.
fn conflict_of_event((version, token): (i64, i64), accepted: &[(i64, i64)]) -> Option<String> {
    let (newer_version, newer_token) = accepted.iter().find(|write| write.0 > version || write.1 > token)?;
    Some(format!(
        "the event has version {version} and token {token}, but accepted_token has version {newer_version} \
         and token {newer_token}"
    ))
}

fn holds(rows: Vec<Checked<HoldRow>>, accepted: &[i64], conflicts: &mut Vec<String>) -> Vec<HoldRecord> {
    let accepted: HashSet<i64> = accepted.iter().copied().collect();
    let mut holds = Vec::with_capacity(rows.len());
    for row in rows {
        let Some(row) = row.or_note("hold", conflicts) else { continue };
        conflicts.extend(row.conflict(&accepted).map(|what| format!("the hold {} {what}", row.hold_id)));
        holds.push(row.into_record());
    }
    holds
}

impl HoldRow {
    fn conflict(&self, accepted: &HashSet<i64>) -> Option<String> {
        // Version 0.2 stored a token with `raft-global` holds.
        let is_fenced = self.strategy.properties().check == Check::Token
            || self.strategy == Strategy::RaftGlobal && self.fencing_token.is_some();
        if self.status == HoldStatus::Closed {
            Some("was closed before it was placed, but has seats".to_owned())
        } else if self.price_minor != Some(self.amount.amount_minor()) {
            Some(format!("costs {}, which is not the price that its events have", self.amount))
        } else if is_fenced && !self.fencing_token.is_some_and(|token| accepted.contains(&token)) {
            Some("was written with a fencing token that accepted_token does not have".to_owned())
        } else {
            None
        }
    }

    fn into_record(self) -> HoldRecord {
        let Self { hold_id: id, status, quantity, expires_at, strategy, fencing_token, .. } = self;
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
            id,
            status,
            quantity,
            tickets,
            expires_at,
            strategy,
            fencing_token,
            details: Some(details),
        }
    }
}
