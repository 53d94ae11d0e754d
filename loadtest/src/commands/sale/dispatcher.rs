//! [`Dispatcher`]: assigns a sale's buyers to events, and pairs up two buyers for each last seat.
//!
//! Events are assigned round-robin. Under steady traffic, most last seats would sell without a concurrent
//! request, so a lock would be tested only by luck. Therefore the buyer of an event's last seat waits for the
//! next buyer (the *rival*), who is assigned the same event.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use buyers::Plan;
use tokio::sync::oneshot;

pub(super) struct Dispatcher {
    capacity: u32,
    /// How long the buyer of a last seat waits for a rival.
    wait_max: Duration,
    state: Mutex<State>,
}

pub(super) struct Buyer {
    /// The buyer's index in the plan.
    pub(super) number: u32,
    /// Whether this buyer has waited for a rival.
    pub(super) has_waited: bool,
}

struct State {
    events: Vec<Event>,
    /// Index of the next event in round-robin order.
    turn: usize,
    /// The event of the buyer who is waiting for a rival, and the channel that wakes that buyer.
    waiting: Option<(usize, oneshot::Sender<()>)>,
}

#[derive(Clone, Default)]
struct Event {
    buyers: u32,
    /// Tickets received so far, plus buyers still awaiting a response.
    claimed_seats: u32,
}

impl Dispatcher {
    pub(super) fn new(plan: &Plan, wait_max: Duration) -> Self {
        let state = State { events: vec![Event::default(); plan.events as usize], turn: 0, waiting: None };
        Self { capacity: plan.capacity, wait_max, state: Mutex::new(state) }
    }

    /// Returns the next buyer. For a last seat, first waits up to `wait_max` for a rival.
    pub(super) async fn next(&self) -> Buyer {
        let (number, rival) = self.arrive();
        let Some(rival) = rival else { return Buyer { number, has_waited: false } };
        let _ = tokio::time::timeout(self.wait_max, rival).await;
        Buyer { number, has_waited: true }
    }

    /// Records how many tickets a buyer got. A double click can yield two.
    pub(super) fn answered(&self, buyer: u32, tickets: u32) {
        let events = &mut self.state().events;
        let at = buyer as usize % events.len();
        events[at].claimed_seats = events[at].claimed_seats - 1 + tickets;
    }

    /// Allocates a buyer number. For a last seat, also returns a channel that signals the rival's arrival.
    fn arrive(&self) -> (u32, Option<oneshot::Receiver<()>>) {
        let mut state = self.state();
        let count = state.events.len();
        let mut joined = None;
        if let Some((event, signal)) = state.waiting.take() {
            // Sending fails if the waiting buyer has timed out.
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
        event.claimed_seats += 1;
        if joined.is_some() || event.claimed_seats != self.capacity {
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

    fn dispatcher(events: u32, capacity: u32) -> Dispatcher {
        Dispatcher::new(
            &Plan { events, capacity, ..Plan::new(RunId::named("a"), Strategy::Raft) },
            Duration::ZERO,
        )
    }

    #[test]
    fn events_are_assigned_round_robin_but_a_last_seat_gets_two_buyers() {
        let dispatcher = dispatcher(3, 2);
        let arrivals: Vec<_> = (0..11).map(|_| dispatcher.arrive()).collect();
        let events: Vec<_> = arrivals.iter().map(|(buyer, rival)| (buyer % 3, rival.is_some())).collect();
        let (first, last, after) = (&events[..3], &events[3..9], &events[9..]);
        assert_eq!(first, [(0, false), (1, false), (2, false)]);
        assert_eq!(last, [(0, true), (0, false), (1, true), (1, false), (2, true), (2, false)]);
        assert_eq!(after, [(0, false), (1, false)]);
        let numbers: std::collections::BTreeSet<_> = arrivals.iter().map(|(buyer, _)| buyer).collect();
        assert_eq!(numbers.len(), 11, "two buyers with one number would have one key");
    }

    #[test]
    fn a_timed_out_buyer_gets_no_rival_and_an_unsold_last_seat_is_contested_again() {
        let dispatcher = dispatcher(2, 1);
        let (first, _) = dispatcher.arrive();
        assert_eq!(dispatcher.arrive().0 % 2, 1);
        dispatcher.answered(first, 0);
        assert!(matches!(dispatcher.arrive(), (2, Some(_))));
    }
}
