//! Reads an event's purchases for the audit. `audit/row.rs` checks each row's internal consistency.

mod row;

use std::collections::VecDeque;

use futures::TryStreamExt as _;
use futures::stream::TryChunksError;
use service_db::{Engine, with_reader, with_snapshot};
use ticketing_types::EventId;
use ticketing_types::audit::StoredIds;
use ticketing_types::checkout::CheckoutRecords;
use tokio::task::{JoinHandle, spawn_blocking};

use self::row::decode;
use super::Store;

/// Selects a [`row::Row`] for the purchase `p`. `$2` is the newline between buyer and key in a `fence` name.
macro_rules! select_row {
    ($first_columns:literal, $($from:expr),+) => {
        concat!(
            "select ", $first_columns, ", p.buyer, p.idempotency_key, p.fingerprint, p.items, p.card, p.strategy,
                p.charge_strategy, p.payment_key, p.traceparent, p.status, p.reason, p.amount_minor, p.currency, p.saga,
                p.timings, p.cancel_requested, p.answer_status, p.answer_body, p.claim_no, p.created_at, p.changed_at,
                (select f.owner from fence f where f.name = p.buyer || $2 || p.idempotency_key) as key_owner ",
            $($from),+
        )
    };
}

/// The purchases that the table `purchase_of_event` lists for the event `$1`.
const LISTED: &str = select_row!(
    "e.purchase_id, true as is_listed",
    "from purchase_of_event e left join purchase p on p.purchase_id = e.purchase_id where e.event_id = $1"
);

/// Whether the purchase `p` may have a charge. A sale can leave thousands that have none: they never reached
/// billing, or their card was declined. The stored response must confirm that, in case `reason` is damaged.
macro_rules! may_be_charged {
    () => {
        "(coalesce(p.reason, '') not in ('sold-out', 'limit-reached', 'payment-declined')
          or coalesce(p.answer_body, '') not like '%\"/problems/' || p.reason || '\"%')"
    };
}

