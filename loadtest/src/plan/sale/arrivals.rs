//! [`Arrivals`]: the buyers of a sale with `--rate`, generated as they are needed.
//!
//! They arrive at random times (a Poisson process), and take the events in turn. By chance alone, a last seat
//! would rarely be contested. So the last cart that fits gets a *rival* with the same arrival time.

use std::time::Duration;

use buyers::Plan;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::cli::Carts;

/// How long a sale without a run time continues after demand has passed the seats. An unprotected shop
/// oversells during that time.
pub(crate) const AFTERMATH: Duration = Duration::from_secs(1);

/// A buyer of a sale.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Buyer {
    /// The buyer's index in the plan. Buyer `n` wants event `n mod events`.
    pub(crate) number: u32,
    pub(crate) quantity: u32,
}

/// Yields each buyer, and the time of its arrival after the start.
pub(crate) struct Arrivals {
    rng: StdRng,
    seed: u64,
    rate: u32,
    carts: Carts,
    events: Vec<Event>,
    next_event: usize,
    /// The number of events whose demand has not passed their seats yet.
    open_events: usize,
    now: Duration,
    end: Option<Duration>,
    rival: Option<Buyer>,
}

#[derive(Clone)]
struct Event {
    buyers: u32,
    /// 0 once demand has passed the seats.
    seats_left: u32,
}

impl Arrivals {
    pub(crate) fn new(plan: &Plan, carts: Carts, rate: u32, run_time: Option<Duration>) -> Self {
        Self {
            rng: StdRng::seed_from_u64(plan.seed),
            seed: plan.seed,
            rate,
            carts,
            events: vec![Event { buyers: 0, seats_left: plan.capacity }; plan.events as usize],
            next_event: 0,
            open_events: plan.events as usize,
            now: Duration::ZERO,
            end: run_time,
            rival: None,
        }
    }

    /// Advances the clock by a random gap.
    fn wait(&mut self) {
        self.now += Duration::from_secs_f64(-(1.0 - self.rng.random::<f64>()).ln() / f64::from(self.rate));
    }

    fn next_number(&mut self, event: usize) -> u32 {
        self.events[event].buyers += 1;
        (self.events[event].buyers - 1) * self.events.len() as u32 + event as u32
    }
}

impl Iterator for Arrivals {
    type Item = (Buyer, Duration);

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(rival) = self.rival.take() {
            let arrival = (rival, self.now);
            // The rival takes the next buyer's place, so that the rate stays the same.
            self.wait();
            return Some(arrival);
        }
        self.wait();
        if self.end.is_some_and(|end| self.now > end) {
            return None;
        }

        let event = self.next_event;
        self.next_event = (event + 1) % self.events.len();
        let number = self.next_number(event);
        let quantity = self.carts.of_buyer(self.seed, number);
        let seats_left = self.events[event].seats_left;
        if let Some(quantity) = self.carts.rival(quantity, seats_left) {
            self.rival = Some(Buyer { number: self.next_number(event), quantity });
            self.events[event].seats_left = 0;
            self.open_events -= 1;
            self.end = self.end.or((self.open_events == 0).then_some(self.now + AFTERMATH));
        } else if quantity <= seats_left {
            self.events[event].seats_left -= quantity;
        }
        Some((Buyer { number, quantity }, self.now))
    }
}

#[cfg(test)]
mod tests {
    use buyers::RunId;
    use ticketing_types::Strategy;

    use super::*;

    fn plan(seed: u64, events: u32, capacity: u32) -> Plan {
        Plan { seed, events, capacity, ..Plan::new(RunId::named("a"), Strategy::Raft) }
    }

    #[test]
    fn each_event_gets_a_rival_for_its_last_cart_and_the_sale_ends_soon_after() {
        for seed in 0..300 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let min = rng.random_range(1..=4);
            let carts = Carts { min, max: rng.random_range(min..=10) };
            let plan = plan(seed, rng.random_range(1..5), rng.random_range(min..60));
            let arrivals: Vec<_> = Arrivals::new(&plan, carts, 100, None).collect();
            assert!(arrivals.iter().copied().eq(Arrivals::new(&plan, carts, 100, None)), "seed {seed}");
            assert!(arrivals.iter().all(|(buyer, _)| (min..=carts.max).contains(&buyer.quantity)));

            let mut last_race = Duration::ZERO;
            for event in 0..plan.events {
                let buyers: Vec<_> =
                    arrivals.iter().filter(|(it, _)| it.number % plan.events == event).collect();
                let first = buyers.array_windows().position(|[a, b]| a.1 == b.1).expect("a rival");
                // A correct shop sells each earlier cart that fits.
                let sell =
                    |left: u32, (buyer, _): &&(Buyer, _)| left.checked_sub(buyer.quantity).unwrap_or(left);
                let left = buyers[..first].iter().fold(plan.capacity, sell);
                let [a, b] = [first, first + 1].map(|index| buyers[index].0.quantity);
                assert!(a.max(b) <= left && left < a + b, "seed {seed}: {a} and {b} for {left}");
                last_race = last_race.max(buyers[first].1);
            }
            assert!(arrivals.last().unwrap().1 <= last_race + AFTERMATH, "seed {seed}");
        }
    }

    #[test]
    fn the_rate_holds_on_average_even_with_many_rivals() {
        let run_time = Some(Duration::from_secs(20));
        let count = Arrivals::new(&plan(1, 1000, 1), Carts::ONE_SEAT, 100, run_time).count();
        assert!((1850..2150).contains(&count), "{count}");
    }
}
