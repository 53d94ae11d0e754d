//! [`Dispatcher`]: assigns a sale's buyers to events, and pairs up two buyers for each last seat.
//!
//! Events are assigned round-robin. Under steady traffic, most last seats would sell without a concurrent
//! request, so a lock would be tested only by luck. Therefore the buyer of an event's last seat waits for the
//! next buyer (the *rival*), who is assigned the same event.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use buyers::Plan;
use tokio::sync::oneshot;

use crate::cli::Carts;
use crate::plan::sale::arrivals::Buyer;

pub(super) struct Dispatcher {
    /// Seats per event.
    capacity: u32,
    carts: Carts,
    seed: u64,
    /// How long the buyer of a last seat waits for a rival.
    wait_max: Duration,
    state: Mutex<State>,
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
    /// The cart that the rival needs in order to compete.
    rival_quantity: u32,
    /// Wakes the buyer when the rival arrives.
    rival_tx: oneshot::Sender<()>,
}

#[derive(Clone, Default)]
struct Event {
    /// The number of buyers assigned so far.
    buyers: u32,
    /// Tickets received so far, plus the carts that still await a response.
    claimed_seats: u32,
}

impl Dispatcher {
    pub(super) fn new(plan: &Plan, carts: Carts, wait_max: Duration) -> Self {
        let state =
            State { events: vec![Event::default(); plan.events as usize], next_event: 0, waiting: None };
        Self { capacity: plan.capacity, carts, seed: plan.seed, wait_max, state: Mutex::new(state) }
    }

    /// Returns the next buyer, and whether it has waited. For a last seat, it waits up to `wait_max` for a
    /// rival.
    pub(super) async fn next(&self) -> (Buyer, bool) {
        let (buyer, rival_rx) = self.arrive();
        let Some(rival_rx) = rival_rx else { return (buyer, false) };
        let _ = tokio::time::timeout(self.wait_max, rival_rx).await;
        (buyer, true)
    }

    /// Records how many of a buyer's requests got their seats. With a double click, it can be two.
    pub(super) fn record_sales(&self, buyer: Buyer, sales: u32) {
        let events = &mut self.state().events;
        let event_index = buyer.number as usize % events.len();
        let event = &mut events[event_index];
        // Replace the seats that the buyer claimed on arrival with the actual tickets.
        event.claimed_seats = event.claimed_seats - buyer.quantity + sales * buyer.quantity;
    }

    /// Allocates a buyer. For a last seat, also returns a channel that signals the rival's arrival.
    fn arrive(&self) -> (Buyer, Option<oneshot::Receiver<()>>) {
        let mut state = self.state();
        let event_count = state.events.len();
        let mut event_index = state.next_event;
        let mut rival_quantity = None;
        // Sending fails if the waiting buyer has timed out.
        if let Some(waiting) = state.waiting.take()
            && waiting.rival_tx.send(()).is_ok()
        {
            event_index = waiting.event_index;
            rival_quantity = Some(waiting.rival_quantity);
        } else {
            state.next_event = (state.next_event + 1) % event_count;
        }

        let event = &mut state.events[event_index];
        // In the plan, buyer `n` wants the event `n mod events`.
        let number = event.buyers * event_count as u32 + event_index as u32;
        let quantity = rival_quantity.unwrap_or_else(|| self.carts.of_buyer(self.seed, number));
        let buyer = Buyer { number, quantity };
        let seats_left = self.capacity.saturating_sub(event.claimed_seats);
        event.buyers += 1;
        event.claimed_seats += quantity;

        let needed_rival = self.carts.rival(quantity, seats_left).filter(|_| rival_quantity.is_none());
        let Some(rival_quantity) = needed_rival else { return (buyer, None) };
        let (rival_tx, rival_rx) = oneshot::channel();
        state.waiting = Some(WaitingBuyer { event_index, rival_quantity, rival_tx });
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
            Carts::ONE_SEAT,
            Duration::ZERO,
        )
    }

    #[test]
    fn events_are_assigned_round_robin_but_a_last_seat_gets_two_buyers() {
        let dispatcher = dispatcher(3, 2);
        let arrivals: Vec<_> = (0..11).map(|_| dispatcher.arrive()).collect();

        // Each entry is a buyer's event, and whether the buyer waits for a rival.
        let assignments: Vec<_> =
            arrivals.iter().map(|(buyer, rival_rx)| (buyer.number % 3, rival_rx.is_some())).collect();
        let first_seats = &assignments[..3];
        assert_eq!(first_seats, [(0, false), (1, false), (2, false)]);
        let last_seats = &assignments[3..9];
        assert_eq!(last_seats, [(0, true), (0, false), (1, true), (1, false), (2, true), (2, false)]);
        let after_sellout = &assignments[9..];
        assert_eq!(after_sellout, [(0, false), (1, false)]);

        let numbers: std::collections::BTreeSet<_> = arrivals.iter().map(|(buyer, _)| buyer.number).collect();
        assert_eq!(numbers.len(), 11, "two buyers with one number would share an idempotency key");
    }

    #[test]
    fn a_timed_out_buyer_gets_no_rival_and_an_unsold_last_seat_is_contested_again() {
        let dispatcher = dispatcher(2, 1);

        // Dropping the receiver acts as a timeout, so the second buyer goes to event 1.
        let (first, _) = dispatcher.arrive();
        let (second, _) = dispatcher.arrive();
        assert_eq!(second.number % 2, 1);

        // The first buyer gets no ticket, so the next buyer of event 0 waits for a rival again.
        dispatcher.record_sales(first, 0);
        let (third, rival_rx) = dispatcher.arrive();
        assert_eq!(third.number, 2);
        assert!(rival_rx.is_some());
    }

    #[test]
    fn each_events_last_cart_gets_a_rival_that_fits_only_without_it() {
        for seed in 0..50 {
            let plan = Plan { capacity: 20, seed, ..Plan::new(RunId::named("a"), Strategy::Raft) };
            let dispatcher = Dispatcher::new(&plan, "1-4".parse().unwrap(), Duration::ZERO);
            let mut seats_left = 20;
            let (last, _rival_rx) = loop {
                match dispatcher.arrive() {
                    (buyer, Some(rival_rx)) => break (buyer, rival_rx),
                    (buyer, None) => seats_left -= buyer.quantity,
                }
            };
            let (rival, _) = dispatcher.arrive();
            assert!(last.quantity.max(rival.quantity) <= seats_left, "seed {seed}");
            assert!(last.quantity + rival.quantity > seats_left, "seed {seed}");
        }
    }
}
