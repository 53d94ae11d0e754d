//! Converts a purchase's row into its audit record, and checks the row's internal consistency.
//!
//! A row stores its purchase's outcome three times: in the saga, in the query columns, and in the stored
//! response. The buyer sees the first and the last, and the audit uses the columns, so all three must agree.

use serde::Deserialize;
use service_db::Checked;
use sqlx::FromRow;
use ticketing_types::checkout::{
    CheckoutRecords, PurchaseDetails, PurchaseRecord, PurchaseStatus, PurchaseView,
};
use ticketing_types::inventory::Ticket;
use ticketing_types::{Buyer, Currency, EventId, Line, Money, ProblemKind, PurchaseId, TicketId};
use timestamp::Timestamp;

use crate::domain::purchase::Purchase;
use crate::domain::saga::State;

/// The HTTP status of a sale's stored response.
const SALE_STATUS: i64 = 201;

/// A purchase, with the columns that only the audit reads.
#[derive(sqlx::FromRow)]
pub(super) struct Row {
    // `Purchase` does not validate these two columns, and the box office cannot parse invalid values.
    #[sqlx(try_from = "String")]
    purchase_id: PurchaseId,
    #[sqlx(try_from = "String")]
    buyer: Buyer,
    #[sqlx(flatten)]
    purchase: Purchase,
    status: PurchaseStatus,
    reason: Option<String>,
    amount_minor: Option<i64>,
    currency: Option<Currency>,
    changed_at: Option<Timestamp>,
    /// The purchase that owns this buyer's idempotency key, according to the table `fence`.
    key_owner: Option<String>,
    /// Whether the table `purchase_of_event` lists the purchase for the audited event.
    is_listed: bool,
}

#[derive(Deserialize)]
struct StoredRejection {
    r#type: String,
    status: i64,
    purchase_id: PurchaseId,
}

/// Converts a chunk of rows into records. Reports unreadable and inconsistent rows as conflicts.
pub(super) fn decode<R: sqlx::Row>(rows: &[R], event_id: &EventId) -> sqlx::Result<CheckoutRecords>
where
    Checked<Row>: for<'r> FromRow<'r, R>,
{
    let mut purchases = Vec::with_capacity(rows.len());
    let mut conflicts = Vec::new();
    for row in rows {
        let Some(row) = Checked::<Row>::from_row(row)?.or_note("purchase", &mut conflicts) else { continue };
        if let Some(conflict) = row.conflict(event_id) {
            conflicts.push(format!("the purchase {} {conflict}", row.purchase_id));
        }
        purchases.push(row.into_record(event_id));
    }
    Ok(CheckoutRecords { purchases, conflicts })
}

/// Returns the fields of a ticket that a cancellation does not change.
fn ticket_identity(ticket: &Ticket) -> (&TicketId, &EventId) {
    (&ticket.id, &ticket.event_id)
}

impl Row {
    /// Describes the row's first inconsistency, as the rest of a sentence about the purchase.
    fn conflict(&self, event_id: &EventId) -> Option<&'static str> {
        let Purchase { order, saga, .. } = &self.purchase;
        let status = if saga.is_over() { saga.status() } else { PurchaseStatus::Pending };
        let amount = saga.amount();
        let is_in_cart =
            |event_id: &EventId| order.items.lines().iter().any(|line| line.event_id == *event_id);
        let was_bought = |ticket: &Ticket| status != PurchaseStatus::Rejected && is_in_cart(&ticket.event_id);

