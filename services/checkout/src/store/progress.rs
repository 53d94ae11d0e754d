//! A driver's writes: updating its purchase, deleting it, or releasing its lease.
//!
//! A driver runs one purchase's steps under a lease, which the columns call a *claim*. Each write is
//! conditional on the lease's `claim_no`, so a replaced driver changes nothing. [`Update::new`] computes the
//! new column values. Concurrent updates are batched into one statement, [`UPDATE`].

use std::time::Duration;

use guard::fence;
use service_core::retries::{Attempts, backoff_after};
use service_db::{Db, with_writer};
use sqlx::QueryBuilder;
use sqlx::types::Json;
use ticketing_types::checkout::{PurchaseStatus, PurchaseTimings};
use ticketing_types::{Money, PurchaseId};
use timestamp::Timestamp;

use super::{BACKOFF_MAX, Driving, Store};
use crate::domain::purchase::{Purchase, now};
use crate::domain::saga::{Saga, State};

/// The first backoff after a driver gives up is the lease's TTL divided by this.
const FIRST_BACKOFF_DIVISOR: u32 = 5;

/// The result of a driver's write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use = "a driver must stop if its write is refused"]
pub enum PurchaseWrite {
    Done,
    /// The row is unchanged, and another driver must continue the purchase.
    Rejected,
}

impl Store {
    /// Saves a purchase's progress, and its response if it has one. The write is rejected if another driver
    /// has taken over.
    pub async fn update(&self, purchase: &Purchase, saved_at: Timestamp) -> sqlx::Result<PurchaseWrite> {
        self.updates.write(Update::new(purchase, Lease::Keep(&self.lease_settings), saved_at)).await
    }

    /// Deletes a purchase that had no effect, so that its key can be reused. The write is rejected if another
    /// driver has taken over, or if a buyer knows the purchase's id.
    pub async fn delete(&self, purchase: &Purchase) -> sqlx::Result<PurchaseWrite> {
        const DELETE: &str =
            "delete from purchase where purchase_id = $1 and claim_no = $2 and not is_announced";
        let deleted_rows = with_writer!(self.db, c => {
            let deleted = sqlx::query(DELETE).bind(&purchase.id).bind(purchase.claim_no).execute(c).await;
            deleted.map(|result| result.rows_affected())
        })?;
        fence::delete_unused(&self.db, &purchase.order.fence_name()).await;
        Ok(if deleted_rows == 1 { PurchaseWrite::Done } else { PurchaseWrite::Rejected })
    }

    /// Saves a purchase, and releases its lease. The next takeover is delayed with exponential backoff, so
    /// that stuck purchases do not starve others. Retries for up to [`Driving::silence_max`] while the
    /// database is down.
    pub async fn give_up(&self, purchase: &Purchase) {
        self.save_and_release(purchase).await;
    }

    /// Like [`Self::give_up`]. Returns the write's result, or `None` if the database stayed down.
    pub(crate) async fn save_and_release(&self, purchase: &Purchase) -> Option<PurchaseWrite> {
        let mut purchase = purchase.clone();
        if purchase.saga.state() == State::Busy {
            // It was not deleted, so the next driver tries its first step again.
            purchase.saga = Saga::default();
            purchase.answer_status = None;
            purchase.answer_body = None;
        }
        purchase.set_response(now());

        let drivers_so_far = u32::try_from(purchase.claim_no).unwrap_or(u32::MAX);
        let first_backoff = self.lease_settings.claim_ttl / FIRST_BACKOFF_DIVISOR;
        let lease = Lease::Release { backoff: backoff_after(drivers_so_far, first_backoff, BACKOFF_MAX) };

        let mut attempts = Attempts::within(self.lease_settings.silence_max);
        loop {
            let error = match self.updates.write(Update::new(&purchase, lease, now())).await {
                Ok(write) => return Some(write),
                Err(error) => error,
            };
            if !attempts.again().await {
                tracing::warn!(purchase.id = %purchase.id, %error, "a claim could not be ended");
                return None;
            }
        }
    }
}

/// What a driver does with its lease when it saves.
#[derive(Clone, Copy)]
enum Lease<'a> {
    Keep(&'a Driving),
    /// Only a cancellation may claim the purchase during the backoff.
    Release {
        backoff: Duration,
    },
}

/// The new values for one purchase: a row of the table `saved` in [`UPDATE`].
#[derive(Debug)]
pub(super) struct Update {
    id: PurchaseId,
    /// The `claim_no` of the driver that writes.
    claim: i64,
    status: PurchaseStatus,
    reason: Option<String>,
    amount_minor: Option<i64>,
    currency: Option<&'static str>,
    saga: Json<Saga>,
    timings: Json<PurchaseTimings>,
    answer_status: Option<i64>,
    answer_body: Option<String>,
    cancel_requested: bool,
    claimed_by: Option<String>,
    claimed_until: Timestamp,
    saved_at: Timestamp,
    /// `None` keeps the time of the last progress.
    progressed_at: Option<Timestamp>,
}

