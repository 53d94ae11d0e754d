//! Estimates the tickets too many of a large hall from the sales of many small events. Pure.
//!
//! Without a lock, a sale can overwrite the write of another one. That ticket is then missing in the stock,
//! so the event sells one too many in the end. This can happen at any seat, so the damage grows with the
//! number of seats.

use serde::Serialize;
use ticketing_types::audit::AuditReport;

/// Standard deviations on each side of a range that has a confidence of 95 %.
const Z: f64 = 1.96;

/// What the sales of one event have done to its stock.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Stock {
    /// Seats that the event no longer offers.
    pub(crate) taken: i64,
    /// Tickets beyond these seats. When the event has sold out, they are its oversold tickets.
    pub(crate) too_many: i64,
}

/// A number of tickets too many, with its uncertainty.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Estimate {
    /// What this run has measured.
    pub mean: f64,
    /// The mean that a much longer run would give, with a confidence of 95 %: from, and to.
    pub between: [f64; 2],
}

impl Stock {
    pub(crate) fn of(audit: &AuditReport) -> Self {
        let taken = audit.capacity - audit.available.max(0);
        Self { taken, too_many: (audit.sold + audit.held - taken).max(0) }
    }
}

impl Estimate {
    /// Returns the tickets too many for a hall of `seats`. The events must have taken at least one seat.
    pub(crate) fn of(events: &[Stock], seats: u32) -> Self {
        let taken: f64 = events.iter().map(|event| event.taken as f64).sum();
        let too_many: f64 = events.iter().map(|event| event.too_many as f64).sum();
        // One slow write can overwrite several sales. Such a group is one piece of evidence, not several.
        let group = group_size(events, too_many / taken);
        let scale = f64::from(seats) / taken;
        Self {
            mean: too_many * scale,
            between: poisson(too_many / group).map(|groups| groups * group * scale),
        }
    }
}

/// Returns how many times more the events differ than they would if each ticket too many came by its own
/// chance.
fn group_size(events: &[Stock], per_seat: f64) -> f64 {
    let expected = |event: &Stock| event.taken as f64 * per_seat;
    let squares: f64 = events.iter().map(|event| (event.too_many as f64 - expected(event)).powi(2)).sum();
    let too_many: f64 = events.iter().map(expected).sum();
    if too_many > 0.0 { (squares / too_many).max(1.0) } else { 1.0 }
}

/// Returns the range of 95 % for the mean of a count of rare events, by Byar's formula. It has a width also
/// if the count is 0.
fn poisson(count: f64) -> [f64; 2] {
    let end = |count: f64, z: f64| count * (1.0 - 1.0 / (9.0 * count) + z / (3.0 * count.sqrt())).powi(3);
    let from = if count > 0.0 { end(count, -Z).max(0.0) } else { 0.0 };
    [from, end(count + 1.0, Z)]
}

/// Returns Wilson's interval of 95 % for a share. Unlike the usual formula, it has a width also if the count
/// is 0.
pub(super) fn wilson(count: f64, all: f64) -> [f64; 2] {
    let middle = count + Z * Z / 2.0;
    let radius = Z * (count * (all - count) / all + Z * Z / 4.0).sqrt();
    [middle - radius, middle + radius].map(|end| (end / (all + Z * Z)).clamp(0.0, 1.0))
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn the_uncertainty_is_that_of_published_tables() {
        let percent = |count, all| wilson(count, all).map(|end| (end * 1000.0).round() / 10.0);
        assert_eq!([percent(0.0, 100.0), percent(50.0, 100.0)], [[0.0, 3.7], [40.4, 59.6]]);
        assert_eq!(percent(10.0, 10.0), [72.2, 100.0]);
        let range = |count| poisson(count).map(|end| (end * 10.0).round() / 10.0);
        assert_eq!([range(0.0), range(4.0), range(100.0)], [[0.0, 3.7], [1.1, 10.2], [81.4, 121.6]]);
    }

    #[test]
    fn the_range_has_the_true_damage_in_most_runs_also_if_one_race_costs_several_tickets() {
        for (chance, group) in [(0.0016, 1), (0.05, 1), (0.01, 5)] {
            let is_covered = |seed: &u64| {
                let mut random = StdRng::seed_from_u64(*seed);
                let mut races = || (0..20).filter(|_| random.random_bool(chance)).count() as i64;
                let events: Vec<_> =
                    (0..128).map(|_| Stock { taken: 20, too_many: races() * group }).collect();
                let [from, to] = Estimate::of(&events, 2000).between;
                (from..=to).contains(&(2000.0 * chance * group as f64))
            };
            let covered = (0..200).filter(is_covered).count();
            assert!((184..200).contains(&covered), "{chance}, groups of {group}: {covered} of 200");
        }
    }

    #[test]
    fn an_event_that_has_not_sold_out_counts_with_the_seats_that_it_has_taken() {
        let events = [Stock { taken: 20, too_many: 2 }, Stock { taken: 5, too_many: 3 }];
        assert_eq!(Estimate::of(&events, 500).mean, 100.0);
    }
}