/// The purchases of the buyers who made the event's first `$3` purchases; ids are ordered by time. Only those
/// that may have a charge count.
const OF_FIRST_BUYERS: &str = select_row!(
    "p.purchase_id, true as is_listed",
    "from purchase p
     where p.buyer in (
         select buyer from (
             select e.purchase_id, (select p.buyer from purchase p where p.purchase_id = e.purchase_id and ",
    may_be_charged!(),
    ") as buyer
             from purchase_of_event e where e.event_id = $1) as listed
         where buyer is not null order by purchase_id limit $3)
       and (select 1 from purchase_of_event e where e.event_id = $1 and e.purchase_id = p.purchase_id) is not null
       and ",
    may_be_charged!()
);

/// Selects purchases whose cart has the event, but which `purchase_of_event` does not list. This scans all
/// carts. It avoids `not exists`, because with stale statistics PostgreSQL could scan the whole list for each
/// purchase.
macro_rules! select_unlisted {
    ($cart_has_event:literal) => {
        select_row!(
            "p.purchase_id, false as is_listed",
            "from purchase p where ",
            $cart_has_event,
            " and (select 1 from purchase_of_event e where e.event_id = $1 \
             and e.purchase_id = p.purchase_id) is null"
        )
    };
}
const UNLISTED_ON_POSTGRES: &str =
    select_unlisted!("p.items @> (select jsonb_build_array(jsonb_build_object('event_id', $1)))");
/// Searches the text, because SQLite's JSON functions would fail for all events if one cart were damaged.
const UNLISTED_ON_SQLITE: &str =
    select_unlisted!(r#"instr(replace(p.items, ' ', ''), ':"' || $1 || '"') > 0"#);

/// Selects the events that have such an unlisted purchase, in one scan for all events. `$carts` has a row for
/// each purchase and event in its cart.
macro_rules! select_incomplete_events {
    ($carts:literal) => {
        concat!(
            "select distinct c.event_id from (",
            $carts,
            ") as c where c.event_id is not null and (select 1 from purchase_of_event e \
             where e.event_id = c.event_id and e.purchase_id = c.purchase_id) is null"
        )
    };
}
const INCOMPLETE_EVENTS_ON_POSTGRES: &str = select_incomplete_events!(
    "select purchase_id, jsonb_path_query(items, '$[*].event_id') #>> '{}' as event_id from purchase"
);
/// Takes every string of a cart as an event, and ignores spaces, like [`UNLISTED_ON_SQLITE`].
const INCOMPLETE_EVENTS_ON_SQLITE: &str = select_incomplete_events!(
    "select p.purchase_id, replace(j.atom, ' ', '') as event_id
     from purchase p, json_tree(case when json_valid(p.items) then p.items end) j where j.type = 'text'"
);
/// Reports the carts whose events are unknown because they are not JSON. PostgreSQL cannot store them.
const DAMAGED_CARTS_ON_SQLITE: &str = "
    select purchase_id || ' has no valid items in the table purchase' from purchase
    where not json_valid(items)";

/// Selects the purchases that have a price, which they get when inventory holds their seats. Others may name
/// events that never existed. In case a damaged row has lost its price, a stored 201 or a saga with tickets
/// also counts.
const PURCHASES_WITH_SEATS: &str = r#"
    select purchase_id from purchase
    where amount_minor is not null or answer_status = 201 or replace(cast(saga as text), ' ', '') like '%"tickets":[{%'"#;
const EVENTS_WITH_SEATS: &str = "
    select distinct e.event_id from purchase_of_event e
    where (select p.amount_minor from purchase p where p.purchase_id = e.purchase_id) is not null";

/// A compromise: on SQLite, chunks of a thousand rows use more CPU time, and fetching single
/// rows can wake the database thread each time.
const CHUNK_ROWS: usize = 64;
/// Chunks that are decoded while the next one is fetched.
const CHUNKS_IN_FLIGHT: usize = 2;

/// Which of an event's purchases to read.
#[derive(Debug, Clone, Copy)]
pub enum Selection {
    /// All whose cart contains the event. This scans the carts of all events.
    All,
    /// Those that the table `purchase_of_event` lists. In a correct database, these are all.
    Listed,
    /// The purchases of the buyers who made this many oldest purchases. Ignores those that were rejected
    /// without a charge. Like `All`, it adds any that are not listed.
    OfFirstBuyers(u32),
}

impl Store {
    /// Returns the purchases that got seats, their events, and the events that need [`Selection::All`].
    pub async fn stored_ids(&self) -> sqlx::Result<StoredIds> {
        let fetch_strings = |sql: &'static str| async move {
            with_snapshot!(self.db, c => sqlx::query_scalar(sql).fetch_all(c).await)
        };
        let (incomplete_events, conflicts) = match self.db.engine() {
            Engine::Sqlite => (INCOMPLETE_EVENTS_ON_SQLITE, fetch_strings(DAMAGED_CARTS_ON_SQLITE).await?),
            Engine::Postgres => (INCOMPLETE_EVENTS_ON_POSTGRES, Vec::new()),
        };
        Ok(StoredIds {
            purchase_ids: fetch_strings(PURCHASES_WITH_SEATS).await?,
            event_ids: fetch_strings(EVENTS_WITH_SEATS).await?,
            incomplete_event_ids: fetch_strings(incomplete_events).await?,
            conflicts,
        })
    }

    /// Whether the event lists more than `count` purchases. Reads no more than that from the list.
    pub(crate) async fn has_more_purchases(&self, event_id: &EventId, count: u32) -> sqlx::Result<bool> {
        const SQL: &str = "select 1 from purchase_of_event where event_id = $1 limit 1 offset $2";
        with_reader!(self.db, c => {
            let query = sqlx::query(SQL).bind(event_id).bind(i64::from(count));
            query.fetch_optional(c).await.map(|row| row.is_some())
        })
    }

    /// Returns an event's purchases, the oldest first.
    pub async fn records(&self, event_id: &EventId, selection: Selection) -> sqlx::Result<CheckoutRecords> {
        let mut decoding = VecDeque::new();
        let mut records = CheckoutRecords { purchases: Vec::new(), conflicts: Vec::new() };
        let unlisted = match self.db.engine() {
            Engine::Sqlite => UNLISTED_ON_SQLITE,
            Engine::Postgres => UNLISTED_ON_POSTGRES,
        };
        // Each statement, and its `$3` if it has one.
        let statements: &[(&'static str, Option<u32>)] = match selection {
            Selection::All => &[(LISTED, None), (unlisted, None)],
            Selection::Listed => &[(LISTED, None)],
            Selection::OfFirstBuyers(purchases) => &[(OF_FIRST_BUYERS, Some(purchases)), (unlisted, None)],
        };

        with_snapshot!(self.db, c => {
            for &(sql, limit) in statements {
                let mut query = sqlx::query(sql).bind(event_id).bind("\n");
                if let Some(limit) = limit {
                    query = query.bind(i64::from(limit));
                }
                let mut chunks = query.fetch(&mut *c).try_chunks(CHUNK_ROWS);
                while let Some(rows) = chunks.try_next().await.map_err(|TryChunksError(_, error)| error)? {
                    // Decode on the blocking pool, so that the audit does not delay purchases.
                    let event_id = event_id.clone();
                    decoding.push_back(spawn_blocking(move || decode(&rows, &event_id)));
                    collect_decoded(&mut decoding, CHUNKS_IN_FLIGHT, &mut records).await?;
                }
            }
            Ok(())
        })?;
        collect_decoded(&mut decoding, 0, &mut records).await?;

        records.purchases.sort_by(|a, b| (a.created_at, &a.id).cmp(&(b.created_at, &b.id)));
        Ok(records)
    }
}

/// Adds the oldest chunks to `records`, until at most `in_flight_max` are being decoded.
async fn collect_decoded(
    decoding: &mut VecDeque<JoinHandle<sqlx::Result<CheckoutRecords>>>,
    in_flight_max: usize,
    records: &mut CheckoutRecords,
) -> sqlx::Result<()> {
    while decoding.len() > in_flight_max
        && let Some(oldest) = decoding.pop_front()
    {
        let chunk = oldest.await.map_err(|_| sqlx::Error::WorkerCrashed)??;
        records.purchases.extend(chunk.purchases);
        records.conflicts.extend(chunk.conflicts);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use service_db::Db;

    use super::*;

    #[tokio::test]
    async fn sqlite_finds_the_first_buyers_without_a_scan_or_a_sort() {
        let test_db = testkit::sqlite();
        let db = Db::connect(test_db.url(), crate::store::MIGRATIONS).await.expect("a database");
        let explain = sqlx::AssertSqlSafe(format!("explain query plan {OF_FIRST_BUYERS}"));
        let plan: Vec<(i64, i64, i64, String)> =
            with_reader!(db, c => sqlx::query_as(explain).fetch_all(c).await).expect("a plan");

        let reads_all_rows = |step: &str| step.starts_with("SCAN") || step.contains("TEMP B-TREE");
        assert!(!plan.iter().any(|(_id, _parent, _unused, step)| reads_all_rows(step)), "{plan:#?}");
    }
}