impl Update {
    fn new(purchase: &Purchase, lease: Lease<'_>, saved_at: Timestamp) -> Self {
        let saga = &purchase.saga;

        // 1. A sold purchase stays pending until its money is captured, so that the recovery worker
        //    finds it.
        let status = if saga.is_over() { saga.status() } else { PurchaseStatus::Pending };

        // 2. A request to cancel stays until it is fulfilled. A completed purchase is refunded next.
        let cancel_requested = purchase.cancel_requested
            && matches!(status, PurchaseStatus::Pending | PurchaseStatus::Completed);

        // 3. Release the lease if nothing is left to do, or if the driver gives up.
        let (claimed_by, claimed_until) = match lease {
            _ if saga.is_over() && !cancel_requested => (None, saved_at),
            Lease::Release { backoff } => (None, saved_at + backoff),
            Lease::Keep(lease_settings) => {
                (Some(lease_settings.claimed_by.clone()), saved_at + lease_settings.claim_ttl)
            }
        };

        // 4. Giving up does not count as progress. Otherwise a purchase that fails again and again
        //    would never look old to the audit and the metrics.
        let has_progressed = matches!(lease, Lease::Keep(_)) || saga.is_over();

        Self {
            id: purchase.id.clone(),
            claim: purchase.claim_no,
            status,
            reason: saga.reason().map(str::to_owned),
            amount_minor: saga.amount().map(Money::amount_minor),
            currency: saga.amount().map(|amount| amount.currency().code()),
            saga: Json(saga.clone()),
            timings: Json(purchase.timings),
            answer_status: purchase.answer_status,
            answer_body: purchase.answer_body.clone(),
            cancel_requested,
            claimed_by,
            claimed_until,
            saved_at,
            progressed_at: has_progressed.then_some(saved_at),
        }
    }
}

/// Copies each row of `saved` to its purchase, unless another driver has taken over.
const UPDATE: &str = "
    update purchase
    set status = saved.status, reason = saved.reason,
        amount_minor = saved.amount_minor, currency = saved.currency,
        saga = saved.saga, timings = saved.timings,
        answer_status = saved.answer_status, answer_body = saved.answer_body,
        cancel_requested = saved.cancel_requested,
        claimed_by = saved.claimed_by, claimed_until = saved.claimed_until,
        updated_at = saved.saved_at, changed_at = coalesce(saved.progressed_at, changed_at)
    from saved
    where purchase_id = saved.id and claim_no = saved.claim";

/// Begins a statement with `with saved (id, claim, …) as (values ($1, $2, …), …)`.
///
/// One list supplies both the column names and the values, so their order always matches. A list that omits a
/// field of [`Update`] does not compile.
macro_rules! with_saved {
    ($updates:expr, [$($field:ident),+ $(,)?]) => {{
        let mut sql = QueryBuilder::new(concat!("with saved (", stringify!($($field),+), ") as ("));
        sql.push_values($updates, |mut row, Update { $($field),+ }| {
            $(row.push_bind($field);)+
        });
        sql.push(")");
        sql
    }};
}

/// Writes all updates with one statement. Returns their results in the same order.
pub(super) async fn update_all(db: &Db, updates: &[Update]) -> sqlx::Result<Vec<PurchaseWrite>> {
    let updated: Vec<(PurchaseId, i64)> = with_writer!(db, c => {
        let mut sql = with_saved!(updates, [
            id, claim, status, reason, amount_minor, currency, saga, timings, answer_status, answer_body,
            cancel_requested, claimed_by, claimed_until, saved_at, progressed_at,
        ]);
        // Filter by id as well. With only the join, a plan that PostgreSQL cached for a small table would
        // scan the whole table.
        let mut ids = sql.push(UPDATE).push(" and purchase_id in (").separated(", ");
        for update in updates {
            ids.push_bind(&update.id);
        }
        sql.push(") returning purchase_id, claim_no").build_query_as().fetch_all(c).await
    })?;

    // The id is not enough: two drivers of one purchase may save it at the same moment.
    let result_of = |update: &Update| {
        let is_updated = updated.iter().any(|(id, claim)| *id == update.id && *claim == update.claim);
        if is_updated { PurchaseWrite::Done } else { PurchaseWrite::Rejected }
    };
    Ok(updates.iter().map(result_of).collect())
}
