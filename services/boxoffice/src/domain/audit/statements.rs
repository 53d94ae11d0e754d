//! Card statements: the charges that the audit counts, buyer by buyer.
//!
//! The charges and their amounts come from the payment gateway's ledger, so a double charge appears as it
//! would to the buyer. Checkout's purchases only say whose charges they are.

use std::collections::HashMap;

use serde::Serialize;
use ticketing_types::audit::Statement;
use ticketing_types::checkout::CheckoutRecords;
use ticketing_types::gateway::{EntryKind, Ledger, LedgerTotals};
use ticketing_types::{Buyer, Money, examples};
use utoipa::ToSchema;

use super::records::{Records, charges_in};

const LISTED_BUYERS_MAX: usize = 100;

/// The card statements of an event's buyers.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({"statements": [
    {"buyer": "alice", "charges": [examples::price()]},
    {"buyer": "bob", "charges": [examples::price()], "refunded": examples::price()}
]}))]
pub(crate) struct Statements {
    /// Sorted by buyer.
    pub(crate) statements: Vec<Statement>,
}

impl Statements {
    /// Lists the first charged buyers, in the order of their purchases. A damaged record could hide a charge,
    /// so the error describes the first one.
    pub(crate) fn new(checkout: &CheckoutRecords, ledger: &Ledger) -> Result<Self, String> {
        if let Some(conflict) = checkout.conflicts.first().or(ledger.conflicts.first()) {
            return Err(conflict.clone());
        }

        let ledger: HashMap<_, _> =
            ledger.totals.iter().map(|totals| (totals.reference.as_str(), totals)).collect();
        let mut buyers = Vec::new();
        let mut payments_by_buyer: HashMap<&Buyer, Vec<&LedgerTotals>> = HashMap::new();
        for purchase in &checkout.purchases {
            let payments = payments_by_buyer.entry(&purchase.buyer).or_insert_with(|| {
                buyers.push(&purchase.buyer);
                Vec::new()
            });
            payments.extend(ledger.get(purchase.id.as_str()));
        }

        let charged = buyers.into_iter().filter_map(|buyer| statement(buyer, &payments_by_buyer[buyer]));
        let mut statements: Vec<_> = charged.take(LISTED_BUYERS_MAX).collect();
        statements.sort_by(|one, other| one.buyer.cmp(&other.buyer));
        Ok(Self { statements })
    }

    /// Returns `None` if records are missing or damaged, because a statement could then omit a charge.
    pub(crate) fn from_records(records: &Records) -> Option<Self> {
        Self::new(records.checkout.as_ref()?, records.gateway.as_ref()?).ok()
    }

    /// Whether later buyers would not be listed.
    pub(crate) fn is_full(&self) -> bool {
        self.statements.len() == LISTED_BUYERS_MAX
    }
}

/// Returns `None` if the buyer was not charged.
fn statement(buyer: &Buyer, payments: &[&LedgerTotals]) -> Option<Statement> {
    let mut charges = Vec::new();
    let mut refunded_minor = 0_i64;
    let mut voided_minor = 0_i64;
    for totals in payments {
        let is_charge = |kind| matches!(kind, EntryKind::Authorize | EntryKind::Capture);
        let Some(charge) = totals.entries.iter().find(|entry| is_charge(entry.kind)) else { continue };
        charges.extend((0..charges_in(totals)).map(|_| charge.amount));
        refunded_minor = refunded_minor.saturating_add(totals.refunded_minor);
        let voided = charge.amount.amount_minor().saturating_mul(totals.voided_authorizations);
        voided_minor = voided_minor.saturating_add(voided);
    }

    let currency = charges.first()?.currency();
    let total = |minor| Money::new(minor, currency).ok().filter(|_| minor > 0);
    Some(Statement {
        buyer: buyer.clone(),
        charges,
        refunded: total(refunded_minor),
        voided: total(voided_minor),
    })
}
