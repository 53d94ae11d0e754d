//! [`Cart`]: the tickets that one purchase asks for.
//!
//! A cart has 1 to 10 lines (`items` in the API) and at most 10 tickets in total, so that one request cannot
//! reserve many seats. Several lines may name the same event, and are summed before the stock is checked.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{EventId, Invalid, Quantity};

/// A cart item: tickets for one event.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Line {
    pub event_id: EventId,
    pub quantity: Quantity,
}

/// 1 to 10 items, with at most 10 tickets in total.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, utoipa::ToSchema)]
#[schema(value_type = Vec<Line>, min_items = 1, max_items = 10)]
pub struct Cart(Vec<Line>);

impl Cart {
    pub(crate) const LINES_MAX: usize = 10;
    pub const TICKETS_MAX: u32 = 10;

    /// Returns the lines as they were sent.
    pub fn lines(&self) -> &[Line] {
        &self.0
    }

    /// Returns the number of tickets for each event. The order is the same for all carts, so row locks that
    /// are taken in this order cannot deadlock.
    pub fn by_event(&self) -> BTreeMap<&EventId, u32> {
        let mut quantities = BTreeMap::new();
        for line in &self.0 {
            *quantities.entry(&line.event_id).or_insert(0) += line.quantity.get();
        }
        quantities
    }

    /// Rejects more than [`Cart::TICKETS_MAX`] tickets. Call it for new requests: deserialization skips this
    /// check, because version 0.1 stored larger carts.
    pub fn check_size(&self) -> Result<(), Invalid> {
        let ticket_count: u32 = self.0.iter().map(|line| line.quantity.get()).sum();
        if ticket_count > Self::TICKETS_MAX {
            return Err(Invalid::expected("a cart can have at most 10 tickets in total"));
        }
        Ok(())
    }

    /// Creates a cart, checking the number of lines but not the number of tickets.
    fn without_ticket_limit(lines: Vec<Line>) -> Result<Self, Invalid> {
        if !(1..=Self::LINES_MAX).contains(&lines.len()) {
            return Err(Invalid::expected("a cart must have 1 to 10 items"));
        }
        Ok(Self(lines))
    }
}

impl TryFrom<Vec<Line>> for Cart {
    type Error = Invalid;
    fn try_from(lines: Vec<Line>) -> Result<Self, Invalid> {
        let cart = Self::without_ticket_limit(lines)?;
        cart.check_size()?;
        Ok(cart)
    }
}

impl<'de> Deserialize<'de> for Cart {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let lines = Vec::deserialize(deserializer)?;
        Self::without_ticket_limit(lines).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(event: &str, quantity: u64) -> Line {
        Line {
            event_id: EventId::parse(event).expect("id"),
            quantity: Quantity::try_from(quantity).expect("quantity"),
        }
    }

    #[test]
    fn a_cart_has_1_to_10_lines() {
        assert!(Cart::try_from(vec![]).is_err());
        assert!(Cart::try_from(vec![line("a", 1); 11]).is_err());
        assert!(Cart::try_from(vec![line("a", 1); 10]).is_ok());
    }

    #[test]
    fn a_cart_has_at_most_10_tickets_however_they_are_written() {
        assert!(Cart::try_from(vec![line("a", 10)]).is_ok());
        assert!(Cart::try_from(vec![line("a", 5), line("b", 5)]).is_ok());
        assert!(Cart::try_from(vec![line("a", 10), line("b", 1)]).is_err());
    }

    #[test]
    fn two_lines_of_one_event_are_summed() {
        let cart = Cart::try_from(vec![line("b", 2), line("a", 1), line("b", 3)]).expect("3 lines");
        let quantities: Vec<_> =
            cart.by_event().into_iter().map(|(id, quantity)| (id.as_str(), quantity)).collect();
        assert_eq!(quantities, [("a", 1), ("b", 5)]);
    }
}
