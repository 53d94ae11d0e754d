//! The statements for the table `refund`.
//!
//! The sum of all refunds must not exceed the captured amount. So a transaction that adds a refund first
//! locks the payment's row. A concurrent refund waits, and then sees the reduced remainder.

use std::ops::Range;

use service_db::{Tx, with_reader, with_tx, with_writer};
use ticketing_types::billing::RefundPayment;
use ticketing_types::gateway::LedgerEntry;
use ticketing_types::{Currency, Money, PaymentId, RefundId};
use timestamp::Timestamp;

use super::Store;
use crate::domain::payment::{Payment, Status};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RefundStatus {
    /// The amount is reserved, and the gateway's response is not known yet.
    Pending,
    /// The money was returned.
    Done,
    /// The gateway rejected the amount, which is no longer reserved.
    Rejected,
}

ticketing_types::text_column!(RefundStatus { Pending = "pending", Done = "done", Rejected = "refused" });

/// A row of the table `refund`.
#[derive(Debug, Clone, PartialEq, sqlx::FromRow)]
pub(crate) struct Refund {
    pub(crate) payment_id: PaymentId,
    pub(crate) refund_id: RefundId,
    /// The id of the payment row that is refunded.
    pub(crate) attempt_id: String,
    #[sqlx(flatten)]
    pub(crate) amount: Money,
    /// The amount that remains refundable after this refund. It is stored so that a retry gets the same
    /// response.
    pub(crate) refundable_minor: i64,
    pub(crate) status: RefundStatus,
    /// The number of failed attempts by the reconciler.
    pub(crate) tries: i32,
}

/// Why no refund was written.
pub(crate) enum NotReserved {
    /// Only this amount can be refunded.
    TooMuch { refundable_minor: i64 },
    /// The remainder is not known yet, because the gateway may still reject a pending refund.
    OthersPending,
}

impl Store {
    /// Saves a pending refund, which reserves its amount. A request without an amount gets the remainder.
    ///
    /// An existing refund with this id is returned instead. But a rejected one is replaced if this request
    /// asks for the remainder.
    pub(crate) async fn reserve_refund(
        &self,
        payment: &Payment,
        request: &RefundPayment,
        currency: Currency,
    ) -> sqlx::Result<Result<Refund, NotReserved>> {
        const FIND: &str = "select * from refund where payment_id = $1 and refund_id = $2";
        const DELETE: &str = "delete from refund where payment_id = $1 and refund_id = $2";
        const COUNT_PENDING: &str =
            "select count(*) from refund where payment_id = $1 and status = 'pending'";

        let reserve = |mut tx: Tx| async move {
            let payment = lock(&mut tx, &payment.attempt_id).await?;

            // 1. Look for an earlier refund with this id.
            let existing: Option<Refund> = with_tx!(tx, c => {
                sqlx::query_as(FIND).bind(&payment.payment_id).bind(&request.id).fetch_optional(c).await
            })?;
            match existing {
                // The gateway does not store the key of a rejected refund, so the id can be reused.
                Some(refund) if refund.status == RefundStatus::Rejected && request.amount.is_none() => {
                    with_tx!(tx, c => {
                        let delete = sqlx::query(DELETE).bind(&payment.payment_id).bind(&request.id);
                        delete.execute(c).await.map(|_| ())
                    })?
                }
                Some(refund) => return Ok(tx.rollback(Ok(refund))),
                None => {}
            }

            // 2. Determine the amount, and check that it is refundable.
            if request.amount.is_none() {
                let pending: i64 = with_tx!(tx, c => {
                    sqlx::query_scalar(COUNT_PENDING).bind(&payment.payment_id).fetch_one(c).await
                })?;
                if pending > 0 {
                    return Ok(tx.rollback(Err(NotReserved::OthersPending)));
                }
            }
            let refundable_minor = payment.refundable_minor();
            let amount_minor = request.amount.map_or(refundable_minor, Money::amount_minor);
            if payment.status != Status::Captured || amount_minor > refundable_minor {
                return Ok(tx.rollback(Err(NotReserved::TooMuch { refundable_minor })));
            }

            // 3. Save the refund. A remainder of zero needs neither a row nor a gateway call.
            let mut refund = Refund {
                payment_id: payment.payment_id,
                refund_id: request.id.clone(),
                attempt_id: payment.attempt_id,
                amount: Money::new(amount_minor, currency).unwrap_or(Money::zero(currency)),
                refundable_minor: refundable_minor - amount_minor,
                status: RefundStatus::Pending,
                tries: 0,
            };
            if amount_minor == 0 {
                refund.status = RefundStatus::Done;
                return Ok(tx.rollback(Ok(refund)));
            }
            insert(&mut tx, &refund, None).await?;
            Ok(tx.commit(Ok(refund)))
        };
        self.db.write(reserve).await
    }

