//! Checkout's database. Every write is one statement, and every write of a driver has the number of its claim as a condition.
//!
//! This file has the statements that each purchase needs; `drivers.rs` those that continue, cancel and list purchases;
//! `audit.rs` what the audit reads.

mod audit;
mod counts;
mod drivers;

use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use guard::{WriteRule, fence};
use service_db::{
    Batch, Db, Migrations, NewRow, UniqueIndex, Value, is_outcome_unknown, with_reader, with_writer,
};
use service_kit::{Attempts, pause_after};
use sqlx::QueryBuilder;
use sqlx::types::Json;
use ticketing_types::checkout::PurchaseStatus;
use ticketing_types::{Money, PurchaseId};

use crate::domain::answer::answer_of;
use crate::domain::purchase::{Order, Purchase, now};
use crate::domain::saga::{Saga, State};

/// The migrations of this service's database.
pub const MIGRATIONS: Migrations = ticketing_migrations::CHECKOUT;

const ONE_PURCHASE_PER_ID: UniqueIndex =
    UniqueIndex { name: "purchase_pkey", columns: "purchase.purchase_id" };

/// The longest time for which an unfinished purchase is left alone.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// A purchase, the time of its save, and the pause before its next claim if its driver gives up.
type Save = (Purchase, DateTime<Utc>, Option<Duration>);

/// How this process claims the purchases that it drives.
#[derive(Debug, Clone)]
pub struct Driving {
    /// New for each start of a process.
    pub claimed_by: String,
    /// How long a claim is valid without being renewed.
    pub claim_ttl: Duration,
    /// Longer than any drive takes: the claim of a driver that has not written for longer is not renewed.
    pub silence_max: Duration,
}

#[derive(Debug, Clone)]
pub struct Store {
    pub db: Db,
    driving: Driving,
    saves: Arc<Batch<Save, bool>>,
}

impl Store {
    pub async fn open(database_url: &str, driving: Driving) -> anyhow::Result<Self> {
        let db = Db::connect(database_url, MIGRATIONS).await?;
        let claims = (db.clone(), driving.clone());
        let saves = Batch::start(claims, |claims, saves| Box::pin(save(claims, saves)));
        Ok(Self { db, driving, saves })
    }

    /// Finds the purchase with the buyer and the key of this order. After a race there can be several: then the
    /// first one counts.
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

    /// Inserts a new purchase without a lock. `false` if its charge strategy allows one purchase per key, and there is one.
    pub async fn insert(&self, purchase: &Purchase) -> sqlx::Result<bool> {
        let rule = if purchase.terms.charge_strategy.never_charges_twice() {
            WriteRule::Conditional
        } else {
            WriteRule::Plain
        };
        self.insert_under(rule, purchase).await
    }

    /// Inserts a new purchase, claimed by this process. `false` if the fence of its key refuses it under `rule`.
    pub async fn insert_under(&self, rule: WriteRule, purchase: &Purchase) -> sqlx::Result<bool> {
        match self.try_insert(rule, purchase).await {
            // After any further error it is still unknown whether there is a purchase.
            Err(unknown) if is_outcome_unknown(&unknown) => {
                self.try_insert(rule, purchase).await.or(Err(unknown))
            }
            inserted => inserted,
        }
    }

