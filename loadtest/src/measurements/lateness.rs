//! [`Lateness`]: whether the load generator sent its buyers on time.
//!
//! A generator that lags sends in bursts, which causes more races than the nominal rate would. Its delay also
//! looks like a slow shop.

/// The share of the buyers, in percent, that may be later than this many milliseconds. The second limit
/// protects a p99 latency.
const LIMITS: [(u64, f64); 2] = [(5, 10.0), (1, 50.0)];

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Lateness {
    buyers: u64,
    /// The number of buyers beyond each of the [`LIMITS`].
    late: [u64; 2],
}

impl Lateness {
    /// Counts a buyer who was sent this many milliseconds late.
    pub(crate) fn add(&mut self, lag_ms: f64) {
        self.buyers += 1;
        for (late, (_, limit_ms)) in self.late.iter_mut().zip(LIMITS) {
            *late += u64::from(lag_ms > limit_ms);
        }
    }

    /// Describes the delay, if it is beyond a limit.
    pub(crate) fn describe(self) -> Option<String> {
        self.beyond(1).or(self.describe_if_frequent())
    }

    /// Applies only the first limit, for a caller that reports no p99.
    pub(crate) fn describe_if_frequent(self) -> Option<String> {
        self.beyond(0)
    }

    fn beyond(self, limit: usize) -> Option<String> {
        let (buyers, late, (share, ms)) = (self.buyers, self.late[limit], LIMITS[limit]);
        let text =
            format!("the load test could not keep up: {late} of its {buyers} buyers were over {ms} ms late");
        (late * 100 > buyers * share).then_some(text)
    }
}
