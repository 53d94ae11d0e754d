//! Decides whether a cart can be held, and computes its price: step 3 of the critical section
//! (`last_ticket_race.rs`).
//!
//! To *hold* a cart is to reserve its seats while the buyer pays.
//!
//! These functions are pure: they use only what step 2 has read.

use ticketing_types::inventory::ShortLine;
use ticketing_types::{EventId, Money};

use super::error::InventoryError;

/// The state of an event, as the critical section reads it.
#[derive(Debug, Clone, Copy, PartialEq, sqlx::FromRow)]
pub(crate) struct Stock {
    #[sqlx(flatten)]
    pub(crate) price: Money,
    pub(crate) max_per_buyer: Option<i64>,
    /// The number of free seats.
    pub(crate) available: i64,
    /// Incremented by every write of the stock.
    pub(crate) version: i64,
    /// The highest fencing token that has written the stock.
    pub(crate) fencing_token: i64,
    /// Seats of this event that the buyer holds or owns; 0 if the event has no limit.
    pub(crate) held_or_owned: i64,
    /// Whether seats may become free again, from a placed hold or a cancelled purchase. Always
    /// `false` if enough are free.
    pub(crate) may_return: bool,
    /// Whether an earlier request has used the id of the requested hold.
    pub(crate) hold_exists: bool,
}

impl Stock {
    /// Whether no seat is free, and none can become free.
    fn is_sold_out_forever(&self) -> bool {
        self.available == 0 && !self.may_return
    }
}

/// One event of a cart: the quantity that the buyer wants, and the stock that was read.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CartEvent<'a> {
    pub(crate) id: &'a EventId,
    pub(crate) quantity: u32,
    pub(crate) stock: Stock,
}