    async fn try_insert(&self, rule: WriteRule, purchase: &Purchase) -> sqlx::Result<bool> {
        let (Purchase { id, order, terms, .. }, at) = (purchase, now());
        let row = NewRow::of("purchase")
            .set("purchase_id", id.as_str())
            .set("buyer", order.buyer.as_str())
            .set("idempotency_key", order.idempotency_key.as_str())
            .set("fingerprint", order.fingerprint.as_str())
            .set("items", Value::json(&order.items))
            .set("card", order.card.name())
            .set("strategy", terms.strategy.name())
            .set("charge_strategy", terms.charge_strategy.name())
            .set("payment_key", terms.payment_key.name())
            .set("traceparent", terms.traceparent.as_deref())
            .set("status", "pending")
            .set("saga", Value::json(&purchase.saga))
            .set("timings", Value::json(&purchase.timings))
            .set("claimed_by", self.driving.claimed_by.as_str())
            .set("claimed_until", at + self.driving.claim_ttl)
            .set("claim_no", purchase.claim_no)
            .set("created_at", purchase.created_at)
            .set("updated_at", at);
        // If an earlier try has inserted this purchase, either the fence or the primary key refuses it.
        match fence::write(&self.db, &order.fence_name(), rule, id.as_str(), row).await {
            Ok(fence::Write::Saved) => Ok(true),
            Ok(fence::Write::Refused) => Ok(self.get(id).await?.is_some()),
            Err(error) if ONE_PURCHASE_PER_ID.violated_by(&error) => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Saves how far a purchase has come, with its answer if it has ended. A purchase that ended without any effect, because a
    /// service was busy, is deleted: its key can be used again. `false` if another driver has claimed the purchase, or if it
    /// cannot be deleted because a buyer has its id.
    pub async fn save(&self, purchase: &Purchase, at: DateTime<Utc>) -> sqlx::Result<bool> {
        const DELETE: &str =
            "delete from purchase where purchase_id = $1 and claim_no = $2 and not is_announced";
        if purchase.saga.state() == State::Busy {
            let deleted = with_writer!(self.db, c => {
                let deleted = sqlx::query(DELETE).bind(&purchase.id).bind(purchase.claim_no).execute(c).await;
                deleted.map(|done| done.rows_affected())
            })?;
            fence::delete_unused(&self.db, &purchase.order.fence_name()).await;
            return Ok(deleted == 1);
        }
        self.saves.write((purchase.clone(), at, None)).await
    }

    /// Saves a purchase, and ends its claim. Each time, the pause before the next claim doubles, so that
    /// purchases which cannot progress do not delay others. Retries while the database is down.
    pub async fn give_up(&self, purchase: &Purchase) {
        let mut purchase = purchase.clone();
        if purchase.saga.state() == State::Busy {
            // It was not deleted, so the next driver tries its first step again.
            (purchase.saga, purchase.answer_status, purchase.answer_body) = (Saga::default(), None, None);
        }
        purchase.set_answer(answer_of, now());
        let claims = u32::try_from(purchase.claim_no).unwrap_or(u32::MAX);
        let pause = pause_after(claims, self.driving.claim_ttl / 5, PAUSE_MAX);
        let mut attempts = Attempts::within(self.driving.silence_max);
        while let Err(error) = self.saves.write((purchase.clone(), now(), Some(pause))).await {
            if !attempts.again().await {
                return tracing::warn!(purchase.id = %purchase.id, %error, "a claim could not be ended");
            }
        }
    }
}

/// Saves purchases at these times. Returns for each whether it was saved, or another driver has claimed it.
async fn save((db, driving): &(Db, Driving), saves: &[Save]) -> sqlx::Result<Vec<bool>> {
    const SAVED: &str =
        "with saved (id, claim, status, reason, amount_minor, currency, saga, timings, answer_status,
        answer_body, cancel_requested, claimed_by, claimed_until, saved_at, progressed_at) as (";
    const SAVE: &str = "
        update purchase
        set status = saved.status, reason = saved.reason, amount_minor = saved.amount_minor, currency = saved.currency,
            saga = saved.saga, timings = saved.timings, answer_status = saved.answer_status,
            answer_body = saved.answer_body, cancel_requested = saved.cancel_requested, claimed_by = saved.claimed_by,
            claimed_until = saved.claimed_until, updated_at = saved_at, changed_at = coalesce(progressed_at, changed_at)
        from saved
        where purchase_id = saved.id and claim_no = saved.claim";
    let saved: Vec<(PurchaseId, i64)> = with_writer!(db, c => {
        let mut sql = QueryBuilder::new(SAVED);
        sql.push_values(saves, |mut row, (purchase, at, pause)| {
            let (saga, amount) = (&purchase.saga, purchase.saga.amount());
            // A sold purchase stays pending until its money is captured, so that the recovery worker finds it.
            let status = if saga.is_over() { saga.status() } else { PurchaseStatus::Pending };
            // A completed purchase that is cancelled is refunded next, by the same driver.
            let cancel_requested = purchase.cancel_requested
                && matches!(status, PurchaseStatus::Pending | PurchaseStatus::Completed);
            let (claimed_by, claimed_until) = match pause {
                _ if saga.is_over() && !cancel_requested => (None, *at),
                Some(pause) => (None, *at + *pause),
                None => (Some(&driving.claimed_by), *at + driving.claim_ttl),
            };
            row.push_bind(&purchase.id)
                .push_bind(purchase.claim_no)
                .push_bind(status)
                .push_bind(saga.reason())
                .push_bind(amount.map(Money::amount_minor))
                .push_bind(amount.map(|amount| amount.currency().code()))
                .push_bind(Json(saga))
                .push_bind(Json(&purchase.timings))
                .push_bind(purchase.answer_status)
                .push_bind(&purchase.answer_body)
                .push_bind(cancel_requested)
                .push_bind(claimed_by)
                .push_bind(claimed_until)
                .push_bind(at)
                .push_bind((pause.is_none() || saga.is_over()).then_some(at));
        });
        // The ids again. With the join alone, a plan that PostgreSQL has made for a small table reads the whole table.
        let mut ids = sql.push(")").push(SAVE).push(" and purchase_id in (").separated(", ");
        for (purchase, ..) in saves {
            ids.push_bind(&purchase.id);
        }
        sql.push(") returning purchase_id, claim_no").build_query_as().fetch_all(c).await
    })?;
    // Two drivers of one purchase may save it at the same moment.
    Ok(saves.iter().map(|(purchase, ..)| saved.contains(&(purchase.id.clone(), purchase.claim_no))).collect())
}
