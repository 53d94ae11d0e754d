//! Checkout's database. A *driver* runs one purchase's saga under a lease, whose `claim_no` is the fencing
//! token for saving that saga.
//!
//! This file finds and inserts purchases. `progress.rs` has the driver's writes, `leases.rs` claims, cancels
//! and lists purchases, and `audit.rs` reads the audit's records. `keys.rs` finds the retries among queued
//! requests, and `counts.rs` supplies the metrics.

mod audit;
mod counts;
mod keys;
mod leases;
mod progress;

use std::sync::Arc;
use std::time::Duration;

use guard::{WriteRule, fence};
use service_db::{Batch, Db, Migrations, NewRow, UniqueIndex, Value, is_outcome_unknown, with_reader};
use ticketing_types::PurchaseId;

use crate::domain::purchase::{Order, Purchase, Terms, now};
pub use audit::Selection;
pub(crate) use keys::Batching;
use keys::KeyReader;
pub use progress::PurchaseWrite;
use progress::{Update, update_all};

/// The migrations of this service's database.
pub const MIGRATIONS: Migrations = migrations::CHECKOUT;

const ONE_PURCHASE_PER_ID: UniqueIndex =
    UniqueIndex { name: "purchase_pkey", columns: "purchase.purchase_id" };

/// The longest backoff before an unfinished purchase is retried.
const BACKOFF_MAX: Duration = Duration::from_secs(60);

/// The settings for this process's leases. The columns and these fields call a lease a *claim*.
#[derive(Debug, Clone)]
pub struct Driving {
    /// The lease owner's id, which is unique to each process start.
    pub claimed_by: String,
    /// How long a lease lasts without renewal.
    pub claim_ttl: Duration,
    /// A lease is no longer renewed after this long without a write. Must exceed the longest driver run.
    pub silence_max: Duration,
}

/// A handle to checkout's database. Clones share its connections.
#[derive(Debug, Clone)]
pub struct Store {
    pub db: Db,
    lease_settings: Driving,
    /// Combines concurrent updates into one statement.
    updates: Arc<Batch<Update, PurchaseWrite>>,
    key_reader: KeyReader,
}

impl Store {
    pub async fn open(database_url: &str, lease_settings: Driving) -> anyhow::Result<Self> {
        let db = Db::connect(database_url, MIGRATIONS).await?;
        let updates = Batch::start(db.clone(), |db, updates| Box::pin(update_all(db, updates)));
        let key_reader = KeyReader::start(db.clone());
        Ok(Self { db, lease_settings, updates, key_reader })
    }

    /// Finds the purchase with this order's buyer and idempotency key. If a race has left several, returns
    /// the oldest.
    pub async fn find(&self, order: &Order) -> sqlx::Result<Option<Purchase>> {
        const SQL: &str = "select * from purchase where buyer = $1 and idempotency_key = $2 \
            order by created_at, purchase_id limit 1";
        with_reader!(self.db, c => {
            sqlx::query_as(SQL).bind(&order.buyer).bind(&order.idempotency_key).fetch_optional(c).await
        })
    }

    pub async fn get(&self, id: &PurchaseId) -> sqlx::Result<Option<Purchase>> {
        const SQL: &str = "select * from purchase where purchase_id = $1";
        with_reader!(self.db, c => sqlx::query_as(SQL).bind(id).fetch_optional(c).await)
    }

    /// Inserts a new purchase without a lock. Returns `false` if its key is in use and its charge strategy
    /// prevents duplicates.
    pub async fn insert(&self, purchase: &Purchase) -> sqlx::Result<bool> {
        let rule = if purchase.terms.charge_strategy.never_charges_twice() {
            WriteRule::Conditional
        } else {
            WriteRule::Plain
        };
        self.insert_under(rule, purchase).await
    }

    /// Inserts a new purchase. Returns `false` if the `rule` check on its key's `fence` row rejects the
    /// write.
    pub(crate) async fn insert_under(&self, rule: WriteRule, purchase: &Purchase) -> sqlx::Result<bool> {
        Ok(self.write_purchase(rule, purchase).await? == fence::Write::Saved)
    }

    /// The critical section's write: inserts a new purchase, leased to this process.
    pub(crate) async fn write_purchase(
        &self,
        rule: WriteRule,
        purchase: &Purchase,
    ) -> sqlx::Result<fence::Write> {
        match self.try_insert(rule, purchase).await {
            // Retry once. If that fails too, keep the first error, because the outcome is still unknown.
            Err(first_error) if is_outcome_unknown(&first_error) => {
                self.try_insert(rule, purchase).await.or(Err(first_error))
            }
            result => result,
        }
    }

    /// Attempts the insert once. Repeating it for the same purchase is safe.
    async fn try_insert(&self, rule: WriteRule, purchase: &Purchase) -> sqlx::Result<fence::Write> {
        // Name every field, so that a new one does not compile until it is stored.
        let Purchase {
            id,
            order,
            terms,
            saga,
            timings,
            claim_no,
            created_at,
            cancel_requested: _,
            answer_status: _,
            answer_body: _,
        } = purchase;
        let Order { buyer, idempotency_key, fingerprint, items, card } = order;
        let Terms { strategy, charge_strategy, payment_key, traceparent } = terms;

        let inserted_at = now();
        let row = NewRow::of("purchase")
            .set("purchase_id", id.as_str())
            .set("buyer", buyer.as_str())
            .set("idempotency_key", idempotency_key.as_str())
            .set("fingerprint", fingerprint.as_str())
            .set("items", Value::json(items))
            .set("card", card.name())
            .set("strategy", strategy.name())
            .set("charge_strategy", charge_strategy.name())
            .set("payment_key", payment_key.name())
            .set("traceparent", traceparent.as_deref())
            .set("status", "pending")
            .set("saga", Value::json(saga))
            .set("timings", Value::json(timings))
            .set("claimed_by", self.lease_settings.claimed_by.as_str())
            .set("claimed_until", inserted_at + self.lease_settings.claim_ttl)
            .set("claim_no", *claim_no)
            .set("created_at", *created_at)
            .set("updated_at", inserted_at);

        // If an earlier attempt inserted this purchase, either the fence or the primary key rejects this one.
        match fence::write(&self.db, &order.fence_name(), rule, id.as_str(), row).await {
            Ok(fence::Write::Rejected) if self.get(id).await?.is_some() => Ok(fence::Write::Saved),
            Ok(fence::Write::Rejected) => {
                fence::log_if_stale(&self.db, &order.fence_name(), rule, Some(order.buyer.as_str())).await;
                Ok(fence::Write::Rejected)
            }
            Err(error) if ONE_PURCHASE_PER_ID.violated_by(&error) => Ok(fence::Write::Saved),
            result => result,
        }
    }
}
