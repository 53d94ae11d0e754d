//! Rooms: the events that the audience buys with phones.
//!
//! The id of a room names its strategy: `room-none-…` is sold without a lock. Only the presenter can create events, so
//! only the presenter decides this.

use ticketing_types::{Cart, ChargeStrategy, EventId, Strategy};

/// Returns how seats and money are protected if the buyer does not say. `None` leaves both to checkout.
pub(crate) fn strategies(cart: &Cart) -> Option<(Strategy, ChargeStrategy)> {
    let mut named = cart.lines().iter().map(|line| strategy(&line.event_id));
    let seats = named.next()??;
    // One strategy protects the whole cart. So every event in it must have been opened with this one.
    if named.any(|other| other != Some(seats)) {
        return None;
    }
    // A buyer's keys are shared by all events, so a room must not weaken their protection.
    let implied = seats.default_charge_strategy();
    Some((seats, if implied.promises() { implied } else { ChargeStrategy::Unique }))
}

fn strategy(event: &EventId) -> Option<Strategy> {
    let (name, _) = event.as_str().strip_prefix("room-")?.rsplit_once('-')?;
    name.parse().ok()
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
    fn a_room_chooses_the_strategy_of_its_seats_and_never_weakens_the_money() {
        for &strategy in Strategy::ALL {
            let (seats, money) =
                of(&[&format!("room-{strategy}-1"), &format!("room-{strategy}-2")]).expect("rooms");
            assert_eq!(seats, strategy);
            assert!(money.promises(), "{strategy}");
        }
    }

    #[test]
    fn a_room_decides_nothing_for_another_event_at_any_place_in_the_cart() {
        for other in ["gala", "room-raft-1", "room-process-1", "room-none", "room-12-b"] {
            for at in 0..3 {
                let mut cart = ["room-none-1"; 3];
                cart[at] = other;
                assert_eq!(of(&cart), None, "{cart:?}");
            }
        }
    }
}
