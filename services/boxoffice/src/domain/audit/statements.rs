//! Card statements: the charges that the audit counts, buyer by buyer.

use std::collections::BTreeMap;

use chrono::DateTime;
use serde::Serialize;
use ticketing_types::{Buyer, Money};
use utoipa::ToSchema;

use super::records::{Records, View};

/// How many buyers are listed.
const BUYERS_MAX: usize = 100;

/// The card statements of an event's buyers.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Statements {
    /// In the order of the names.
    pub(crate) statements: Vec<Statement>,
}

/// What the card gateway has charged one buyer.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub(crate) struct Statement {
    buyer: Buyer,
    /// An authorization counts, also if it is never captured. Refunds are not shown.
    charges: Vec<Money>,
}

impl Statements {
    /// Returns `None` if records are missing: an empty statement would say that nothing was charged.
    pub(crate) fn of(records: &Records) -> Option<Self> {
        let Records { inventory: Some(inventory), checkout: Some(_), gateway: Some(_), .. } = records else {
            return None;
        };
        // Nothing here depends on the time.
        let view = View::of(records, DateTime::UNIX_EPOCH);
        let mut by_buyer: BTreeMap<&Buyer, Vec<Money>> = BTreeMap::new();
        for purchase in view.purchases() {
            // Checkout saves the amount only with the sale, after the card was charged.
            let price = inventory.event.price;
            let amount = match purchase.amount_minor {
                Some(amount_minor) => Money::new(amount_minor, price.currency()).ok(),
                None => u32::try_from(purchase.quantity).ok().and_then(|quantity| price.times(quantity)),
            };
            for _ in 0..view.charges(purchase) {
                by_buyer.entry(&purchase.buyer).or_default().extend(amount);
            }
        }
        let statement = |(buyer, charges): (&Buyer, _)| Statement { buyer: buyer.clone(), charges };
        Some(Self { statements: by_buyer.into_iter().take(BUYERS_MAX).map(statement).collect() })
    }
}
