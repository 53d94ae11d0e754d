//! Builds the four services' records of a correct sale, which the audit's tests then corrupt.

use std::time::Duration;

use ticketing_types::billing::{
    AuthorizePayment, BillingRecords, PaymentDetails, PaymentRecord, PaymentStatus, RefundRecord,
};
use ticketing_types::checkout::{CheckoutRecords, PurchaseDetails};
use ticketing_types::gateway::{EntryKind, EntryRecord, Ledger, LedgerTotals};
use ticketing_types::inventory::{
    Availability, EventView, HoldDetails, HoldRecord, HoldStatus, InventoryRecords,
};
use ticketing_types::{Buyer, Card, ChargeStrategy, Currency, Money, PaymentKey, PurchaseId, Strategy};

use super::super::*;

/// The price of one seat, in cents.
pub(super) const PRICE: i64 = 5000;

/// The fixed time at which all records are written and audited.
pub(super) fn now() -> Timestamp {
    Timestamp::UNIX_EPOCH + Duration::from_secs(1_800_000_000)
}

pub(super) fn event_id() -> EventId {
    EventId::parse("gala").expect("an id")
}

/// The outcome of one purchase in a correct sale.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Outcome {
    Completed,
    Declined,
    SoldOut,
    Cancelled,
    /// The seat reservation expired after the card was authorized.
    Expired,
}

impl Outcome {
    /// Whether the purchase got tickets. A cancelled one keeps them, because the event does not resell seats.
    fn has_tickets(self) -> bool {
        matches!(self, Self::Completed | Self::Cancelled)
    }
}

/// What the services' records of one purchase have in common.
struct Order {
    id: PurchaseId,
    buyer: Buyer,
    idempotency_key: String,
    quantity: i64,
    amount: Money,
    card: Card,
    ticket_ids: Vec<String>,
    outcome: Outcome,
}

/// Returns the records of a correct sale, given each purchase's quantity and outcome.
pub(super) fn correct_sale(capacity: i64, purchases: &[(i64, Outcome)]) -> Records {
    let mut records = unsold_event(capacity);
    for &(quantity, outcome) in purchases {
        add_purchase(&mut records, quantity, outcome);
    }
    records
}

fn unsold_event(capacity: i64) -> Records {
    let event = EventView {
        id: event_id(),
        name: "Gala".into(),
        capacity,
        price: Money::new(PRICE, Currency::parse("EUR").expect("a code")).expect("not negative"),
        max_per_buyer: None,
        resell_cancelled: false,
        returned: 0,
        available: capacity,
        held: 0,
        sold: 0,
        oversold: 0,
        availability: Availability::Available,
        created_at: now(),
    };
    Records {
        inventory: Some(InventoryRecords {
            event,
            holds: vec![],
            stale_tokens_rejected: 0,
            accepted_tokens: vec![],
            conflicts: vec![],
        }),
        checkout: Some(CheckoutRecords { purchases: vec![], conflicts: vec![] }),
        billing: Some(BillingRecords { payments: vec![], conflicts: vec![] }),
        gateway: Some(Ledger { totals: vec![], conflicts: vec![] }),
        is_event_missing: false,
    }
}

/// Adds a purchase to the records of each service that it reaches. The ids are `p-0`, `p-1`, and so on.
pub(super) fn add_purchase(records: &mut Records, quantity: i64, outcome: Outcome) {
    let number = checkout(records).purchases.len();
    let event = &inventory(records).event;
    // With too few free seats, the purchase is sold out, whichever outcome was requested.
    let outcome = if event.available < quantity { Outcome::SoldOut } else { outcome };
    let tickets = if outcome.has_tickets() { quantity } else { 0 };
    let order = Order {
        id: PurchaseId::parse(format!("p-{number}")).expect("an id"),
        buyer: Buyer::parse(format!("buyer-{number}")).expect("a buyer"),
        idempotency_key: format!("key-{number}"),
        quantity,
        amount: Money::new(quantity * PRICE, event.price.currency()).expect("not negative"),
        card: if outcome == Outcome::Declined { Card::CardDeclined } else { Card::CardOk },
        ticket_ids: (0..tickets).map(|seat| format!("t-{number}-{seat}")).collect(),
        outcome,
    };

    checkout(records).purchases.push(purchase_record(&order));
    if outcome == Outcome::SoldOut {
        return;
    }

    add_hold(inventory(records), &order);
    let (payment, totals) = payment_records(&order);
    billing(records).payments.push(payment);
    ledger(records).totals.push(totals);
}

