//! Measures the race window in the formula: oversold tickets ≈ seats × buyers per second × race window.
//!
//! The critical section's duration underestimates this window. Two buyers who arrive close together wait in
//! the same queues, where the second catches up with the first. So what matters is how close two buyers must
//! *arrive* for their critical sections to overlap.
//!
//! Pairs are counted across all events, although only a pair within one event causes damage. So even a run
//! without damage measures the window, and the damage is an independent check of the formula.

/// With fewer overlaps, the estimate would be mostly noise.
const OVERLAPS_MIN: usize = 10;

/// The bisection stops at this precision.
const PRECISION_MS: f64 = 0.001;

/// One sale without a lock. Times are in milliseconds; `arrived` may use a different clock than the others.
pub(super) struct Sale {
    /// When the buyer was scheduled to send the request.
    pub(super) arrived: f64,
    /// When the request entered the critical section.
    pub(super) entered: f64,
    /// When it wrote the stock.
    pub(super) written: f64,
}

/// Counts the pairs of sales whose critical sections overlapped. Then bisects for the smallest gap such that
/// equally many pairs arrived at most that far apart. Returns `None` if there are too few overlaps.
pub(super) fn race_ms(sales: &[Sale]) -> Option<f64> {
    let entries = sorted(sales.iter().map(|sale| sale.entered));
    let overlaps: usize = sales.iter().map(|sale| count_between(&entries, sale.entered, sale.written)).sum();
    if overlaps < OVERLAPS_MIN {
        return None;
    }

    let arrivals = sorted(sales.iter().map(|sale| sale.arrived));
    let pairs_within =
        |ms: f64| arrivals.iter().map(|&at| count_between(&arrivals, at, at + ms)).sum::<usize>();
    let mut too_short = 0.0;
    let mut long_enough = arrivals.last()? - arrivals.first()?;
    while long_enough - too_short > PRECISION_MS {
        let middle = f64::midpoint(too_short, long_enough);
        if pairs_within(middle) < overlaps {
            too_short = middle;
        } else {
            long_enough = middle;
        }
    }
    Some(long_enough)
}

fn sorted(times: impl Iterator<Item = f64>) -> Vec<f64> {
    let mut times: Vec<_> = times.collect();
    times.sort_by(f64::total_cmp);
    times
}

/// Counts the values in `(from, to]`. `times` must be sorted.
fn count_between(times: &[f64], from: f64, to: f64) -> usize {
    times.partition_point(|&at| at <= to).saturating_sub(times.partition_point(|&at| at <= from))
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    /// Returns the sales of one event, with 50 buyers per second. A queue lets them enter only at multiples
    /// of `queue_ms`.
    fn sales(section_ms: f64, queue_ms: f64) -> Vec<Sale> {
        let mut rng = StdRng::seed_from_u64(1);
        let arrivals = sorted((0..5000).map(|_| rng.random_range(0.0..100_000.0)));
        let sale = |arrived: f64| {
            // The tiny last term keeps the buyers of one batch in distinct, ascending order.
            let entered = (arrived / queue_ms).ceil() * queue_ms + arrived * 1e-9;
            Sale { arrived, entered, written: entered + section_ms }
        };
        arrivals.into_iter().map(sale).collect()
    }

    /// Simulates unprotected read-modify-write sales.
    fn oversold_per_seat(sales: &[Sale]) -> f64 {
        // Each sale writes the number of taken seats: one more than the last finished write that it could
        // read.
        let mut taken: Vec<f64> = Vec::new();
        for sale in sales {
            let writes = sales.partition_point(|earlier| earlier.written <= sale.entered);
            taken.push(taken[..writes].last().unwrap_or(&0.0) + 1.0);
        }
        sales.len() as f64 / taken[taken.len() - 1] - 1.0
    }

    #[test]
    fn the_window_predicts_the_damage_even_if_a_queue_batches_the_buyers() {
        for (section_ms, queue_ms, expected_ms) in [(1.0, 0.001, 1.0), (30.0, 0.001, 30.0), (0.5, 4.0, 2.0)] {
            let sales = sales(section_ms, queue_ms);
            let ms = race_ms(&sales).unwrap();
            assert!((ms / expected_ms - 1.0).abs() < 0.1, "{ms} ms, not {expected_ms}");
            let predicted = 50.0 * ms / 1000.0;
            let simulated = oversold_per_seat(&sales);
            assert!((predicted / simulated - 1.0).abs() < 0.1, "{predicted}, not {simulated}");
        }

        // Such short sections overlap too rarely for an estimate.
        assert_eq!(race_ms(&sales(0.001, 0.001)), None);
    }
}
