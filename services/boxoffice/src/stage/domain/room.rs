//! Chooses the strategies for a purchase in a room.
//!
//! A *room* is an event whose tickets the audience of a talk buys with their phones. The presenter
//! wants to show it overselling, but a phone is not allowed to ask for an unsafe strategy. So the id
//! of the event names the strategy: `room-none-42` is sold with `none`, which takes no lock. Only the
//! presenter can create events, so only the presenter decides this.

use ticketing_types::{Cart, ChargeStrategy, EventId, Strategy};

/// The id prefix of a room.
pub(crate) const PREFIX: &str = "room-";

/// Returns a cart's seat strategy, which guards the stock, and its charge strategy.
///
/// A strategy applies to the whole cart, and a room must not make another event unsafe. So this returns
/// `None` unless all events are rooms with the same strategy. Checkout then uses its defaults.
pub(crate) fn strategies(cart: &Cart) -> Option<(Strategy, ChargeStrategy)> {
    let seat_strategy = strategy(&cart.lines().first()?.event_id)?;
    let all_agree = cart.lines().iter().all(|line| strategy(&line.event_id) == Some(seat_strategy));
    all_agree.then(|| (seat_strategy, safe_charge_strategy(seat_strategy)))
}

/// Returns the strategy in an id of the form `room-<strategy>-<suffix>`; `None` for any other event.
pub(crate) fn strategy(event: &EventId) -> Option<Strategy> {
    let (name, _suffix) = event.as_str().strip_prefix(PREFIX)?.rsplit_once('-')?;
    name.parse().ok()
}

/// Returns a strategy that prevents double charges, even in a room that oversells.
///
/// A charge strategy protects the buyer's idempotency keys, which all events share. So an unsafe one
/// could also cause a double charge outside the room.
pub(crate) fn safe_charge_strategy(seat_strategy: Strategy) -> ChargeStrategy {
    let default_strategy = seat_strategy.default_charge_strategy();
    if default_strategy.never_charges_twice() { default_strategy } else { ChargeStrategy::Unique }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the strategies for a cart with one ticket for each of these events.
    fn strategies_for(events: &[&str]) -> Option<(Strategy, ChargeStrategy)> {
        let lines = events.iter().map(|id| json!({"event_id": id, "quantity": 1})).collect();
        strategies(&serde_json::from_value(lines).expect("a cart"))
    }

    #[test]
    fn a_room_sets_the_seat_strategy_and_keeps_a_safe_charge_strategy() {
        for &strategy in Strategy::ALL {
            let (seat_strategy, charge_strategy) =
                strategies_for(&[&format!("room-{strategy}-1"), &format!("room-{strategy}-2")])
                    .expect("rooms");
            assert_eq!(seat_strategy, strategy);
            assert!(charge_strategy.never_charges_twice(), "{strategy}");
        }
    }

    #[test]
    fn a_room_sets_no_strategy_for_a_mixed_cart() {
        // An ordinary event, two rooms with other strategies, and two malformed room ids.
        for other in ["gala", "room-raft-1", "room-process-1", "room-none", "room-12-b"] {
            for position in 0..3 {
                let mut cart = ["room-none-1"; 3];
                cart[position] = other;
                assert_eq!(strategies_for(&cart), None, "{cart:?}");
            }
        }
    }
}