        if !self.is_listed {
            Some("has this event in its cart, but the table purchase_of_event does not list it")
        } else if !is_in_cart(event_id) {
            Some("is listed for this event, but its cart does not have it")
        } else if !order.matches_fingerprint() {
            Some("has a fingerprint that does not match its buyer, cart and card")
        } else if self.status != status || saga.state() == State::Busy {
            Some("has one status in its row, and another in its saga")
        } else if !saga.tickets().iter().all(was_bought) {
            Some("has a ticket that it has not bought")
        } else if status == PurchaseStatus::Pending {
            // Before version 0.6, a driver that gave up saved only the saga.
            None
        } else if self.reason.as_ref() != saga.rejection().map(|rejection| &rejection.slug) {
            Some("has one reason in its row, and another in its saga")
        } else if self.amount_minor != amount.map(Money::amount_minor)
            || self.currency != amount.map(Money::currency)
        {
            Some("has one price in its row, and another in its saga")
        } else if self.purchase.cancel_requested && status != PurchaseStatus::Completed {
            Some("has ended, but its row still asks to cancel it")
        } else if !self.matches_stored_response() {
            Some("has an outcome that contradicts its stored response")
        } else {
            None
        }
    }

    /// Whether a finished purchase's stored response agrees with the rest of its row.
    fn matches_stored_response(&self) -> bool {
        let body = self.purchase.answer_body.as_deref().unwrap_or_default();
        let has_sale_status = self.purchase.answer_status == Some(SALE_STATUS);
        match self.status {
            PurchaseStatus::Completed => has_sale_status && self.matches_sale(body),
            PurchaseStatus::Rejected => self.matches_rejection(body),
            // A cancelled purchase usually keeps its sale's response.
            _ if has_sale_status => self.matches_sale(body),
            _ => self.matches_rejection(body),
        }
    }

    fn matches_rejection(&self, body: &str) -> bool {
        let Ok(rejection) = serde_json::from_str::<StoredRejection>(body) else { return false };
        let expected_slug = match self.reason.as_deref() {
            Some(reason) if self.status == PurchaseStatus::Rejected => reason,
            _ => ProblemKind::PurchaseCancelled.slug(),
        };
        // A reason that is not shown to buyers appears as `purchase-refused`.
        let slug = rejection.r#type.strip_prefix("/problems/");
        let slug_matches = slug == Some(expected_slug) || slug == Some(ProblemKind::PurchaseRefused.slug());

        slug_matches
            && Some(rejection.status) == self.purchase.answer_status
            && rejection.purchase_id == self.purchase.id
    }

    fn matches_sale(&self, body: &str) -> bool {
        let Ok(sale) = serde_json::from_str::<PurchaseView>(body) else { return false };
        let Purchase { id, order, terms, saga, .. } = &self.purchase;
        let tickets_match =
            sale.tickets.iter().map(ticket_identity).eq(saga.tickets().iter().map(ticket_identity));
        let tickets_are_valid = sale.tickets.iter().all(|ticket| !ticket.invalid);
        let is_cancelled = self.status == PurchaseStatus::Cancelled || self.purchase.cancel_requested;
        // Responses from version 0.1 have no charge strategy.
        let strategy_matches = sale.charge_strategy.is_none_or(|strategy| strategy == terms.charge_strategy);

        sale.id == *id
            && sale.status == PurchaseStatus::Completed
            && sale.buyer == order.buyer
            && sale.items == order.items
            && sale.amount == saga.amount()
            && tickets_match
            && (tickets_are_valid || is_cancelled)
            && strategy_matches
    }

    fn into_record(self, event_id: &EventId) -> PurchaseRecord {
        let Purchase { order, terms, saga, created_at, .. } = self.purchase;
        let seats = |line: &Line| i64::from(line.quantity.get());
        let lines = order.items.lines().iter();
        let tickets = saga.tickets().iter().filter(|ticket| ticket.event_id == *event_id);
        let mut ticket_ids: Vec<_> = tickets.map(|ticket| ticket.id.as_str().to_owned()).collect();
        ticket_ids.sort_unstable();

        PurchaseRecord {
            id: self.purchase_id,
            buyer: self.buyer,
            idempotency_key: order.idempotency_key,
            status: self.status,
            reason: self.reason,
            amount_minor: self.amount_minor,
            quantity: lines.clone().filter(|line| line.event_id == *event_id).map(seats).sum(),
            quantity_all: lines.clone().map(seats).sum(),
            has_lower_event: lines.map(|line| &line.event_id).any(|other| other < event_id),
            strategy: terms.strategy,
            payment_key: terms.payment_key,
            created_at,
            updated_at: self.changed_at.unwrap_or(created_at),
            details: PurchaseDetails {
                card: order.card,
                currency: self.currency,
                charge_strategy: terms.charge_strategy,
                ticket_ids,
                key_owner: self.key_owner,
            },
        }
    }
}
