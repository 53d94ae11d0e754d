//! [`Buyers`]: decides which event the next buyer of a sale wants, and lets two buyers meet at each last
//! seat.
//!
//! The events take turns. A steady sale would pass most last seats with only one buyer in the shop, and so
//! would test a lock only by luck. Therefore the buyer of an event's last seat waits for the next buyer, who
//! then wants the same event.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use buyers::Plan;
use tokio::sync::oneshot;

pub(super) struct Buyers {
    capacity: u32,
    /// How long the buyer of a last seat waits for a rival.
    wait_max: Duration,
    state: Mutex<State>,
}

pub(super) struct Buyer {
    /// The number of this buyer in the plan.
    pub(super) number: u32,
    /// Whether this buyer has waited for a rival.
    pub(super) has_waited: bool,
}

struct State {
    events: Vec<Event>,
    /// The position of the event whose turn it is.
    turn: usize,
    /// The event of the buyer who waits for a rival.
    waiting: Option<(usize, oneshot::Sender<()>)>,
}

#[derive(Clone, Default)]
struct Event {
    buyers: u32,
    /// Buyers who have got a ticket, or have no answer yet.
    takers: u32,
}

impl Buyers {
    pub(super) fn new(plan: &Plan, wait_max: Duration) -> Self {
        let state = State { events: vec![Event::default(); plan.events as usize], turn: 0, waiting: None };
        Self { capacity: plan.capacity, wait_max, state: Mutex::new(state) }
    }

    /// Returns the next buyer, when this buyer may send.
    pub(super) async fn next(&self) -> Buyer {
        let (number, rival) = self.arrive();
        let Some(rival) = rival else { return Buyer { number, has_waited: false } };
        let _ = tokio::time::timeout(self.wait_max, rival).await;
        Buyer { number, has_waited: true }
    }

    /// Notes how many tickets a buyer has got. A double click can give two.
    pub(super) fn answered(&self, buyer: u32, tickets: u32) {
        let events = &mut self.state().events;
        let at = buyer as usize % events.len();
        events[at].takers = events[at].takers - 1 + tickets;
    }

    /// Returns the number of a new buyer. The buyer of a last seat also gets the signal that its rival has
    /// come.
    fn arrive(&self) -> (u32, Option<oneshot::Receiver<()>>) {
        let mut state = self.state();
        let count = state.events.len();
        let mut joined = None;
        if let Some((event, signal)) = state.waiting.take() {
            // The signal fails if that buyer has given up.
            let still_waits = signal.send(()).is_ok();
            if still_waits {
                joined = Some(event);
            }
        }
        let at = joined.unwrap_or(state.turn);
        if joined.is_none() {
            state.turn = (state.turn + 1) % count;
        }

        let event = &mut state.events[at];
        // In the plan, buyer `n` wants the event `n mod events`.
        let buyer = event.buyers * count as u32 + at as u32;
        event.buyers += 1;
        event.takers += 1;
        if joined.is_some() || event.takers != self.capacity {
            return (buyer, None);
        }
        let (signal, rival) = oneshot::channel();
        state.waiting = Some((at, signal));
        (buyer, Some(rival))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no user panics while it holds the state")
    }
}

#[cfg(test)]
mod tests {
    use buyers::RunId;
    use ticketing_types::Strategy;

    use super::*;

    fn buyers(events: u32, capacity: u32) -> Buyers {
        Buyers::new(
            &Plan { events, capacity, ..Plan::new(RunId::named("a"), Strategy::Raft) },
            Duration::ZERO,
        )
    }

    #[test]
    fn the_events_take_turns_but_the_buyer_of_a_last_seat_gets_a_rival() {
        let buyers = buyers(3, 2);
        let arrivals: Vec<_> = (0..11).map(|_| buyers.arrive()).collect();
        let events: Vec<_> = arrivals.iter().map(|(buyer, rival)| (buyer % 3, rival.is_some())).collect();
        let (first, last, after) = (&events[..3], &events[3..9], &events[9..]);
        assert_eq!(first, [(0, false), (1, false), (2, false)]);
        assert_eq!(last, [(0, true), (0, false), (1, true), (1, false), (2, true), (2, false)]);
        assert_eq!(after, [(0, false), (1, false)]);
        let numbers: std::collections::BTreeSet<_> = arrivals.iter().map(|(buyer, _)| buyer).collect();
        assert_eq!(numbers.len(), 11, "two buyers with one number would have one key");
    }

    #[test]
    fn a_buyer_who_has_given_up_gets_no_rival_and_a_seat_that_was_not_sold_is_the_last_one_again() {
        let buyers = buyers(2, 1);
        let (first, _) = buyers.arrive();
        assert_eq!(buyers.arrive().0 % 2, 1);
        buyers.answered(first, 0);
        assert!(matches!(buyers.arrive(), (2, Some(_))));
    }
}
