//! Rooms: the events that the audience buys with phones.
//!
//! The id of a room names its strategy: `room-none-…` is sold without a lock. Only the presenter can create events, so
//! only the presenter decides this.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde::Serialize;
use ticketing_types::checkout::PurchaseView;
use ticketing_types::inventory::EventView;
use ticketing_types::{Cart, ChargeStrategy, EventId, PurchaseId, Strategy};
use utoipa::ToSchema;

/// The beginning of a room's id.
pub(crate) const PREFIX: &str = "room-";

/// The body of `GET /v1/room`. All phones get the same one, so it has no id of a purchase.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub(crate) struct RoomView {
    /// The newest room. Null if there is none, or if the stage was cleared after it was created.
    pub(crate) event: Option<EventView>,
    /// When the stage was last cleared.
    pub(crate) cleared_at: Option<DateTime<Utc>>,
    /// When the reading began.
    pub(crate) read_at: DateTime<Utc>,
    /// Whether the room's strategy promises that no seat is sold twice.
    pub(crate) is_protected: bool,
    /// How many tickets were compared. While this is less than `event.sold`, `repeated` may be incomplete.
    pub(crate) counted: i64,
    /// The seats that more than one purchase has taken.
    pub(crate) repeated: Vec<Seat>,
}

/// A seat. A purchase takes the seat with the number `capacity − available_read + 1`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
pub(crate) struct Seat {
    number: i64,
    /// How many purchases have taken it.
    times: usize,
}

/// Counts the purchases of each seat of one room.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    purchases: BTreeSet<PurchaseId>,
    pub(crate) tickets: i64,
    by_seat: BTreeMap<i64, usize>,
}

impl Tally {
    pub(crate) fn has(&self, id: &PurchaseId) -> bool {
        self.purchases.contains(id)
    }

    /// Counts a purchase that has got its tickets.
    pub(crate) fn add(&mut self, room: &EventView, purchase: PurchaseView) {
        self.purchases.insert(purchase.id);
        let lines = purchase.items.lines();
        let in_room = lines.iter().filter(|line| line.event_id == room.id);
        let quantity: i64 = in_room.map(|line| i64::from(line.quantity.get())).sum();
        self.tickets += quantity;
        // Of a cart with several events, only the number that was read for the first id is known.
        let is_first = lines.iter().all(|line| line.event_id >= room.id);
        if let Some(read) = purchase.timings.available_read.filter(|_| is_first) {
            for ticket in 1..=quantity {
                *self.by_seat.entry(room.capacity - read + ticket).or_default() += 1;
            }
        }
    }

    pub(crate) fn repeated(&self) -> Vec<Seat> {
        let seats = self.by_seat.iter().map(|(&number, &times)| Seat { number, times });
        seats.filter(|seat| seat.times > 1).collect()
    }
}

/// Returns how a cart of rooms protects seats and money if the buyer does not say. `None` leaves both to checkout.
pub(crate) fn strategies(cart: &Cart) -> Option<(Strategy, ChargeStrategy)> {
    let seats = strategy(&cart.lines().first()?.event_id)?;
    // One strategy protects the whole cart. So every event in it must be a room with this strategy.
    if cart.lines().iter().any(|line| strategy(&line.event_id) != Some(seats)) {
        return None;
    }
    // A room may oversell its own seats. But a buyer's idempotency key is valid for all events, so a weak charge strategy could
    // charge twice for another event.
    let implied = seats.default_charge_strategy();
    Some((seats, if implied.promises() { implied } else { ChargeStrategy::Unique }))
}

/// Returns the strategy that the id of a room names.
pub(crate) fn strategy(event: &EventId) -> Option<Strategy> {
    let (name, _) = event.as_str().strip_prefix(PREFIX)?.rsplit_once('-')?;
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
