//! Extrapolates a large venue's oversold tickets from the sales of many small events.
//!
//! Without a lock, one sale can overwrite another's write. After such a lost update, the stock is one too
//! high, so the event eventually oversells by one. This can happen at any seat, so the damage grows with the
//! number of seats.

use serde::Serialize;
use ticketing_types::audit::AuditReport;

/// The z-score for a two-sided 95 % confidence interval.
const Z: f64 = 1.96;

/// One event's stock after its sales.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Stock {
    /// Seats that the event no longer offers.
    pub(crate) taken: i64,
    /// Sold or held tickets beyond `taken`: the lost updates. Once the event sells out, they are oversold
    /// tickets.
    pub(crate) too_many: i64,
}

/// An estimated number of oversold tickets, with its confidence interval.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(crate) struct Estimate {
    /// The point estimate from this run.
    pub mean: f64,
    /// The lower and upper bounds of the mean's 95 % confidence interval.
    pub between: [f64; 2],
}

impl Stock {
    pub(crate) fn of(audit: &AuditReport) -> Self {
        let taken = audit.capacity - audit.available.max(0);
        Self { taken, too_many: (audit.sold + audit.held - taken).max(0) }
    }
}

impl Estimate {
    /// Estimates the oversold tickets for a venue with `seats`. At least one seat in `events` must be taken.
    pub(crate) fn of(events: &[Stock], seats: u32) -> Self {
        let taken: f64 = events.iter().map(|event| event.taken as f64).sum();
        let too_many: f64 = events.iter().map(|event| event.too_many as f64).sum();
        // One slow write can overwrite several sales. Such a group is one observation, not several
        // independent ones.
        let group_size = overdispersion(events, too_many / taken);
        let scale = f64::from(seats) / taken;
        Self {
            mean: too_many * scale,
            between: poisson_interval(too_many / group_size).map(|groups| groups * group_size * scale),
        }
    }
}

/// Returns the overdispersion factor, at least 1: the variance between events, divided by the variance that
/// independent (Poisson) lost updates would have.
fn overdispersion(events: &[Stock], per_seat: f64) -> f64 {
    let expected = |event: &Stock| event.taken as f64 * per_seat;
    let squared_deviations: f64 =
        events.iter().map(|event| (event.too_many as f64 - expected(event)).powi(2)).sum();
    let too_many: f64 = events.iter().map(expected).sum();
    if too_many > 0.0 { (squared_deviations / too_many).max(1.0) } else { 1.0 }
}

/// Returns the 95 % confidence interval for a Poisson mean, by Byar's approximation. Its width is non-zero
/// even for a count of 0.
fn poisson_interval(count: f64) -> [f64; 2] {
    let bound = |count: f64, z: f64| count * (1.0 - 1.0 / (9.0 * count) + z / (3.0 * count.sqrt())).powi(3);
    let from = if count > 0.0 { bound(count, -Z).max(0.0) } else { 0.0 };
    [from, bound(count + 1.0, Z)]
}

/// Returns the 95 % Wilson score interval for a proportion. Unlike the normal approximation, its width is
/// non-zero even for a count of 0.
pub(super) fn wilson_interval(count: f64, total: f64) -> [f64; 2] {
    let middle = count + Z * Z / 2.0;
    let radius = Z * (count * (total - count) / total + Z * Z / 4.0).sqrt();
    [middle - radius, middle + radius].map(|bound| (bound / (total + Z * Z)).clamp(0.0, 1.0))
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn confidence_intervals_match_published_tables() {
        let wilson_percent =
            |count, total| wilson_interval(count, total).map(|bound| (bound * 1000.0).round() / 10.0);
        assert_eq!(wilson_percent(0.0, 100.0), [0.0, 3.7]);
        assert_eq!(wilson_percent(50.0, 100.0), [40.4, 59.6]);
        assert_eq!(wilson_percent(10.0, 10.0), [72.2, 100.0]);

        let poisson = |count| poisson_interval(count).map(|bound| (bound * 10.0).round() / 10.0);
        assert_eq!(poisson(0.0), [0.0, 3.7]);
        assert_eq!(poisson(4.0), [1.1, 10.2]);
        assert_eq!(poisson(100.0), [81.4, 121.6]);
    }

    #[test]
    fn the_interval_usually_covers_the_true_mean_even_if_lost_updates_are_clustered() {
        // (probability of a race per seat, lost updates per race)
        for (chance, group_size) in [(0.0016, 1), (0.05, 1), (0.01, 5)] {
            let is_covered = |seed: &u64| {
                let mut rng = StdRng::seed_from_u64(*seed);
                let mut races = || (0..20).filter(|_| rng.random_bool(chance)).count() as i64;
                let events: Vec<_> =
                    (0..128).map(|_| Stock { taken: 20, too_many: races() * group_size }).collect();
                let [from, to] = Estimate::of(&events, 2000).between;
                (from..=to).contains(&(2000.0 * chance * group_size as f64))
            };

            // A 95 % interval should cover about 190 of 200 runs. If it covers all, it is too wide.
            let covered = (0..200).filter(is_covered).count();
            assert!((184..200).contains(&covered), "{chance}, groups of {group_size}: {covered} of 200");
        }
    }

    #[test]
    fn an_event_that_has_not_sold_out_counts_with_the_seats_that_it_has_taken() {
        // 5 lost updates in 25 taken seats scale to 100 in 500.
        let events = [Stock { taken: 20, too_many: 2 }, Stock { taken: 5, too_many: 3 }];
        assert_eq!(Estimate::of(&events, 500).mean, 100.0);
    }
}
