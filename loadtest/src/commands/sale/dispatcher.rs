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
    /// Seats per event.
    capacity: u32,
    /// How long the buyer of a last seat waits for a rival.
    wait_max: Duration,
    state: Mutex<State>,
}

pub(super) struct Buyer {
    /// The buyer's index in the plan.
    pub(super) number: u32,
    pub(super) waited_for_rival: bool,
}

struct State {
    events: Vec<Event>,
    /// Index of the next event in round-robin order.
    next_event: usize,
    waiting: Option<WaitingBuyer>,
}

/// The buyer of a last seat, who is waiting for a rival.
struct WaitingBuyer {
    event_index: usize,
    /// Wakes the buyer when the rival arrives.
    rival_tx: oneshot::Sender<()>,
}

#[derive(Clone, Default)]
struct Event {
    /// The number of buyers assigned so far.
    buyers: u32,
    /// Tickets received so far, plus buyers still awaiting a response.
    claimed_seats: u32,
}

impl Dispatcher {
    pub(super) fn new(plan: &Plan, wait_max: Duration) -> Self {
        let state =
            State { events: vec![Event::default(); plan.events as usize], next_event: 0, waiting: None };
        Self { capacity: plan.capacity, wait_max, state: Mutex::new(state) }
    }

    /// Returns the next buyer. For a last seat, first waits up to `wait_max` for a rival.
    pub(super) async fn next(&self) -> Buyer {
        let (number, rival_rx) = self.arrive();
        let Some(rival_rx) = rival_rx else { return Buyer { number, waited_for_rival: false } };
        let _ = tokio::time::timeout(self.wait_max, rival_rx).await;
        Buyer { number, waited_for_rival: true }
    }

    /// Records how many tickets a buyer got. A double click can yield two.
    pub(super) fn record_tickets(&self, buyer: u32, tickets: u32) {
        let events = &mut self.state().events;
        let event_index = buyer as usize % events.len();
        let event = &mut events[event_index];
        // Replace the one seat that the buyer claimed on arrival with the actual tickets.
        event.claimed_seats = event.claimed_seats - 1 + tickets;
    }

    /// Allocates a buyer number. For a last seat, also returns a channel that signals the rival's arrival.
    fn arrive(&self) -> (u32, Option<oneshot::Receiver<()>>) {
        let mut state = self.state();
        let event_count = state.events.len();
        let mut event_index = state.next_event;
        let mut is_rival = false;
        // Sending fails if the waiting buyer has timed out.
        if let Some(waiting) = state.waiting.take()
            && waiting.rival_tx.send(()).is_ok()
        {
            event_index = waiting.event_index;
            is_rival = true;
        } else {
            state.next_event = (state.next_event + 1) % event_count;
        }

        let event = &mut state.events[event_index];
        // In the plan, buyer `n` wants the event `n mod events`.
        let buyer = event.buyers * event_count as u32 + event_index as u32;
        event.buyers += 1;
        event.claimed_seats += 1;

        let wants_last_seat = event.claimed_seats == self.capacity;
        if is_rival || !wants_last_seat {
            return (buyer, None);
        }
        let (rival_tx, rival_rx) = oneshot::channel();
        state.waiting = Some(WaitingBuyer { event_index, rival_tx });
        (buyer, Some(rival_rx))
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

        // Each entry is a buyer's event, and whether the buyer waits for a rival.
        let assignments: Vec<_> =
            arrivals.iter().map(|(buyer, rival_rx)| (buyer % 3, rival_rx.is_some())).collect();
        let first_seats = &assignments[..3];
        assert_eq!(first_seats, [(0, false), (1, false), (2, false)]);
        let last_seats = &assignments[3..9];
        assert_eq!(last_seats, [(0, true), (0, false), (1, true), (1, false), (2, true), (2, false)]);
        let after_sellout = &assignments[9..];
        assert_eq!(after_sellout, [(0, false), (1, false)]);

        let numbers: std::collections::BTreeSet<_> = arrivals.iter().map(|(buyer, _)| buyer).collect();
        assert_eq!(numbers.len(), 11, "two buyers with one number would share an idempotency key");
    }

    #[test]
    fn a_timed_out_buyer_gets_no_rival_and_an_unsold_last_seat_is_contested_again() {
        let dispatcher = dispatcher(2, 1);

        // Dropping the receiver acts as a timeout, so the second buyer goes to event 1.
        let (first, _) = dispatcher.arrive();
        let (second, _) = dispatcher.arrive();
        assert_eq!(second % 2, 1);

        // The first buyer gets no ticket, so the next buyer of event 0 waits for a rival again.
        dispatcher.record_tickets(first, 0);
        let (third, rival_rx) = dispatcher.arrive();
        assert_eq!(third, 2);
        assert!(rival_rx.is_some());
    }
}
