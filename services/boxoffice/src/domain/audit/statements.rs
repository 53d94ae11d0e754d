//! Card statements: the charges that the audit counts, buyer by buyer.
//!
//! The number of charges comes from the payment gateway's ledger, so a double charge appears as it would to
//! the buyer. Each charge is shown with its purchase's price.

use std::collections::BTreeMap;

use chrono::DateTime;
use serde::Serialize;
use ticketing_types::{Buyer, Money, examples};
use utoipa::ToSchema;

use super::records::{RecordIndex, Records};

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

/// One buyer's charges and refunds. Amounts cover whole purchases, including seats for other events.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub(crate) struct Statement {
    buyer: Buyer,
    /// All charges, including refunded ones. An authorization counts even if it is voided or never captured.
    charges: Vec<Money>,
    /// The total refunded. Absent if nothing was refunded.
    #[serde(skip_serializing_if = "Option::is_none")]
    refunded: Option<Money>,
    /// The total of voided or expired authorizations, which the buyer does not pay. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    voided: Option<Money>,
}

impl Statements {
    /// Returns `None` if records are missing: an empty statement would say that nothing was charged.
    pub(crate) fn from_records(records: &Records) -> Option<Self> {
        let Records { inventory: Some(inventory), checkout: Some(_), gateway: Some(_), .. } = records else {
            return None;
        };
        // Nothing here depends on the time.
        let index = RecordIndex::new(records, DateTime::UNIX_EPOCH);
        let price = inventory.event.price;

        let mut charges_by_buyer: BTreeMap<&Buyer, Vec<Money>> = BTreeMap::new();
        let mut refunded_by_buyer: BTreeMap<&Buyer, i64> = BTreeMap::new();
        let mut voided_by_buyer: BTreeMap<&Buyer, i64> = BTreeMap::new();
        for purchase in index.purchases() {
            // The card may be charged before checkout has saved the amount. Then use the event's price.
            let amount = match purchase.amount_minor {
                Some(amount_minor) => Money::new(amount_minor, price.currency()).ok(),
                None => u32::try_from(purchase.quantity).ok().and_then(|quantity| price.times(quantity)),
            };
            for _ in 0..index.charges(purchase) {
                charges_by_buyer.entry(&purchase.buyer).or_default().extend(amount);
            }
            if let Some(totals) = index.ledger(purchase)
                && totals.refunded_minor > 0
            {
                let sum = refunded_by_buyer.entry(&purchase.buyer).or_default();
                *sum = sum.saturating_add(totals.refunded_minor);
            }
            for _ in 0..index.ledger(purchase).map_or(0, |totals| totals.voided_authorizations) {
                let sum = voided_by_buyer.entry(&purchase.buyer).or_default();
                *sum = sum.saturating_add(amount.map_or(0, |amount| amount.amount_minor()));
            }
        }

        let to_money = |sum: &i64| Money::new(*sum, price.currency()).ok();
        let mut statements = Vec::new();
        for (buyer, charges) in charges_by_buyer.into_iter().take(LISTED_BUYERS_MAX) {
            let refunded = refunded_by_buyer.get(buyer).and_then(to_money);
            let voided = voided_by_buyer.get(buyer).and_then(to_money);
            statements.push(Statement { buyer: buyer.clone(), charges, refunded, voided });
        }
        Some(Self { statements })
    }
}
