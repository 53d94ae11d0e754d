//! The records of a correct sale, for tests to break.

use ticketing_types::billing::{
    AuthorizePayment, BillingRecords, Card, PaymentDetails, PaymentRecord, PaymentStatus, RefundRecord,
};
use ticketing_types::checkout::{CheckoutRecords, PurchaseDetails};
use ticketing_types::gateway::{EntryKind, EntryRecord, Ledger, LedgerTotals};
use ticketing_types::inventory::{
    Availability, EventView, HoldDetails, HoldRecord, HoldStatus, InventoryRecords,
};
use ticketing_types::{Buyer, ChargeStrategy, Currency, Money, PaymentKey, PurchaseId, Strategy};

use super::super::*;

pub(super) const PRICE: i64 = 5000;

pub(super) fn now() -> DateTime<Utc> {
    DateTime::from_timestamp(1_800_000_000, 0).expect("a time")
}

pub(super) fn event_id() -> EventId {
    EventId::parse("gala").expect("an id")
}

/// The outcome of one purchase in a correct sale.
#[derive(Debug, Clone, Copy)]
pub(super) enum Outcome {
    Completed,
    Declined,
    SoldOut,
    Cancelled,
    Expired,
}

/// Returns the records of a correct sale, given each purchase's quantity and outcome.
pub(super) fn correct_sale(capacity: i64, purchases: &[(i64, Outcome)]) -> Records {
    let mut records = empty(capacity);
    for &(quantity, end) in purchases {
        add(&mut records, quantity, end);
    }
    records
}

pub(super) fn empty(capacity: i64) -> Records {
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

pub(super) fn add(records: &mut Records, quantity: i64, end: Outcome) {
    let (inventory, checkout, billing, gateway) = all_mut(records);
    let n = checkout.purchases.len();
    let id = PurchaseId::parse(format!("p-{n}")).expect("an id");
    let amount = quantity * PRICE;
    // With too few free seats, the purchase is sold out, whichever outcome was requested.
    let end = if inventory.event.available < quantity { Outcome::SoldOut } else { end };
    let (status, reason) = match end {
        Outcome::Completed => (PurchaseStatus::Completed, None),
        Outcome::Cancelled => (PurchaseStatus::Cancelled, None),
        Outcome::Declined => (PurchaseStatus::Rejected, Some("payment-declined")),
        Outcome::SoldOut => (PurchaseStatus::Rejected, Some("sold-out")),
        Outcome::Expired => (PurchaseStatus::Rejected, Some("hold-expired")),
    };
    let sold = matches!(end, Outcome::Completed | Outcome::Cancelled);
    let buyer = Buyer::parse(format!("buyer-{n}")).expect("a buyer");
    let price = Money::new(amount, inventory.event.price.currency()).expect("not negative");
    let card = if matches!(end, Outcome::Declined) { Card::CardDeclined } else { Card::CardOk };
    let ticket_ids: Vec<_> = (0..quantity).filter(|_| sold).map(|seat| format!("t-{n}-{seat}")).collect();
    checkout.purchases.push(PurchaseRecord {
        id: id.clone(),
        buyer: buyer.clone(),
        idempotency_key: format!("key-{n}"),
        status,
        reason: reason.map(str::to_owned),
        amount_minor: (!matches!(end, Outcome::SoldOut)).then_some(amount),
        quantity,
        quantity_all: quantity,
        strategy: Strategy::Raft,
        payment_key: PaymentKey::Stable,
        created_at: now(),
        updated_at: now(),
        details: Some(PurchaseDetails {
            card,
            currency: (!matches!(end, Outcome::SoldOut)).then_some(price.currency()),
            charge_strategy: ChargeStrategy::Raft,
            ticket_ids: ticket_ids.clone(),
            key_owner: Some(id.to_string()),
        }),
    });
    if matches!(end, Outcome::SoldOut) {
        return;
    }
    let hold_status = match end {
        Outcome::Completed | Outcome::Cancelled => HoldStatus::Confirmed,
        Outcome::Expired => HoldStatus::Expired,
        Outcome::Declined | Outcome::SoldOut => HoldStatus::Released,
    };
    let token = inventory.holds.len() as i64 + 1;
    inventory.holds.push(HoldRecord {
        id: id.hold(),
        status: hold_status,
        quantity,
        tickets: if sold { quantity } else { 0 },
        expires_at: now(),
        strategy: Strategy::Raft,
        fencing_token: Some(token),
        details: Some(HoldDetails {
            buyer: buyer.clone(),
            amount: price,
            is_cancelled: matches!(end, Outcome::Cancelled),
            ticket_ids,
        }),
    });
    inventory.accepted_tokens.push(token);
    if sold {
        inventory.event.available -= quantity;
        inventory.event.sold += quantity;
    }
    let (payment, totals) = paid(&id, AuthorizePayment { buyer, amount: price, card }, end);
    billing.payments.push(payment);
    gateway.totals.push(totals);
}

/// Returns a purchase's records in billing and in the ledger.
fn paid(id: &PurchaseId, request: AuthorizePayment, end: Outcome) -> (PaymentRecord, LedgerTotals) {
    use EntryKind::{Authorize, Capture, Decline, Refund, Void};
    let (status, kinds): (_, &[EntryKind]) = match end {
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
        authorization_id: entry_id(Authorize).filter(|_| kind == Capture),
    };
    let amount_minor = request.amount.amount_minor();
    let (captured_minor, refunded_minor) = (count(Capture) * amount_minor, count(Refund) * amount_minor);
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
    (
        PaymentRecord { id: id.payment(), status, captured_minor, refunded_minor, details: Some(details) },
        totals,
    )
}

pub(super) type AllRecords<'a> =
    (&'a mut InventoryRecords, &'a mut CheckoutRecords, &'a mut BillingRecords, &'a mut Ledger);

pub(super) fn all_mut(records: &mut Records) -> AllRecords<'_> {
    let Records { inventory, checkout, billing, gateway, .. } = records;
    (
        inventory.as_mut().expect("records"),
        checkout.as_mut().expect("records"),
        billing.as_mut().expect("records"),
        gateway.as_mut().expect("records"),
    )
}