    /// Copies refunds that were made directly at the gateway, skipping known ones. Returns the refundable
    /// remainder.
    pub(crate) async fn copy_refunds(&self, attempt_id: &str, entries: &[LedgerEntry]) -> sqlx::Result<i64> {
        const KNOWN_ENTRY_IDS: &str =
            "select gateway_entry_id from refund where payment_id = $1 and gateway_entry_id is not null";

        let copy = |mut tx: Tx| async move {
            let payment = lock(&mut tx, attempt_id).await?;
            let known_entry_ids: Vec<String> = with_tx!(tx, c => {
                sqlx::query_scalar(KNOWN_ENTRY_IDS).bind(&payment.payment_id).fetch_all(c).await
            })?;

            let mut refundable_minor = payment.refundable_minor();
            for entry in entries.iter().filter(|entry| !known_entry_ids.contains(&entry.id)) {
                let Ok(refund_id) = RefundId::parse(format!("gateway-{}", entry.id)) else { continue };
                // Skip an entry that does not fit, because pending refunds have reserved the money. The
                // gateway will reject one of those, and the entry is copied then.
                if (1..=refundable_minor).contains(&entry.amount.amount_minor()) {
                    refundable_minor -= entry.amount.amount_minor();
                    let refund = Refund {
                        payment_id: payment.payment_id.clone(),
                        refund_id,
                        attempt_id: attempt_id.to_owned(),
                        amount: entry.amount,
                        refundable_minor,
                        status: RefundStatus::Done,
                        tries: 0,
                    };
                    insert(&mut tx, &refund, Some(&entry.id)).await?;
                }
            }
            Ok(tx.commit(refundable_minor))
        };
        self.db.write(copy).await
    }

    /// Finishes a pending refund. With a gateway entry, it is done. Without one, it was rejected, and its
    /// amount becomes refundable again.
    pub(crate) async fn finish_refund(
        &self,
        refund: &Refund,
        gateway_entry_id: Option<&str>,
    ) -> sqlx::Result<()> {
        // Match the amount too, because `reserve_refund` may have reused the id for a lower one.
        const FINISH: &str = "update refund set status = $3, gateway_entry_id = $4, updated_at = $5 \
            where payment_id = $1 and refund_id = $2 and status = 'pending' and amount_minor = $6";
        const FREE_AMOUNT: &str = "update payment \
            set refunded_minor = refunded_minor - $2, version = version + 1, updated_at = $3 \
            where attempt_id = $1";

        let status = if gateway_entry_id.is_some() { RefundStatus::Done } else { RefundStatus::Rejected };
        let finish = |mut tx: Tx| async move {
            let rows_finished = with_tx!(tx, c => sqlx::query(FINISH)
                .bind(&refund.payment_id)
                .bind(&refund.refund_id)
                .bind(status)
                .bind(gateway_entry_id)
                .bind(Timestamp::now())
                .bind(refund.amount.amount_minor())
                .execute(c)
                .await
                .map(|result| result.rows_affected())
            )?;

            // Only the request that changed the status frees the amount, or it would be freed twice.
            if rows_finished > 0 && status == RefundStatus::Rejected {
                with_tx!(tx, c => sqlx::query(FREE_AMOUNT)
                    .bind(&refund.attempt_id)
                    .bind(refund.amount.amount_minor())
                    .bind(Timestamp::now())
                    .execute(c)
                    .await
                    .map(|_| ())
                )?;
            }
            Ok(tx.commit(()))
        };
        self.db.write(finish).await
    }

