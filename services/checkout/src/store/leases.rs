//! The statements that acquire and renew purchase leases (*claims*), and those that cancel, announce and list
//! purchases.

use service_db::{Engine, with_reader, with_writer};
use sqlx::AssertSqlSafe;
use ticketing_types::{Buyer, PurchaseId};

use super::{BACKOFF_MAX, Store};
use crate::domain::purchase::{Purchase, now};

macro_rules! claim {
    ($set:literal, $condition:literal) => {
        concat!(
            "update purchase \
             set claimed_by = $2, claimed_until = $3, claim_no = claim_no + 1, updated_at = $4",
            $set,
            " where purchase_id = $1 and ",
            $condition,
            " returning *"
        )
    };
}

impl Store {
    /// Takes over an unfinished purchase whose lease has expired. Returns `None` if there is no such
    /// purchase.
    pub async fn claim(&self, id: &PurchaseId) -> sqlx::Result<Option<Purchase>> {
        const CLAIM: &str = claim!("", "(status = 'pending' or cancel_requested) and claimed_until <= $4");
        self.claim_with(CLAIM, id).await
    }

    /// Records a request to cancel, and takes over the lease. The first cancellation preempts the current
    /// driver, but a repeated one needs a released or expired lease. Returns `None` if it cannot take over,
    /// or if the purchase is missing, rejected or already cancelled.
    pub async fn cancel(&self, id: &PurchaseId) -> sqlx::Result<Option<Purchase>> {
        const CANCEL: &str = claim!(
            ", cancel_requested = true",
            "status in ('pending', 'completed') \
             and (not cancel_requested or claimed_by is null or claimed_until <= $4)"
        );
        self.claim_with(CANCEL, id).await
    }

    async fn claim_with(&self, sql: &'static str, id: &PurchaseId) -> sqlx::Result<Option<Purchase>> {
        let at = now();
        let claimed: Option<Purchase> = with_writer!(self.db, c => sqlx::query_as(sql)
            .bind(id)
            .bind(&self.driving.claimed_by)
            .bind(at + self.driving.claim_ttl)
            .bind(at)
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

    /// Renews this process's leases, except those past [`super::Driving::silence_max`]. Returns how many it
    /// renewed.
    pub async fn renew(&self) -> sqlx::Result<u64> {
        const SQL: &str = "update purchase set claimed_until = $1 where purchase_id in (select purchase_id \
            from purchase where claimed_by = $2 and (status = 'pending' or cancel_requested) \
            and updated_at > $3";
        let end = self.skip_locked_suffix();
        let at = now();
        with_writer!(self.db, c => sqlx::query(AssertSqlSafe(format!("{SQL}{end}")))
            .bind(at + self.driving.claim_ttl)
            .bind(&self.driving.claimed_by)
            .bind(at - self.driving.silence_max)
            .execute(c)
            .await
            .map(|done| done.rows_affected())
        )
    }

    /// Shortens leases and backoffs that end impossibly far ahead because the clock was set back. A live
    /// driver renews its lease, and so keeps it. Returns how many were shortened.
    pub(crate) async fn shorten_leases(&self) -> sqlx::Result<u64> {
        const SQL: &str = "update purchase set claimed_until = $1 where purchase_id in (select purchase_id \
            from purchase where (status = 'pending' or cancel_requested) and claimed_until > $2 \
            and (claimed_by is not null or claimed_until > $3)";
        let end = self.skip_locked_suffix();
        let ttl = self.driving.claim_ttl;
        let until = now() + ttl;
        with_writer!(self.db, c => sqlx::query(AssertSqlSafe(format!("{SQL}{end}")))
            .bind(until)
            .bind(until + ttl)
            .bind(until + BACKOFF_MAX)
            .execute(c)
            .await
            .map(|done| done.rows_affected())
        )
    }

    /// Returns the SQL that closes a subquery and skips locked rows. A locked row is being saved, which
    /// renews its lease anyway, and waiting for it could deadlock with a batch.
    fn skip_locked_suffix(&self) -> &'static str {
        match self.db.engine() {
            Engine::Sqlite => ")",
            Engine::Postgres => " for update skip locked)",
        }
    }

    /// Records that the purchase's driver is alive, so that [`Store::renew`] keeps renewing its lease.
    pub(crate) async fn touch(&self, id: &PurchaseId) -> sqlx::Result<()> {
        const SQL: &str = "update purchase set updated_at = $3 where purchase_id = $1 and claimed_by = $2";
        with_writer!(self.db, c => {
            sqlx::query(SQL).bind(id).bind(&self.driving.claimed_by).bind(now()).execute(c).await.map(|_| ())
        })
    }

    /// Protects a purchase from deletion, because a buyer is about to learn its id. Returns `false` if it is
    /// already deleted.
    pub(crate) async fn announce(&self, id: &PurchaseId) -> sqlx::Result<bool> {
        const SQL: &str = "update purchase set is_announced = true where purchase_id = $1";
        with_writer!(self.db, c => {
            sqlx::query(SQL).bind(id).execute(c).await.map(|done| done.rows_affected() == 1)
        })
    }

    /// Returns the newest purchases, of one buyer or of all.
    pub async fn list(&self, buyer: Option<&Buyer>, limit: u32) -> sqlx::Result<Vec<Purchase>> {
        // An id starts with a timestamp, so the primary key is in chronological order.
        const OF_ALL: &str = "select * from purchase order by purchase_id desc limit $1";
        const OF_BUYER: &str = "select * from purchase where buyer in ($2, $3) \
            order by created_at desc, purchase_id desc limit $1";
        let limit = i64::from(limit);
        with_reader!(self.db, c => match buyer {
            Some(buyer) => sqlx::query_as(OF_BUYER).bind(limit).bind(buyer).bind(buyer.normalized().ok()),
            None => sqlx::query_as(OF_ALL).bind(limit),
        }.fetch_all(c).await)
    }
}
