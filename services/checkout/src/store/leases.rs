//! The statements that acquire and renew purchase leases (*claims*), and those that cancel, announce and list
//! purchases.
//!
//! A lease entitles one driver to run a purchase's steps. When it expires, any instance can take over.

use service_db::{Engine, with_reader, with_writer};
use sqlx::AssertSqlSafe;
use ticketing_types::{Buyer, PurchaseId};

use super::{BACKOFF_MAX, Store};
use crate::domain::purchase::{Purchase, now};

/// Builds a statement that takes over a lease if the condition holds. `$1` is the purchase's id, `$2` the new
/// owner, `$3` the new expiry and `$4` the current time.
macro_rules! claim_sql {
    ($extra_assignments:literal, $condition:literal) => {
        concat!(
            "update purchase \
             set claimed_by = $2, claimed_until = $3, claim_no = claim_no + 1, updated_at = $4",
            $extra_assignments,
            " where purchase_id = $1 and ",
            $condition,
            " returning *"
        )
    };
}

impl Store {
    /// Takes over an unfinished purchase whose lease has expired. Returns `None` for any other.
    pub async fn claim(&self, id: &PurchaseId) -> sqlx::Result<Option<Purchase>> {
        const CLAIM: &str =
            claim_sql!("", "(status = 'pending' or cancel_requested) and claimed_until <= $4");
        self.claim_with(CLAIM, id).await
    }

    /// Records a request to cancel, and takes over the lease. The first cancellation preempts the current
    /// driver, but a repeated one needs a released or expired lease. Returns `None` if it cannot take over,
    /// or if the purchase is missing, rejected or already cancelled.
    pub async fn cancel(&self, id: &PurchaseId) -> sqlx::Result<Option<Purchase>> {
        const CANCEL: &str = claim_sql!(
            ", cancel_requested = true",
            "status in ('pending', 'completed') \
             and (not cancel_requested or claimed_by is null or claimed_until <= $4)"
        );
        self.claim_with(CANCEL, id).await
    }

    /// Runs a statement from `claim_sql!`, and prepares the purchase for its new driver.
    async fn claim_with(&self, sql: &'static str, id: &PurchaseId) -> sqlx::Result<Option<Purchase>> {
        let now = now();
        let claimed: Option<Purchase> = with_writer!(self.db, c => sqlx::query_as(sql)
            .bind(id)
            .bind(&self.lease_settings.claimed_by)
            .bind(now + self.lease_settings.claim_ttl)
            .bind(now)
            .fetch_optional(c)
            .await
        )?;
        Ok(claimed.map(Purchase::resume))
    }

    /// Returns unfinished purchases whose lease has expired, earliest expiry first.
    pub async fn stale(&self, limit: u32) -> sqlx::Result<Vec<PurchaseId>> {
        const SQL: &str = "select purchase_id from purchase where (status = 'pending' or cancel_requested) \
            and claimed_until <= $1 order by claimed_until limit $2";
        with_reader!(self.db, c => {
            sqlx::query_scalar(SQL).bind(now()).bind(i64::from(limit)).fetch_all(c).await
        })
    }

    /// Renews this process's leases, except on purchases that were not written for
    /// [`super::Driving::silence_max`]. Returns how many it renewed.
    pub async fn renew(&self) -> sqlx::Result<u64> {
        const SQL: &str = "update purchase set claimed_until = $1 where purchase_id in (select purchase_id \
            from purchase where claimed_by = $2 and (status = 'pending' or cancel_requested) \
            and updated_at > $3";
        let subquery_end = self.subquery_end();
        let now = now();
        with_writer!(self.db, c => sqlx::query(AssertSqlSafe(format!("{SQL}{subquery_end}")))
            .bind(now + self.lease_settings.claim_ttl)
            .bind(&self.lease_settings.claimed_by)
            .bind(now - self.lease_settings.silence_max)
            .execute(c)
            .await
            .map(|result| result.rows_affected())
        )
    }

    /// Shortens leases and backoffs that end impossibly far ahead because the clock was set back. A live
    /// driver renews its lease, and so keeps it. Returns how many were shortened.
    pub(crate) async fn shorten_leases(&self) -> sqlx::Result<u64> {
        const SQL: &str = "update purchase set claimed_until = $1 where purchase_id in (select purchase_id \
            from purchase where (status = 'pending' or cancel_requested) and claimed_until > $2 \
            and (claimed_by is not null or claimed_until > $3)";
        let subquery_end = self.subquery_end();
        let ttl = self.lease_settings.claim_ttl;
        let new_expiry = now() + ttl;
        // The latest plausible ends, plus a margin of one TTL. A row without `claimed_by` is in its backoff.
        let lease_end_max = new_expiry + ttl;
        let backoff_end_max = new_expiry + BACKOFF_MAX;

        with_writer!(self.db, c => sqlx::query(AssertSqlSafe(format!("{SQL}{subquery_end}")))
            .bind(new_expiry)
            .bind(lease_end_max)
            .bind(backoff_end_max)
            .execute(c)
            .await
            .map(|result| result.rows_affected())
        )
    }

    /// Returns the SQL that closes an open subquery. On PostgreSQL, it also skips locked rows. A locked row
    /// is being saved, which renews its lease anyway, and waiting for it could deadlock with a batch.
    fn subquery_end(&self) -> &'static str {
        match self.db.engine() {
            Engine::Sqlite => ")",
            Engine::Postgres => " for update skip locked)",
        }
    }

    /// Records that the purchase's driver is alive, so that [`Store::renew`] keeps renewing its lease.
    pub(crate) async fn touch(&self, id: &PurchaseId) -> sqlx::Result<()> {
        const SQL: &str = "update purchase set updated_at = $3 where purchase_id = $1 and claimed_by = $2";
        with_writer!(self.db, c => {
            let query = sqlx::query(SQL).bind(id).bind(&self.lease_settings.claimed_by).bind(now());
            query.execute(c).await.map(|_| ())
        })
    }

    /// Protects a purchase from deletion, because a buyer is about to learn its id. Returns `false` if it is
    /// already deleted.
    pub(crate) async fn announce(&self, id: &PurchaseId) -> sqlx::Result<bool> {
        const SQL: &str = "update purchase set is_announced = true where purchase_id = $1";
        with_writer!(self.db, c => {
            sqlx::query(SQL).bind(id).execute(c).await.map(|result| result.rows_affected() == 1)
        })
    }

    /// Returns the newest purchases, of one buyer or of all.
    pub async fn list(&self, buyer: Option<&Buyer>, limit: u32) -> sqlx::Result<Vec<Purchase>> {
        // An id starts with a timestamp, so the primary key is in chronological order.
        const ALL_PURCHASES: &str = "select * from purchase order by purchase_id desc limit $1";
        const BUYER_PURCHASES: &str = "select * from purchase where buyer in ($2, $3) \
            order by created_at desc, purchase_id desc limit $1";
        let limit = i64::from(limit);
        with_reader!(self.db, c => {
            let query = match buyer {
                Some(buyer) => {
                    // Version 0.1 stored names as they were sent, so look for both spellings.
                    let normalized = buyer.normalized().ok();
                    sqlx::query_as(BUYER_PURCHASES).bind(limit).bind(buyer).bind(normalized)
                }
                None => sqlx::query_as(ALL_PURCHASES).bind(limit),
            };
            query.fetch_all(c).await
        })
    }
}
