//! The statements for the table `payment`.
//!
//! A request *claims* a row before it calls the payment gateway: it stores the expiry of its lease in
//! `claimed_until`. A payment has one row, unless a race without a lock has inserted several.

use std::collections::BTreeSet;
use std::ops::Range;

use guard::{WriteRule, fence};
use service_db::{Db, NewRow, with_reader, with_writer};
use sqlx::{Database, Encode, QueryBuilder, Type};
use ticketing_types::{Buyer, Card, Currency, PaymentId};
use timestamp::Timestamp;

use super::Store;
use crate::domain::payment::{Payment, Status};

impl Store {
    /// Returns every row of a payment, the oldest first.
    pub(crate) async fn find(&self, payment_id: &PaymentId) -> sqlx::Result<Vec<Payment>> {
        const SQL: &str = "select * from payment where payment_id = $1 order by attempt_id";
        with_reader!(self.db, c => sqlx::query_as(SQL).bind(payment_id).fetch_all(c).await)
    }

    /// Inserts a payment's first row, unless it fails the check of `rule`, such as a fencing token's.
    pub(crate) async fn insert(&self, rule: WriteRule, payment: &Payment) -> sqlx::Result<fence::Write> {
        let id = payment.payment_id.as_str();
        let attempt_id = payment.attempt_id.as_str();
        let row = NewRow::of("payment")
            .set("attempt_id", attempt_id)
            .set("payment_id", id)
            .set("buyer", payment.buyer.as_ref().map(Buyer::as_str))
            .set("card", payment.card.map(Card::name))
            .set("amount_minor", payment.amount_minor)
            .set("currency", payment.currency.map(Currency::code))
            .set("status", if payment.status == Status::Voiding { "voiding" } else { "authorizing" })
            .set("claimed_until", payment.claimed_until)
            .set("created_at", payment.created_at)
            .set("updated_at", Timestamp::now());
        let write = fence::write(&self.db, id, rule, attempt_id, row).await?;
        if write == fence::Write::Rejected {
            fence::log_if_stale(&self.db, id, rule, payment.buyer.as_ref().map(Buyer::as_str)).await;
        }
        Ok(write)
    }

    /// Moves the authorized payments among these to `capturing`, with a lease. Skips payments with several
    /// rows.
    pub(crate) async fn claim_captures(
        &self,
        payment_ids: &[PaymentId],
        claimed_until: Timestamp,
    ) -> sqlx::Result<Vec<Payment>> {
        with_writer!(self.db, c => {
            let mut sql = QueryBuilder::new("update payment set status = 'capturing', claimed_until = ");
            sql.push_bind(claimed_until);
            sql.push(", version = version + 1, updated_at = ").push_bind(Timestamp::now());
            sql.push(
                " where status = 'authorized' and not exists (select 1 from payment as other \
                 where other.payment_id = payment.payment_id and other.attempt_id <> payment.attempt_id)",
            );
            push_id_filter(&mut sql, payment_ids);
            sql.push(" returning *").build_query_as().fetch_all(c).await
        })
    }

    /// Sets the expiry of the existing leases on these payments.
    pub(crate) async fn set_lease_expiry(
        &self,
        payment_ids: &[PaymentId],
        until: Timestamp,
    ) -> sqlx::Result<()> {
        set_lease_expiry(&self.db, payment_ids, until).await
    }

    /// Extends these payments' leases to at least `until`. A slow gateway makes all requests do this at once,
    /// so the writes are batched. Individual statements would delay recording the gateway's responses.
    pub(crate) async fn extend_leases(
        &self,
        payment_ids: &[PaymentId],
        until: Timestamp,
    ) -> sqlx::Result<()> {
        self.extensions.write(LeaseExtension { payment_ids: payment_ids.to_vec(), until }).await
    }

    /// Marks these payments as captured, and releases their leases.
    pub(crate) async fn mark_captured(&self, payment_ids: &[PaymentId]) -> sqlx::Result<()> {
        with_writer!(self.db, c => {
            let mut sql = QueryBuilder::new(
                "update payment set status = 'captured', captured_minor = amount_minor, \
                claimed_until = null, version = version + 1, updated_at = ",
            );
            sql.push_bind(Timestamp::now()).push(" where status = 'capturing'");
            push_id_filter(&mut sql, payment_ids);
            sql.build().execute(c).await.map(|_| ())
        })
    }

    /// Writes a row's status, lease and gateway result. Returns `None` if the row has changed since it was
    /// read.
    pub(crate) async fn update(&self, row: Payment) -> sqlx::Result<Option<Payment>> {
        self.updates.write(row).await
    }

    /// Returns rows with an unknown outcome whose last write is outside `recent`, so their request has
    /// presumably stopped.
    pub(crate) async fn unfinished_payments(
        &self,
        recent: &Range<Timestamp>,
        limit: i64,
    ) -> sqlx::Result<Vec<Payment>> {
        const SQL: &str = "select * from payment \
            where (status = 'authorizing' or status = 'capturing' or status = 'voiding') \
            and updated_at not between $1 and $2 order by updated_at limit $3";
        with_reader!(self.db, c => {
            sqlx::query_as(SQL).bind(recent.start).bind(recent.end).bind(limit).fetch_all(c).await
        })
    }
}

