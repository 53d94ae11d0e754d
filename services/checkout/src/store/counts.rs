//! Queries for the metrics: pending purchases, and duplicates with the same buyer and idempotency key.

use service_db::{with_reader, with_snapshot};
use sqlx::QueryBuilder;
use ticketing_types::PaymentId;
use ticketing_types::checkout::NEEDS_DECISION;
use ticketing_types::counts::{ChargeTerms, PendingCounts};
use timestamp::Timestamp;

use super::Store;

/// Selects the number of pending purchases, the oldest time of last progress among them, and how many have
/// the reason `$1`. The first condition looks redundant, but matches the partial index `purchase_unfinished`,
/// so finished purchases are not read.
const PENDING: &str = "
    select count(*), min(coalesce(changed_at, created_at)), count(*) filter (where reason = $1) from purchase
    where (status = 'pending' or cancel_requested) and status = 'pending'";

/// Selects one row of space-separated ids for each key with several purchases. The groups need only the index
/// `purchase_by_key`.
const REPEATED: &str = "
    select (select string_agg(p.purchase_id, ' ') from purchase p
            where p.buyer = k.buyer and p.idempotency_key = k.idempotency_key)
    from purchase k group by k.buyer, k.idempotency_key having count(*) > 1";

/// Selects [`ChargeTerms`]. A payment has the same id as its purchase.
const TERMS: &str =
    "select purchase_id as payment_id, buyer, idempotency_key, charge_strategy, payment_key from purchase";

impl Store {
    /// Counts the pending purchases, and those of them that need an operator's decision.
    pub(crate) async fn count_pending(&self) -> sqlx::Result<PendingCounts> {
        let (purchases, oldest_progress, need_decision): (i64, Option<Timestamp>, i64) =
            with_reader!(self.db, c => sqlx::query_as(PENDING).bind(NEEDS_DECISION).fetch_one(c).await)?;
        let stalled_seconds = oldest_progress.map_or(0, |at| (Timestamp::now() - at).whole_seconds().max(0));
        Ok(PendingCounts { purchases, stalled_seconds, need_decision })
    }

    /// Returns the ids of the purchases that have the same buyer and key as another one.
    pub(crate) async fn repeated_purchases(&self) -> sqlx::Result<Vec<String>> {
        let ids_by_key: Vec<String> =
            with_snapshot!(self.db, c => sqlx::query_scalar(REPEATED).fetch_all(c).await)?;
        Ok(ids_by_key.iter().flat_map(|ids| ids.split(' ')).map(str::to_owned).collect())
    }

    /// Returns these payments' terms. Omits payments that have no purchase.
    pub(crate) async fn charge_terms(&self, ids: &[PaymentId]) -> sqlx::Result<Vec<ChargeTerms>> {
        with_reader!(self.db, c => {
            // The list starts with '', because an empty list is not valid SQL.
            let mut sql = QueryBuilder::new(TERMS);
            sql.push(" where purchase_id in (''");
            for id in ids {
                sql.push(", ").push_bind(id.as_str());
            }
            sql.push(")").build_query_as().fetch_all(c).await
        })
    }
}
