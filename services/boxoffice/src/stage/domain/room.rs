//! Chooses the strategies for a purchase in a room.
//!
//! A *room* is an event whose tickets the audience of a talk buys with their phones. The presenter
//! wants to show it overselling, but a phone is not allowed to ask for an unsafe strategy. So the id
//! of the event names the strategy: `room-none-42` is sold with `none`, which takes no lock. Only the
//! presenter can create events, so only the presenter decides this.

use ticketing_types::{Cart, ChargeStrategy, EventId, Strategy};

/// The id prefix of a room.
pub(crate) const PREFIX: &str = "room-";

/// Returns the strategy for the seats of a cart, and the one for its money.
///
/// A strategy applies to the whole cart, and a room must not make another event unsafe. So this returns
/// `None` unless all events are rooms with the same strategy. Checkout then uses its defaults.
pub(crate) fn strategies(cart: &Cart) -> Option<(Strategy, ChargeStrategy)> {
    let for_seats = strategy(&cart.lines().first()?.event_id)?;
    let all_agree = cart.lines().iter().all(|line| strategy(&line.event_id) == Some(for_seats));
    all_agree.then(|| (for_seats, safe_charge_strategy(for_seats)))
}

/// Returns the strategy in an id of the form `room-<strategy>-<suffix>`; `None` for any other event.
pub(crate) fn strategy(event: &EventId) -> Option<Strategy> {
    let (name, _suffix) = event.as_str().strip_prefix(PREFIX)?.rsplit_once('-')?;
    name.parse().ok()
}

/// Returns a strategy that protects the money, even in a room that oversells.
///
/// A charge strategy protects the buyer's idempotency keys, which all events share. So an unsafe one
/// could also cause a double charge outside the room.
fn safe_charge_strategy(for_seats: Strategy) -> ChargeStrategy {
    let usual = for_seats.default_charge_strategy();
    if usual.never_charges_twice() { usual } else { ChargeStrategy::Unique }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn of(events: &[&str]) -> Option<(Strategy, ChargeStrategy)> {
        let lines = events.iter().map(|id| json!({"event_id": id, "quantity": 1})).collect();
        strategies(&serde_json::from_value(lines).expect("a cart"))
    }

    #[test]
    fn a_room_sets_the_seat_strategy_and_keeps_a_safe_charge_strategy() {
        for &strategy in Strategy::ALL {
            let (seats, money) =
                of(&[&format!("room-{strategy}-1"), &format!("room-{strategy}-2")]).expect("rooms");
            assert_eq!(seats, strategy);
            assert!(money.never_charges_twice(), "{strategy}");
        }
    }

    #[test]
    fn a_room_sets_no_strategy_for_a_mixed_cart() {
        for other in ["gala", "room-raft-1", "room-process-1", "room-none", "room-12-b"] {
            for at in 0..3 {
                let mut cart = ["room-none-1"; 3];
                cart[at] = other;
                assert_eq!(of(&cart), None, "{cart:?}");
            }
        }
    }
}