/// Returns the price of a cart, or the first reason why it cannot be held.
pub(crate) fn price_if_available(cart: &[CartEvent<'_>]) -> Result<Money, InventoryError> {
    let short = short_lines(cart);

    // 1. If all events are permanently sold out, that reason takes precedence. Checkout caches such events
    //    and responds "sold out" itself, without knowing prices or limits (its `domain/sold_out.rs`). Both
    //    services must give the same response.
    if cart.iter().all(|event| event.stock.is_sold_out_forever()) {
        return Err(InventoryError::SoldOut(short));
    }

    // 2. Price errors and the per-buyer limit take precedence over missing seats, because waiting for seats
    //    would not help this buyer.
    let price = total_price(cart.iter().map(|event| (event.stock.price, event.quantity)))?;
    for event in cart {
        check_limit(event)?;
    }

    // 3. Every event must have enough free seats.
    if short.is_empty() { Ok(price) } else { Err(InventoryError::SoldOut(short)) }
}

/// Returns the events that have fewer free seats than the cart wants.
fn short_lines(cart: &[CartEvent<'_>]) -> Vec<ShortLine> {
    cart.iter()
        .filter(|event| event.stock.available < i64::from(event.quantity))
        .map(|event| ShortLine {
            event_id: event.id.clone(),
            requested: event.quantity,
            available: event.stock.available,
            may_return: event.stock.may_return,
        })
        .collect()
}

/// Fails if the buyer would have more seats of this event than its limit allows.
fn check_limit(event: &CartEvent<'_>) -> Result<(), InventoryError> {
    let held_or_owned = event.stock.held_or_owned;
    let requested = i64::from(event.quantity);
    match event.stock.max_per_buyer {
        Some(limit) if held_or_owned + requested > limit => {
            Err(InventoryError::LimitReached { event_id: event.id.clone(), limit, held_or_owned, requested })
        }
        _ => Ok(()),
    }
}

/// Adds up lines of (unit price, quantity). All prices must have the same currency.
fn total_price(lines: impl IntoIterator<Item = (Money, u32)>) -> Result<Money, InventoryError> {
    let mut total: Option<Money> = None;
    for (price, quantity) in lines {
        let sum = total.unwrap_or(Money::zero(price.currency()));
        if sum.currency() != price.currency() {
            return Err(InventoryError::MixedCurrencies);
        }
        let line_price = price.times(quantity).ok_or(InventoryError::AmountTooLarge)?;
        total = Some(sum.plus(line_price).ok_or(InventoryError::AmountTooLarge)?);
    }
    Ok(total.expect("a cart has at least one line"))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use ticketing_types::Currency;

    fn event_id(id: &str) -> EventId {
        EventId::parse(id).expect("an id")
    }

    /// Returns a request for `quantity` seats of an event that has `available` free seats and no limit.
    fn cart_event(id: &EventId, quantity: u32, available: i64) -> CartEvent<'_> {
        let stock = Stock {
            price: money(1, "EUR"),
            max_per_buyer: None,
            available,
            version: 0,
            fencing_token: 0,
            held_or_owned: 0,
            may_return: false,
            hold_exists: false,
        };
        CartEvent { id, quantity, stock }
    }

    /// The events that are short, as (event, requested, available).
    fn shortages(cart: &[CartEvent<'_>]) -> Vec<(String, u32, i64)> {
        match price_if_available(cart) {
            Ok(_) => Vec::new(),
            Err(InventoryError::SoldOut(short)) => short
                .into_iter()
                .map(|line| (line.event_id.to_string(), line.requested, line.available))
                .collect(),
            Err(other) => panic!("{other}"),
        }
    }

    #[test]
    fn the_last_ticket_can_be_bought_and_no_more() {
        let a = event_id("a");
        assert_eq!(shortages(&[cart_event(&a, 1, 1)]), []);
        assert_eq!(shortages(&[cart_event(&a, 2, 1)]), [("a".to_owned(), 2, 1)]);
        assert_eq!(shortages(&[cart_event(&a, 1, -3)]), [("a".to_owned(), 1, -3)]);
    }

    #[test]
    fn one_short_event_refuses_the_whole_cart_and_only_it_is_named() {
        let a = event_id("a");
        let b = event_id("b");
        assert_eq!(shortages(&[cart_event(&a, 1, 10), cart_event(&b, 2, 1)]), [("b".to_owned(), 2, 1)]);
    }

    #[test]
    fn what_a_buyer_has_already_counts_against_the_limit() {
        let a = event_id("a");
        let mut line = cart_event(&a, 2, 10);
        line.stock.max_per_buyer = Some(3);
        line.stock.held_or_owned = 1;
        assert!(price_if_available(std::slice::from_ref(&line)).is_ok());

        line.stock.held_or_owned = 2;
        let result = price_if_available(&[line]);
        assert_matches!(
            result,
            Err(InventoryError::LimitReached { limit: 3, held_or_owned: 2, requested: 2, .. })
        );
    }

    #[test]
    fn the_limit_comes_before_missing_seats_unless_the_cart_is_sold_out_forever() {
        let a = event_id("a");
        let mut line = cart_event(&a, 2, 0);
        line.stock.max_per_buyer = Some(1);
        assert_eq!(shortages(std::slice::from_ref(&line)), [("a".to_owned(), 2, 0)]);

        line.stock.may_return = true;
        assert_matches!(price_if_available(&[line]), Err(InventoryError::LimitReached { .. }));
    }

    fn money(amount_minor: i64, code: &str) -> Money {
        Money::new(amount_minor, Currency::parse(code).expect("a code")).expect("not negative")
    }

    #[test]
    fn lines_are_multiplied_and_summed() {
        let sum = total_price([(money(250, "EUR"), 2), (money(1, "EUR"), 3)]).expect("no overflow");
        assert_eq!(sum, money(503, "EUR"));
    }

    #[test]
    fn mixed_currencies_and_overflows_are_refused() {
        let mixed = total_price([(money(1, "EUR"), 1), (money(1, "USD"), 1)]);
        assert_matches!(mixed, Err(InventoryError::MixedCurrencies));

        let product = total_price([(money(i64::MAX, "EUR"), 2)]);
        assert_matches!(product, Err(InventoryError::AmountTooLarge));

        let sum = total_price([(money(i64::MAX, "EUR"), 1), (money(1, "EUR"), 1)]);
        assert_matches!(sum, Err(InventoryError::AmountTooLarge));
    }
}