/// Updates a batch of rows with a version check. Returns `None` for each row that has changed since it was
/// read.
pub(super) async fn update(db: &Db, rows: &[Payment]) -> sqlx::Result<Vec<Option<Payment>>> {
    const CHANGES: &str = "with change (id, new_status, new_authorization_id, new_captured_minor, new_claim, \
        changed_at, version_read) as (";
    const UPDATE: &str = "
        update payment
        set status = new_status, authorization_id = new_authorization_id, captured_minor = new_captured_minor,
            claimed_until = new_claim, updated_at = changed_at, version = version + 1
        from change
        where attempt_id = change.id and version = version_read";
    let now = &Timestamp::now();

    // If several requests have read the same version of a row, only the first one's update is sent.
    let mut seen = BTreeSet::new();
    let distinct_rows: Vec<_> =
        rows.iter().filter(|row| seen.insert((&row.attempt_id, row.version))).collect();
    let distinct_rows = &distinct_rows;

    let mut updated: Vec<Payment> = with_writer!(db, c => {
        let mut sql = QueryBuilder::new(CHANGES);
        sql.push_values(distinct_rows.iter().copied(), |mut values, row| {
            values
                .push_bind(&row.attempt_id)
                .push_bind(row.status)
                .push_bind(&row.authorization_id)
                .push_bind(row.captured_minor)
                .push_bind(row.claimed_until)
                .push_bind(now)
                .push_bind(row.version);
        });
        // Filter by id as well. With only the join, a plan that PostgreSQL cached for a small table would
        // scan the whole table.
        let mut ids = sql.push(")").push(UPDATE).push(" and attempt_id in (").separated(", ");
        for row in distinct_rows {
            ids.push_bind(&row.attempt_id);
        }
        sql.push(") returning *").build_query_as().fetch_all(c).await
    })?;

    // Match the returned rows to the requests. Each is handed out once, so a duplicate request gets `None`.
    let mut results = Vec::with_capacity(rows.len());
    for row in rows {
        let is_next_version =
            |new: &Payment| new.attempt_id == row.attempt_id && new.version == row.version + 1;
        let index = updated.iter().position(is_next_version);
        results.push(index.map(|index| updated.swap_remove(index)));
    }
    Ok(results)
}

/// Adds the condition that a row belongs to one of these payments.
pub(super) fn push_id_filter<'a, D: Database>(sql: &mut QueryBuilder<D>, payment_ids: &'a [PaymentId])
where
    &'a PaymentId: Encode<'a, D> + Type<D>,
{
    // The list starts with '', because an empty list is not valid SQL.
    sql.push(" and payment_id in (''");
    for payment_id in payment_ids {
        sql.push(", ").push_bind(payment_id);
    }
    sql.push(")");
}

#[derive(Debug)]
pub(super) struct LeaseExtension {
    payment_ids: Vec<PaymentId>,
    until: Timestamp,
}

/// Extends every lease in the batch to the latest requested expiry. The expiries are nearly identical.
/// Returns one `()` per request, because `Batch` needs a result for each.
pub(super) async fn extend(db: &Db, extensions: &[LeaseExtension]) -> sqlx::Result<Vec<()>> {
    let payment_ids: Vec<_> =
        extensions.iter().flat_map(|extension| &extension.payment_ids).cloned().collect();
    let until = extensions.iter().map(|extension| extension.until).max().expect("a batch is never empty");
    set_lease_expiry(db, &payment_ids, until).await?;
    Ok(vec![(); extensions.len()])
}

