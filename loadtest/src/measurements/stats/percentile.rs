//! [`PercentileMethod`]: how a percentile follows from measured times. The methods differ if there are few.

use buyers::stats::nearest_rank;

#[derive(Debug, Clone, Copy)]
pub(crate) enum PercentileMethod {
    /// One of the measured times. A sale uses this for its live view, summary and ticket thresholds.
    NearestRank,
    /// Between the two nearest times, so that a script gets the same figures as under k6.
    Interpolated,
}

impl PercentileMethod {
    /// Returns a percentile from 0 to 100, or `None` without times. Changes their order.
    pub(crate) fn of(self, times: &mut [f64], percent: f64) -> Option<f64> {
        match self {
            Self::NearestRank => {
                times.sort_unstable_by(f64::total_cmp);
                nearest_rank(times, percent)
            }
            Self::Interpolated => goose_k6::percentile(times, percent),
        }
    }
}