/// Returns a purchase's record in checkout.
fn purchase_record(order: &Order) -> PurchaseRecord {
    let (status, reason) = match order.outcome {
        Outcome::Completed => (PurchaseStatus::Completed, None),
        Outcome::Cancelled => (PurchaseStatus::Cancelled, None),
        Outcome::Declined => (PurchaseStatus::Rejected, Some("payment-declined")),
        Outcome::SoldOut => (PurchaseStatus::Rejected, Some("sold-out")),
        Outcome::Expired => (PurchaseStatus::Rejected, Some("hold-expired")),
    };
    // A purchase gets its price when its seats are held.
    let has_price = order.outcome != Outcome::SoldOut;
    PurchaseRecord {
        id: order.id.clone(),
        buyer: order.buyer.clone(),
        idempotency_key: order.idempotency_key.clone(),
        status,
        reason: reason.map(str::to_owned),
        amount_minor: has_price.then_some(order.amount.amount_minor()),
        quantity: order.quantity,
        quantity_all: order.quantity,
        has_lower_event: false,
        strategy: Strategy::Raft,
        payment_key: PaymentKey::Stable,
        created_at: now(),
        updated_at: now(),
        details: PurchaseDetails {
            card: order.card,
            currency: has_price.then_some(order.amount.currency()),
            charge_strategy: ChargeStrategy::Raft,
            ticket_ids: order.ticket_ids.clone(),
            key_owner: Some(order.id.to_string()),
        },
    }
}

/// Adds a purchase's hold (its seat reservation), and takes its tickets from the stock.
fn add_hold(inventory: &mut InventoryRecords, order: &Order) {
    let status = match order.outcome {
        Outcome::Completed | Outcome::Cancelled => HoldStatus::Confirmed,
        Outcome::Expired => HoldStatus::Expired,
        Outcome::Declined | Outcome::SoldOut => HoldStatus::Released,
    };
    let tickets = order.ticket_ids.len() as i64;
    let fencing_token = inventory.holds.len() as i64 + 1;

    inventory.holds.push(HoldRecord {
        id: order.id.hold(),
        status,
        quantity: order.quantity,
        tickets,
        expires_at: now(),
        strategy: Strategy::Raft,
        fencing_token: Some(fencing_token),
        details: HoldDetails {
            buyer: order.buyer.clone(),
            amount: order.amount,
            is_cancelled: order.outcome == Outcome::Cancelled,
            ticket_ids: order.ticket_ids.clone(),
        },
    });
    inventory.accepted_tokens.push(fencing_token);
    inventory.event.available -= tickets;
    inventory.event.sold += tickets;
}

/// Returns a purchase's records in billing and in the ledger.
fn payment_records(order: &Order) -> (PaymentRecord, LedgerTotals) {
    use EntryKind::{Authorize, Capture, Decline, Refund, Void};

    let Order { id, outcome, .. } = order;
    let request = AuthorizePayment { buyer: order.buyer.clone(), amount: order.amount, card: order.card };
    let (status, kinds): (_, &[EntryKind]) = match outcome {
        Outcome::Completed => (PaymentStatus::Captured, &[Authorize, Capture]),
        Outcome::Cancelled => (PaymentStatus::Captured, &[Authorize, Capture, Refund]),
        Outcome::Declined => (PaymentStatus::Declined, &[Decline]),
        Outcome::Expired | Outcome::SoldOut => (PaymentStatus::Voided, &[Authorize, Void]),
    };

    let count = |kind| i64::from(kinds.contains(&kind));
    let entry_id = |kind| kinds.contains(&kind).then(|| format!("{id}-{kind:?}"));
    let entry = |&kind: &EntryKind| EntryRecord {
        id: entry_id(kind).expect("one of the kinds"),
        kind,
        amount: request.amount,
        card: (!matches!(kind, Void | Refund)).then_some(request.card),
        authorization_id: if kind == Capture { entry_id(Authorize) } else { None },
    };

    let amount_minor = request.amount.amount_minor();
    let captured_minor = count(Capture) * amount_minor;
    let refunded_minor = count(Refund) * amount_minor;
    let totals = LedgerTotals {
        reference: id.payment(),
        authorizations: count(Authorize),
        voided_authorizations: count(Void),
        captures: count(Capture),
        captured_minor,
        refunded_minor,
        entries: kinds.iter().map(entry).collect(),
    };

    let refund = entry_id(Refund).map(|id| RefundRecord { entry_id: Some(id), amount: request.amount });
    let details = PaymentDetails {
        request: Some(request),
        authorization_id: entry_id(Authorize),
        refunds: refund.into_iter().collect(),
    };
    let payment = PaymentRecord { id: id.payment(), status, captured_minor, refunded_minor, details };
    (payment, totals)
}

pub(super) fn inventory(records: &mut Records) -> &mut InventoryRecords {
    records.inventory.as_mut().expect("records")
}

pub(super) fn checkout(records: &mut Records) -> &mut CheckoutRecords {
    records.checkout.as_mut().expect("records")
}

pub(super) fn billing(records: &mut Records) -> &mut BillingRecords {
    records.billing.as_mut().expect("records")
}

pub(super) fn ledger(records: &mut Records) -> &mut Ledger {
    records.gateway.as_mut().expect("records")
}
