//! Reads payment records for the audit, and checks that billing's tables are consistent with each other.
//!
//! Payments and refunds are read from one snapshot, so they agree even while a refund is in progress.

use std::collections::HashMap;

use service_db::{Checked, with_reader, with_snapshot};
use sqlx::QueryBuilder;
use ticketing_types::audit::StoredIds;
use ticketing_types::billing::{
    AuthorizePayment, BillingRecords, PaymentDetails, PaymentRecord, RefundRecord,
};
use ticketing_types::{Buyer, PaymentId};

use super::payments::push_ids;
use super::{Refund, RefundStatus, Store};
use crate::domain::payment::Payment;

/// Uses a subquery, because with a join PostgreSQL would scan `fence` from its start for each lookup.
const PAYMENTS: &str = "
    select payment_id, attempt_id, buyer, card, amount_minor, currency, status, authorization_id, captured_minor,
        refunded_minor, version, claimed_until, created_at, (select f.owner from fence f where f.name = p.payment_id) as owner
    from payment p where true";
/// Omits payments that were voided before any authorization arrived. They moved no money, and their carts may
/// name unknown events.
const PAYMENT_IDS: &str = "
    select payment_id from payment where buyer is not null or captured_minor > 0
    union select payment_id from refund
    union select name from (select name from fence where owner is not null except select payment_id from payment) as deleted";

#[derive(sqlx::FromRow)]
struct PaymentRow {
    #[sqlx(flatten)]
    payment: Payment,
    /// The `attempt_id` stored in `fence`. After a race, it can belong to any of the payment's rows.
    owner: Option<String>,
}

#[derive(sqlx::FromRow)]
struct RefundRow {
    #[sqlx(flatten)]
    refund: Refund,
    gateway_entry_id: Option<String>,
}

impl Store {
    /// Returns the ids of all payments.
    pub(crate) async fn stored_ids(&self) -> sqlx::Result<StoredIds> {
        let purchase_ids = with_reader!(self.db, c => sqlx::query_scalar(PAYMENT_IDS).fetch_all(c).await)?;
        Ok(StoredIds { purchase_ids, ..StoredIds::default() })
    }

    /// Returns every row of these payments.
    pub(crate) async fn audit(&self, payment_ids: &[PaymentId]) -> sqlx::Result<BillingRecords> {
        let (payment_rows, refund_rows) = with_snapshot!(self.db, c => {
            let mut query = QueryBuilder::new(PAYMENTS);
            push_ids(&mut query, payment_ids);
            let payments: Vec<Checked<PaymentRow>> = query.build_query_as().fetch_all(&mut *c).await?;

            let mut query = QueryBuilder::new("select * from refund where true");
            push_ids(&mut query, payment_ids);
            let refunds: Vec<Checked<RefundRow>> = query.build_query_as().fetch_all(&mut *c).await?;
            Ok((payments, refunds))
        })?;

        let mut payments = Vec::new();
        let mut conflicts = Vec::new();
        let mut refunds: HashMap<String, Vec<RefundRow>> = HashMap::new();
        for row in refund_rows.into_iter().filter_map(|row| row.or_note("refund", &mut conflicts)) {
            refunds.entry(row.refund.attempt_id.clone()).or_default().push(row);
        }
        let mut rows: Vec<_> =
            payment_rows.into_iter().filter_map(|row| row.or_note("payment", &mut conflicts)).collect();
        rows.sort_by(|one, other| one.payment.attempt_id.cmp(&other.payment.attempt_id));
        let has_fence = |row: &PaymentRow| {
            let owner =
                rows.binary_search_by_key(&row.owner.as_ref(), |other| Some(&other.payment.attempt_id));
            owner.is_ok_and(|at| rows[at].payment.payment_id == row.payment.payment_id)
        };
        for PaymentRow { payment, .. } in rows.iter().filter(|row| !has_fence(row)) {
            conflicts.push(format!(
                "the payment {} is not the owner of its name in the table fence",
                payment.payment_id
            ));
        }
        for row in rows {
            let refunds = refunds.remove(&row.payment.attempt_id).unwrap_or_default();
            conflicts.extend(
                row.conflict(&refunds).map(|what| format!("the payment {} {what}", row.payment.payment_id)),
            );
            payments.push(record(row.payment, refunds));
        }
        for RefundRow { refund, .. } in refunds.into_values().flatten() {
            conflicts.push(format!("a refund of {} belongs to no row of this payment", refund.payment_id));
        }
        Ok(BillingRecords { payments, conflicts })
    }
}

impl PaymentRow {
    fn conflict(&self, refunds: &[RefundRow]) -> Option<String> {
        let payment = &self.payment;
        let refunds = refunds.iter().map(|row| &row.refund);
        let accepted = refunds.clone().filter(|refund| refund.status != RefundStatus::Refused);
        let sum =
            accepted.clone().fold(0_i64, |sum, refund| sum.saturating_add(refund.amount.amount_minor()));
        // While a refund is pending, it lowers the `refundable_minor` stored with later refunds, and a
        // rejection does not correct those. So that column is checked only if no refund was rejected.
        let least_left = accepted.clone().map(|refund| refund.refundable_minor).min();
        let none_refused = accepted.count() == refunds.len();
        if payment.buyer.is_some() && request(payment).is_none() {
            Some("has no valid buyer or amount".to_owned())
        } else if refunds.clone().any(|refund| refund.payment_id != payment.payment_id) {
            Some("has a refund of another payment".to_owned())
        } else if sum != payment.refunded_minor {
            Some(format!(
                "says that {} were refunded, but its refunds add up to {sum}",
                payment.refunded_minor
            ))
        } else if none_refused && least_left.is_some_and(|left| left != payment.refundable_minor()) {
            Some(format!(
                "has {} left to refund, but its last refund says otherwise",
                payment.refundable_minor()
            ))
        } else {
            None
        }
    }
}

fn record(payment: Payment, refunds: Vec<RefundRow>) -> PaymentRecord {
    let done = refunds.into_iter().filter(|row| row.refund.status == RefundStatus::Done);
    let refunds =
        done.map(|row| RefundRecord { entry_id: row.gateway_entry_id, amount: row.refund.amount }).collect();
    PaymentRecord {
        status: payment.status.public(),
        captured_minor: payment.captured_minor,
        refunded_minor: payment.refunded_minor,
        details: Some(PaymentDetails {
            request: request(&payment),
            authorization_id: payment.authorization_id,
            refunds,
        }),
        id: payment.payment_id,
    }
}

/// Returns a payment's authorization request, unless its buyer is invalid. The front door could not parse
/// such a record.
fn request(payment: &Payment) -> Option<AuthorizePayment> {
    payment.request().filter(|request| Buyer::parse(request.buyer.as_str()).is_ok())
}