    /// Returns pending refunds whose last write is outside `recent`, and whose next attempt is outside
    /// `postponed`.
    pub(crate) async fn pending_refunds(
        &self,
        recent: &Range<Timestamp>,
        postponed: &Range<Timestamp>,
        limit: i64,
    ) -> sqlx::Result<Vec<Refund>> {
        const SQL: &str = "select * from refund where status = 'pending' and updated_at not between $1 \
            and $2 and (next_try_at is null or next_try_at not between $3 and $4) \
            order by coalesce(next_try_at, updated_at) limit $5";
        with_reader!(self.db, c => {
            let query = sqlx::query_as(SQL).bind(recent.start).bind(recent.end);
            query.bind(postponed.start).bind(postponed.end).bind(limit).fetch_all(c).await
        })
    }

    /// Counts a failed attempt, and schedules the next. If two workers do this at once, the second changes
    /// nothing.
    pub(crate) async fn postpone_refund(&self, refund: &Refund, next_try_at: Timestamp) -> sqlx::Result<()> {
        const SQL: &str = "update refund set tries = tries + 1, next_try_at = $4 \
            where payment_id = $1 and refund_id = $2 and status = 'pending' and tries = $3";
        with_writer!(self.db, c => sqlx::query(SQL)
            .bind(&refund.payment_id)
            .bind(&refund.refund_id)
            .bind(refund.tries)
            .bind(next_try_at)
            .execute(c)
            .await
            .map(|_| ())
        )
    }
}

/// Locks the row of a payment until the transaction ends, and returns it.
async fn lock(tx: &mut Tx, attempt_id: &str) -> sqlx::Result<Payment> {
    const SQL: &str =
        "update payment set version = version + 1, updated_at = $2 where attempt_id = $1 returning *";
    with_tx!(tx, c => sqlx::query_as(SQL).bind(attempt_id).bind(Timestamp::now()).fetch_one(c).await)
}

/// Writes a refund, and adds its amount to the row of its payment.
async fn insert(tx: &mut Tx, refund: &Refund, gateway_entry_id: Option<&str>) -> sqlx::Result<()> {
    const RESERVE_AMOUNT: &str =
        "update payment set refunded_minor = refunded_minor + $2 where attempt_id = $1";
    const INSERT: &str = "insert into refund (payment_id, refund_id, attempt_id, amount_minor, currency, \
        refundable_minor, status, gateway_entry_id, created_at, updated_at) \
        values ($1, $2, $3, $4, $5, $6, $7, $8, $9, $9)";

    let amount_minor = refund.amount.amount_minor();
    let currency = refund.amount.currency();
    with_tx!(tx, c => {
        sqlx::query(RESERVE_AMOUNT).bind(&refund.attempt_id).bind(amount_minor).execute(c).await.map(|_| ())
    })?;
    with_tx!(tx, c => sqlx::query(INSERT)
        .bind(&refund.payment_id)
        .bind(&refund.refund_id)
        .bind(&refund.attempt_id)
        .bind(amount_minor)
        .bind(currency.code())
        .bind(refund.refundable_minor)
        .bind(refund.status)
        .bind(gateway_entry_id)
        .bind(Timestamp::now())
        .execute(c)
        .await
        .map(|_| ())
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::payment::tests::row;
    use crate::store::MIGRATIONS;

    #[tokio::test]
    async fn a_late_rejection_does_not_end_the_smaller_refund_that_has_reused_its_id() {
        let db = testkit::sqlite();
        let store = Store::new(service_db::Db::connect(db.url(), MIGRATIONS).await.unwrap());
        let payment = Payment { captured_minor: 300, ..row(Status::Captured) };
        store.insert(guard::WriteRule::Conditional, &payment).await.unwrap();
        store.update(payment.clone()).await.unwrap().unwrap();
        let currency = payment.currency.unwrap();
        let request = RefundPayment { id: RefundId::parse("rest").unwrap(), amount: None };
        let pending = store.reserve_refund(&payment, &request, currency).await.unwrap().ok().unwrap();

        let earlier = Refund { amount: Money::new(500, currency).unwrap(), ..pending };
        store.finish_refund(&earlier, None).await.expect("a late rejection frees no money");
        assert_eq!(store.find(&payment.payment_id).await.unwrap()[0].refunded_minor, 300);
    }
}
