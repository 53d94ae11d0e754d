//! Finds the seats that were sold more than once in a room: an event that a talk's audience buys on its
//! phones.
//!
//! The shop does not number its seats, so the number comes from what a purchase has read. In a room
//! with 10 seats, a purchase that read "10 are free" took seat 1. If two purchases both read "3 are
//! free", both took seat 8.

use std::collections::BTreeMap;

use serde::Serialize;
use ticketing_types::inventory::EventView;
use timestamp::Timestamp;
use utoipa::ToSchema;

use super::sales::Sales;

/// The audience's sale. It is public, so it omits purchase ids.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub(crate) struct RoomView {
    /// The newest room. Null if there is none, or if the stage was cleared after it was created.
    pub(crate) event: Option<EventView>,
    /// When the stage was last cleared, or else when the box office started. An older `event` may be over.
    pub(crate) cleared_at: Timestamp,
    /// When this snapshot was started.
    pub(crate) read_at: Timestamp,
    /// Whether the room's strategy guarantees that no seat is sold twice.
    pub(crate) is_protected: bool,
    /// How many tickets were compared. While this is less than `event.sold`, `repeated` may be incomplete.
    pub(crate) counted: i64,
    /// The seats that more than one purchase has taken.
    pub(crate) repeated: Vec<Seat>,
    /// The address at which phones reach the shop, if the shop knows one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) public_url: Option<String>,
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
    /// How many of the room's tickets were counted.
    pub(crate) tickets: i64,
    /// How often each seat was sold, by seat number.
    sales_by_seat: BTreeMap<i64, usize>,
}

impl Tally {
    /// Counts the room's sales among `sales`.
    pub(crate) fn new(room: &EventView, sales: &Sales) -> Self {
        let mut tally = Self::default();
        // Once a seat is back on sale, the stock that a purchase read no longer identifies its seat.
        if room.returned > 0 {
            return tally;
        }

        for (tickets, available_read) in sales.of_event(&room.id) {
            tally.tickets += tickets;
            let Some(free_seats) = available_read else { continue };
            for ticket in 1..=tickets {
                *tally.sales_by_seat.entry(room.capacity - free_seats + ticket).or_default() += 1;
            }
        }
        tally
    }

    /// Returns the seats that were sold more than once, in ascending order.
    pub(crate) fn repeated(&self) -> Vec<Seat> {
        let seats = self.sales_by_seat.iter().map(|(&number, &times)| Seat { number, times });
        seats.filter(|seat| seat.times > 1).collect()
    }
}
