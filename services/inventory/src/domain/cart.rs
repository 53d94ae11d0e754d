//! Compares a cart with the stock, and adds up its price. Pure.

use ticketing_types::inventory::ShortLine;
use ticketing_types::stepping::Step;
use ticketing_types::{EventId, Money};

use super::error::InventoryError;

/// What the critical section reads of an event.
#[derive(Debug, Clone, Copy, PartialEq, sqlx::FromRow)]
pub(crate) struct Stock {
    #[sqlx(flatten)]
    pub(crate) price: Money,
    pub(crate) max_per_buyer: Option<i64>,
    pub(crate) available: i64,
    pub(crate) version: i64,
    /// The highest fencing token that has written the stock.
    pub(crate) fencing_token: i64,
    /// Seats of this event that the buyer holds or owns; 0 if the event has no limit.
    pub(crate) held_or_owned: i64,
    /// Whether the cart wants more than is free, and a placed hold or a cancellation may return some.
    pub(crate) may_return: bool,
    /// Whether the id of the hold is in use.
    pub(crate) hold_exists: bool,
}

impl Stock {
    /// Describes this read for a breakpoint.
    pub(crate) fn step(&self) -> Step {
        Step::ReadStock { available: self.available, version: self.version }
    }
}

/// An event of a cart: what the buyer wants, and what the section has read.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CartEvent<'a> {
    pub(crate) id: &'a EventId,
    pub(crate) quantity: u32,
    pub(crate) stock: Stock,
}

/// Returns the price of a cart, or why it cannot be held.
pub(crate) fn price_if_available(cart: &[CartEvent<'_>]) -> Result<Money, InventoryError> {
    // Checkout gives this answer from memory, without knowing the buyer's limit or the prices. A retry must get the same.
    if cart.iter().all(|event| event.stock.available == 0 && !event.stock.may_return) {
        check_seats(cart)?;
    }
    let price = total(cart.iter().map(|event| (event.stock.price, event.quantity)))?;
    compare(cart)?;
    Ok(price)
}

/// Fails unless every event has enough seats for the cart.
///
/// The limit per buyer comes first: waiting does not change it, but seats may return.
fn compare(cart: &[CartEvent<'_>]) -> Result<(), InventoryError> {
    for CartEvent { id, quantity, stock } in cart {
        let requested = i64::from(*quantity);
        if let Some(limit) = stock.max_per_buyer.filter(|limit| stock.held_or_owned + requested > *limit) {
            let (event_id, held_or_owned) = ((*id).clone(), stock.held_or_owned);
            return Err(InventoryError::LimitReached { event_id, limit, held_or_owned, requested });
        }
    }
    check_seats(cart)
}

fn check_seats(cart: &[CartEvent<'_>]) -> Result<(), InventoryError> {
    let short: Vec<_> = cart
        .iter()
        .filter(|event| event.stock.available < i64::from(event.quantity))
        .map(|event| ShortLine {
            event_id: event.id.clone(),
            requested: event.quantity,
            available: event.stock.available,
            may_return: event.stock.may_return,
        })
        .collect();
    if short.is_empty() { Ok(()) } else { Err(InventoryError::SoldOut(short)) }
}

/// Adds up (price, quantity). All prices must have the same currency.
fn total(lines: impl IntoIterator<Item = (Money, u32)>) -> Result<Money, InventoryError> {
    let mut total: Option<Money> = None;
    for (price, quantity) in lines {
        let sum = total.unwrap_or(Money::zero(price.currency()));
        if sum.currency() != price.currency() {
            return Err(InventoryError::MixedCurrencies);
        }
        let line = price.times(quantity).ok_or(InventoryError::AmountTooLarge)?;
        total = Some(sum.plus(line).ok_or(InventoryError::AmountTooLarge)?);
    }
    Ok(total.expect("a cart has at least one line"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ticketing_types::Currency;

    fn event(id: &str) -> EventId {
        EventId::parse(id).expect("an id")
    }

    fn wanted(id: &EventId, quantity: u32, available: i64) -> CartEvent<'_> {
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
    fn short(cart: &[CartEvent<'_>]) -> Vec<(String, u32, i64)> {
        match compare(cart) {
            Ok(()) => Vec::new(),
            Err(InventoryError::SoldOut(short)) => short
                .into_iter()
                .map(|line| (line.event_id.to_string(), line.requested, line.available))
                .collect(),
            Err(other) => panic!("{other}"),
        }
    }

    #[test]
    fn the_last_ticket_can_be_bought_and_no_more() {
        let a = event("a");
        assert_eq!(short(&[wanted(&a, 1, 1)]), []);
        assert_eq!(short(&[wanted(&a, 2, 1)]), [("a".to_owned(), 2, 1)]);
        assert_eq!(short(&[wanted(&a, 1, -3)]), [("a".to_owned(), 1, -3)]);
    }

    #[test]
    fn one_short_event_refuses_the_whole_cart_and_only_it_is_named() {
        let (a, b) = (event("a"), event("b"));
        assert_eq!(short(&[wanted(&a, 1, 10), wanted(&b, 2, 1)]), [("b".to_owned(), 2, 1)]);
    }

    #[test]
    fn what_a_buyer_has_already_counts_against_the_limit() {
        let a = event("a");
        let mut line = wanted(&a, 2, 10);
        line.stock.max_per_buyer = Some(3);
        line.stock.held_or_owned = 1;
        assert!(compare(std::slice::from_ref(&line)).is_ok());
        line.stock.held_or_owned = 2;
        let refusal = compare(&[line]);
        assert!(matches!(
            refusal,
            Err(InventoryError::LimitReached { limit: 3, held_or_owned: 2, requested: 2, .. })
        ));
    }

    fn money(amount_minor: i64, code: &str) -> Money {
        Money::new(amount_minor, Currency::parse(code).expect("a code")).expect("not negative")
    }

    #[test]
    fn lines_are_multiplied_and_summed() {
        let sum = total([(money(250, "EUR"), 2), (money(1, "EUR"), 3)]).expect("it fits");
        assert_eq!(sum, money(503, "EUR"));
    }

    #[test]
    fn mixed_currencies_and_overflows_are_refused() {
        let mixed = total([(money(1, "EUR"), 1), (money(1, "USD"), 1)]);
        assert!(matches!(mixed, Err(InventoryError::MixedCurrencies)), "{mixed:?}");
        let product = total([(money(i64::MAX, "EUR"), 2)]);
        assert!(matches!(product, Err(InventoryError::AmountTooLarge)), "{product:?}");
        let sum = total([(money(i64::MAX, "EUR"), 1), (money(1, "EUR"), 1)]);
        assert!(matches!(sum, Err(InventoryError::AmountTooLarge)), "{sum:?}");
    }
}
