//! Reads payment records for the audit, and checks that billing's tables are consistent with each other.
//!
//! Payments and refunds are read from one snapshot, so they agree even while a refund is in progress.
//!
//! A *conflict* is an inconsistency, described in a sentence for the audit. The table `fence` has one row per
//! payment id, whose `owner` names the payment row that was saved under that id.

use std::collections::HashMap;

use service_db::{Checked, with_reader, with_snapshot};
use sqlx::QueryBuilder;
use ticketing_types::audit::StoredIds;
use ticketing_types::billing::{
    AuthorizePayment, BillingRecords, PaymentDetails, PaymentRecord, RefundRecord,
};
use ticketing_types::{Buyer, PaymentId};

use super::payments::push_id_filter;
use super::{Refund, RefundStatus, Store};
use crate::domain::payment::Payment;

/// Selects [`PaymentRow`]s. It ends in `where true`, so that a filter can be appended.
///
/// It uses a subquery, because with a join PostgreSQL would scan `fence` from its start for each lookup.
const PAYMENTS: &str = "
    select payment_id, attempt_id, buyer, card, amount_minor, currency, status, authorization_id, captured_minor,
        refunded_minor, version, claimed_until, created_at, (select f.owner from fence f where f.name = p.payment_id) as owner
    from payment p where true";
/// Selects the payment ids of all three tables.
///
/// Omits payments that were voided before any authorization arrived. They moved no money, and their purchases
/// may name unknown events.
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
    /// Returns the ids that [`PAYMENT_IDS`] selects. A payment has the same id as its purchase.
    pub(crate) async fn stored_ids(&self) -> sqlx::Result<StoredIds> {
        let purchase_ids = with_reader!(self.db, c => sqlx::query_scalar(PAYMENT_IDS).fetch_all(c).await)?;
        Ok(StoredIds { purchase_ids, ..StoredIds::default() })
    }

    /// Returns the audit records of these payments, and their conflicts.
    pub(crate) async fn audit(&self, payment_ids: &[PaymentId]) -> sqlx::Result<BillingRecords> {
        let (payment_rows, refund_rows) = with_snapshot!(self.db, c => {
            let mut query = QueryBuilder::new(PAYMENTS);
            push_id_filter(&mut query, payment_ids);
            let payments: Vec<Checked<PaymentRow>> = query.build_query_as().fetch_all(&mut *c).await?;

            let mut query = QueryBuilder::new("select * from refund where true");
            push_id_filter(&mut query, payment_ids);
            let refunds: Vec<Checked<RefundRow>> = query.build_query_as().fetch_all(&mut *c).await?;
            Ok((payments, refunds))
        })?;

        Ok(build_records(payment_rows, refund_rows))
    }
}

/// Matches the refunds to their payment rows, and collects all conflicts.
fn build_records(
    payment_rows: Vec<Checked<PaymentRow>>,
    refund_rows: Vec<Checked<RefundRow>>,
) -> BillingRecords {
    let mut conflicts = Vec::new();

    // 1. Keep the rows that could be decoded. `or_note` adds a conflict for each of the others.
    let mut refunds_by_attempt: HashMap<String, Vec<RefundRow>> = HashMap::new();
    for row in refund_rows {
        let Some(row) = row.or_note("refund", &mut conflicts) else { continue };
        refunds_by_attempt.entry(row.refund.attempt_id.clone()).or_default().push(row);
    }
    let mut rows: Vec<_> =
        payment_rows.into_iter().filter_map(|row| row.or_note("payment", &mut conflicts)).collect();
    rows.sort_by(|a, b| a.payment.attempt_id.cmp(&b.payment.attempt_id));

    // 2. Check each payment against `fence`.
    for row in &rows {
        if !row.has_valid_owner(&rows) {
            let id = &row.payment.payment_id;
            conflicts.push(format!("the payment {id} is not the owner of its name in the table fence"));
        }
    }

    // 3. Check each payment against its refunds.
    let mut payments = Vec::new();
    for PaymentRow { payment, .. } in rows {
        let refunds = refunds_by_attempt.remove(&payment.attempt_id).unwrap_or_default();
        if let Some(conflict) = find_conflict(&payment, &refunds) {
            conflicts.push(format!("the payment {} {conflict}", payment.payment_id));
        }
        payments.push(build_record(payment, refunds));
    }

    // 4. Any remaining refund is an orphan.
    for RefundRow { refund, .. } in refunds_by_attempt.into_values().flatten() {
        conflicts.push(format!("a refund of {} belongs to no row of this payment", refund.payment_id));
    }
    BillingRecords { payments, conflicts }
}

impl PaymentRow {
    /// Whether `owner` names a row of the same payment. `rows` must be sorted by `attempt_id`.
    fn has_valid_owner(&self, rows: &[PaymentRow]) -> bool {
        let Some(owner) = &self.owner else { return false };
        let owner_index = rows.binary_search_by(|row| row.payment.attempt_id.cmp(owner));
        owner_index.is_ok_and(|index| rows[index].payment.payment_id == self.payment.payment_id)
    }
}

/// Returns a payment's first conflict, as a sentence without its subject.
fn find_conflict(payment: &Payment, refunds: &[RefundRow]) -> Option<String> {
    if payment.buyer.is_some() && valid_request(payment).is_none() {
        return Some("has no valid buyer or amount".to_owned());
    }
    if refunds.iter().any(|row| row.refund.payment_id != payment.payment_id) {
        return Some("has a refund of another payment".to_owned());
    }

    let accepted = refunds.iter().filter(|row| row.refund.status != RefundStatus::Rejected);
    let sum = accepted.map(|row| row.refund.amount.amount_minor()).fold(0, i64::saturating_add);
    let refunded = payment.refunded_minor;
    if sum != refunded {
        return Some(format!("says that {refunded} were refunded, but its refunds add up to {sum}"));
    }

    // While a refund is pending, it lowers the `refundable_minor` stored with later refunds, and a refusal
    // does not correct those. So that column is checked only if no refund was refused.
    if refunds.iter().any(|row| row.refund.status == RefundStatus::Rejected) {
        return None;
    }
    let refundable_after_last_refund = refunds.iter().map(|row| row.refund.refundable_minor).min()?;
    let refundable = payment.refundable_minor();
    if refundable_after_last_refund != refundable {
        return Some(format!("has {refundable} left to refund, but its last refund says otherwise"));
    }
    None
}

/// Builds a payment's audit record, which lists only its completed refunds.
fn build_record(payment: Payment, refunds: Vec<RefundRow>) -> PaymentRecord {
    let refunds = refunds
        .into_iter()
        .filter(|row| row.refund.status == RefundStatus::Done)
        .map(|row| RefundRecord { entry_id: row.gateway_entry_id, amount: row.refund.amount })
        .collect();
    PaymentRecord {
        status: payment.status.public(),
        captured_minor: payment.captured_minor,
        refunded_minor: payment.refunded_minor,
        details: PaymentDetails {
            request: valid_request(&payment),
            authorization_id: payment.authorization_id,
            refunds,
        },
        id: payment.payment_id,
    }
}

/// Returns a payment's authorization request, unless its buyer is invalid. The audit's client could not
/// deserialize such a record.
fn valid_request(payment: &Payment) -> Option<AuthorizePayment> {
    payment.request().filter(|request| Buyer::parse(request.buyer.as_str()).is_ok())
}