async fn set_lease_expiry(db: &Db, payment_ids: &[PaymentId], until: Timestamp) -> sqlx::Result<()> {
    if payment_ids.is_empty() {
        return Ok(());
    }
    with_writer!(db, c => {
        let mut sql = QueryBuilder::new("update payment set claimed_until = ");
        sql.push_bind(until).push(" where claimed_until is not null");
        push_id_filter(&mut sql, payment_ids);
        sql.build().execute(c).await.map(|_| ())
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;
    use testkit::{EXPLAIN_PREPARED, looks_up_by};
    use ticketing_types::billing::RefundPayment;
    use ticketing_types::{Money, RefundId};

    use super::*;
    use crate::domain::payment::tests::{ALL_STATUSES, row};
    use crate::store::MIGRATIONS;

    testkit::for_each_engine! {
        async fn an_outdated_update_does_not_block_a_valid_one_of_the_same_batch(db: testkit::TestDb) {
            let db = Db::connect(db.url(), MIGRATIONS).await.expect("a database");
            let old = row(Status::Authorizing);
            Store::new(db.clone()).insert(WriteRule::Conditional, &old).await.expect("an insert");
            let mut first_update = update(&db, std::slice::from_ref(&old)).await.expect("an update");
            let new = first_update.remove(0).expect("a row");

            let updated = update(&db, &[old, new]).await.expect("an update");
            let versions: Vec<_> = updated.iter().map(|row| row.as_ref().map(|row| row.version)).collect();
            assert_eq!(versions, [None, Some(2)]);
        }

        async fn the_reconciler_finds_every_stale_call_with_an_unknown_outcome(db: testkit::TestDb) {
            let store = Store::new(Db::connect(db.url(), MIGRATIONS).await.unwrap());
            for status in ALL_STATUSES {
                let attempt_id = format!("{status:?}");
                let payment_id = PaymentId::parse(attempt_id.to_lowercase()).unwrap();
                let payment = Payment { attempt_id, payment_id, captured_minor: 500, ..row(status) };
                store.insert(WriteRule::Conditional, &payment).await.unwrap();
                store.update(payment).await.unwrap().unwrap();
            }
            let captured = Payment { attempt_id: "Captured".into(), ..row(Status::Captured) };
            let currency = captured.currency.unwrap();
            for id in ["pending", "done", "refused"] {
                let amount = Money::new(1, currency).ok();
                let request = RefundPayment { id: RefundId::parse(id).unwrap(), amount };
                let refund = store.reserve_refund(&captured, &request, currency).await.unwrap().ok().unwrap();
                if id != "pending" {
                    store.finish_refund(&refund, (id == "done").then_some("entry")).await.unwrap();
                }
            }

            // The scan runs a day later, at once, and after the clock was set back.
            let unfinished = ["Authorizing", "Capturing", "Voiding", "pending"];
            let (today, day) = (Timestamp::now(), Duration::from_hours(24));
            let scans = [(today + day, &unfinished[..]), (today, &[]), (today - day, &unfinished)];
            for (now, expected) in scans {
                let recent = now - Duration::from_hours(1)..now + Duration::from_hours(1);
                let payments = store.unfinished_payments(&recent, 10).await.unwrap();
                let refunds = store.pending_refunds(&recent, &recent, 10).await.unwrap();

                let mut found: Vec<_> = payments.iter().map(|payment| payment.attempt_id.as_str()).collect();
                found.extend(refunds.iter().map(|refund| refund.refund_id.as_str()));
                found.sort_unstable();
                assert_eq!(found, expected, "the calls to repeat at {now}");
            }
        }

        async fn a_batch_extends_held_leases_but_not_released_ones(db: testkit::TestDb) {
            let db = Db::connect(db.url(), MIGRATIONS).await.unwrap();
            let at = |second| Timestamp::UNIX_EPOCH + Duration::from_secs(second);
            let mut extensions = Vec::new();
            // The payment id, its current lease expiry, and the requested expiry.
            let leases = [("a", Some(at(1)), at(5)), ("b", Some(at(1)), at(7)), ("c", None, at(6))];
            for (id, claimed_until, until) in leases {
                let payment_id = PaymentId::parse(id).unwrap();
                extensions.push(LeaseExtension { payment_ids: vec![payment_id.clone()], until });
                let payment =
                    Payment { attempt_id: id.into(), payment_id, claimed_until, ..row(Status::Authorizing) };
                Store::new(db.clone()).insert(WriteRule::Conditional, &payment).await.unwrap();
            }

            extend(&db, &extensions).await.unwrap();

            // Both held leases get the latest expiry of the batch.
            let expiries: Vec<Option<Timestamp>> = with_writer!(db, c => {
                sqlx::query_scalar("select claimed_until from payment order by payment_id").fetch_all(c).await
            })
            .unwrap();
            assert_eq!(expiries, [Some(at(7)), Some(at(7)), None]);
        }
    }

    #[tokio::test]
    async fn a_batch_update_uses_the_index_even_if_planned_for_a_small_table() {
        const INSERT_20_ROWS: &str =
            "insert into payment (attempt_id, payment_id, status, created_at, updated_at)
            select n, n, 'voiding', now(), now() from generate_series(1, 20) as n returning *";
        let Some(database) = testkit::postgres().await else { return };
        let db = Db::connect(database.url(), MIGRATIONS).await.unwrap();
        let rows: Vec<Payment> =
            with_writer!(db, c => sqlx::query_as(INSERT_20_ROWS).fetch_all(c).await).unwrap();
        with_writer!(db, c => sqlx::query("analyze payment").execute(c).await.map(drop)).unwrap();

        assert_eq!(update(&db, &rows).await.unwrap().iter().flatten().count(), 20);

        // Explain the cached plan of `update`'s statement, which is identified by its first words.
        let plan: Vec<String> = with_writer!(db, c => {
            let explain: String =
                sqlx::query_scalar(EXPLAIN_PREPARED).bind("with change").fetch_one(&mut *c).await?;
            sqlx::query_scalar(sqlx::AssertSqlSafe(explain)).fetch_all(c).await
        })
        .unwrap();
        assert!(looks_up_by(&plan, "attempt_id"), "{plan:#?}");
    }
}
