//! [`PercentileMethod`]: how percentiles are computed. The choice matters for small samples.

use buyers::stats::nearest_rank;

#[derive(Debug, Clone, Copy)]
pub(crate) enum PercentileMethod {
    /// Picks an actual sample. A sale uses this for its live view, summary and ticket thresholds.
    NearestRank,
    /// Interpolates between the two nearest samples, so that a script gets the same results as under k6.
    Interpolated,
}

impl PercentileMethod {
    /// Returns the percentile for `percent` (0 to 100), or `None` if `samples` is empty. Reorders `samples`.
    pub(crate) fn percentile(self, samples: &mut [f64], percent: f64) -> Option<f64> {
        match self {
            Self::NearestRank => {
                samples.sort_unstable_by(f64::total_cmp);
                nearest_rank(samples, percent)
            }
            Self::Interpolated => goose_k6::percentile(samples, percent),
        }
    }
}
