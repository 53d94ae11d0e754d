//! Summary statistics. Percentiles use the nearest-rank method, without interpolation.

use serde::{Deserialize, Serialize};
use ticketing_types::milliseconds::{rounded, rounded_or_null};
use utoipa::ToSchema;

/// Latency percentiles, in milliseconds. `p50` is the median.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "explained above")]
pub struct Percentiles {
    #[serde(serialize_with = "rounded")]
    pub p50: f64,
    #[serde(serialize_with = "rounded")]
    pub p95: f64,
    #[serde(serialize_with = "rounded")]
    pub p99: f64,
    #[serde(serialize_with = "rounded")]
    pub max: f64,
}

impl Percentiles {
    /// Returns the percentiles of these values; 0 if there are none.
    pub fn of(values: impl IntoIterator<Item = f64>) -> Self {
        let mut sorted: Vec<f64> = values.into_iter().collect();
        sorted.sort_by(f64::total_cmp);
        let percentile = |percent| nearest_rank(&sorted, percent).unwrap_or(0.0);
        Self { p50: percentile(50.0), p95: percentile(95.0), p99: percentile(99.0), max: percentile(100.0) }
    }
}

/// Returns the smallest value that at least `percent` of the sorted values do not exceed.
pub fn nearest_rank(sorted: &[f64], percent: f64) -> Option<f64> {
    // Without it, a floating-point error just above a whole number would be rounded up to the next rank.
    const TOLERANCE: f64 = 1e-9;

    let exact_rank = percent * sorted.len() as f64 / 100.0;
    let rank = (exact_rank - TOLERANCE).ceil().max(1.0) as usize;
    sorted.get(rank - 1).copied()
}

/// The milliseconds within which 50%, 95% and 99% of all buyers were served. A percentile has no value if too
/// few buyers were served.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "explained above")]
pub struct ServedWithin {
    #[serde(serialize_with = "rounded_or_null")]
    pub p50: Option<f64>,
    #[serde(serialize_with = "rounded_or_null")]
    pub p95: Option<f64>,
    #[serde(serialize_with = "rounded_or_null")]
    pub p99: Option<f64>,
}

impl ServedWithin {
    /// Computes the percentiles from each buyer's latency, which is `None` for a buyer who was not served.
    pub fn of(served_after_ms: impl IntoIterator<Item = Option<f64>>) -> Self {
        // An unserved buyer counts as infinitely slow.
        let percentiles = Percentiles::of(served_after_ms.into_iter().map(|ms| ms.unwrap_or(f64::INFINITY)));
        let finite = |ms: f64| ms.is_finite().then_some(ms);
        Self { p50: finite(percentiles.p50), p95: finite(percentiles.p95), p99: finite(percentiles.p99) }
    }
}

/// Returns the mean; `None` without values.
pub fn mean(values: &[f64]) -> Option<f64> {
    if values.is_empty() {
        return None;
    }
    Some(values.iter().sum::<f64>() / values.len() as f64)
}

/// Returns the middle value, or the mean of the two middle ones. It is 0 if there are no values.
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    let Some(last) = values.len().checked_sub(1) else { return 0.0 };
    f64::midpoint(values[last / 2], values[values.len() / 2])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_values_that_were_measured() {
        let latency = Percentiles::of((1..=100).rev().map(f64::from));
        assert_eq!(latency, Percentiles { p50: 50.0, p95: 95.0, p99: 99.0, max: 100.0 });
        assert_eq!(Percentiles::of([7.0]).p99, 7.0);
        assert_eq!(Percentiles::of([]), Percentiles::default());
        assert_eq!(median([3.0, 1.0, 2.0]), 2.0);
        assert_eq!(median([980.0, 783.0]), 881.5);
    }

    #[test]
    fn a_percentile_with_decimals_has_its_exact_rank() {
        let sorted: Vec<f64> = (1..=1000).map(f64::from).collect();
        for rank in 1..=1000 {
            assert_eq!(nearest_rank(&sorted, f64::from(rank) / 10.0), Some(f64::from(rank)));
        }
    }

    #[test]
    fn a_buyer_who_was_not_served_counts_as_the_slowest() {
        // Of 100 buyers, 95 are served, after 1 to 95 ms.
        let within = ServedWithin::of((1..=100).map(|ms| (ms <= 95).then_some(f64::from(ms))));
        assert_eq!(within, ServedWithin { p50: Some(50.0), p95: Some(95.0), p99: None });
    }
}
