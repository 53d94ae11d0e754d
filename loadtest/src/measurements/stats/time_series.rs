//! [`TimeSeries`]: a run's users, requests and tickets over time.
//!
//! The run is divided into equal intervals. Their number is capped, so the size is bounded however long the
//! run takes.

use serde::{Deserialize, Serialize};

use super::PercentileMethod;

const INTERVALS_MAX: f64 = 120.0;
/// Shorter runs get a fixed number of intervals. Longer ones get one per second, up to `INTERVALS_MAX`.
const SHORT_RUN_S: f64 = 5.0;
const INTERVALS_OF_SHORT_RUN: f64 = 10.0;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct TimeSeries {
    /// The length of each interval.
    pub(crate) interval_s: f64,
    pub(crate) intervals: Vec<Interval>,
}

/// One time bucket. A request is counted in the interval in which its response arrived.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Interval {
    /// The mean number of users.
    pub(crate) users: f64,
    pub(crate) requests: u64,
    pub(crate) errors: u64,
    pub(crate) p50_ms: Option<f64>,
    pub(crate) p95_ms: Option<f64>,
    /// Cumulative tickets at the end of the interval, and how many are oversold, counted from a sale's
    /// responses.
    pub(crate) tickets: u64,
    pub(crate) oversold: u64,
    /// Median latencies of a sale's ticket responses and "sold out" responses.
    pub(crate) ticket_p50_ms: Option<f64>,
    pub(crate) sold_out_p50_ms: Option<f64>,
}

/// A finished request: when it finished, and its latency.
pub(crate) struct Sample {
    pub(crate) at_s: f64,
    pub(crate) ms: f64,
    pub(crate) is_error: bool,
}

impl TimeSeries {
    /// Buckets a run's requests. `users` lists each change in the user count as `(seconds, new count)`.
    pub(crate) fn of(
        seconds: f64,
        requests: impl Iterator<Item = Sample>,
        users: &[(f64, usize)],
        method: PercentileMethod,
    ) -> Self {
        let count = if seconds < SHORT_RUN_S { INTERVALS_OF_SHORT_RUN } else { seconds.round() };
        let count = count.min(INTERVALS_MAX);
        let mut series =
            Self { interval_s: seconds / count, intervals: vec![Interval::default(); count as usize] };

        let mut latencies_ms = vec![Vec::new(); series.intervals.len()];
        for request in requests {
            let index = series.position(request.at_s);
            series.intervals[index].requests += 1;
            if request.is_error {
                series.intervals[index].errors += 1;
            }
            latencies_ms[index].push(request.ms);
        }
        for (interval, mut latencies_ms) in series.intervals.iter_mut().zip(latencies_ms) {
            interval.p50_ms = method.percentile(&mut latencies_ms, 50.0);
            interval.p95_ms = method.percentile(&mut latencies_ms, 95.0);
        }

        for (index, &(from_s, user_count)) in users.iter().enumerate() {
            let next_change_s = users.get(index + 1).map_or(seconds, |&(at_s, _)| at_s);
            series.add_users(user_count, from_s, next_change_s.max(from_s));
        }
        series
    }

    /// Adds `count` users to each interval's mean, weighted by how much of it lies between the two times.
    fn add_users(&mut self, count: usize, from_s: f64, until_s: f64) {
        for index in self.position(from_s)..=self.position(until_s) {
            // These positions are relative to the interval, which spans 0 to 1.
            let from = from_s / self.interval_s - index as f64;
            let until = until_s / self.interval_s - index as f64;
            let share_of_interval = (until.min(1.0) - from.max(0.0)).max(0.0);
            self.intervals[index].users += count as f64 * share_of_interval;
        }
    }

    /// Adds the median latencies for tickets and "sold out". Each item is `(at_s, latency_ms)`, as in
    /// [`Sample`].
    pub(crate) fn add_sale_latencies(
        &mut self,
        tickets: impl Iterator<Item = (f64, f64)>,
        sold_out: impl Iterator<Item = (f64, f64)>,
    ) {
        let medians = self.medians(tickets).into_iter().zip(self.medians(sold_out));
        for (interval, (ticket_ms, sold_out_ms)) in self.intervals.iter_mut().zip(medians) {
            interval.ticket_p50_ms = ticket_ms;
            interval.sold_out_p50_ms = sold_out_ms;
        }
    }

    /// Returns each interval's median latency, or `None` for an interval without samples.
    fn medians(&self, samples: impl Iterator<Item = (f64, f64)>) -> Vec<Option<f64>> {
        let mut latencies_ms = vec![Vec::new(); self.intervals.len()];
        for (at_s, ms) in samples {
            latencies_ms[self.position(at_s)].push(ms);
        }
        latencies_ms
            .iter_mut()
            .map(|latencies_ms| PercentileMethod::NearestRank.percentile(latencies_ms, 50.0))
            .collect()
    }

    /// Returns the index of the interval that contains `at_s`. The end of the run belongs to the last one.
    pub(crate) fn position(&self, at_s: f64) -> usize {
        ((at_s / self.interval_s) as usize).min(self.intervals.len() - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_request_is_in_one_interval_however_long_the_run_is() {
        for (seconds, intervals) in [(0.0, 10), (0.003, 10), (35.4, 35), (354.0, 120), (2_592_000.0, 120)] {
            // 1001 requests are spread from the start to the very end. Every tenth one fails.
            let sample = |n| Sample { at_s: seconds * f64::from(n) / 1000.0, ms: 1.0, is_error: n % 10 == 0 };
            let series = TimeSeries::of(seconds, (0..=1000).map(sample), &[], PercentileMethod::NearestRank);

            let sum = |field: fn(&Interval) -> u64| series.intervals.iter().map(field).sum::<u64>();
            assert_eq!(series.intervals.len(), intervals);
            assert_eq!(sum(|interval| interval.requests), 1001);
            assert_eq!(sum(|interval| interval.errors), 101);
        }
    }

    #[test]
    fn an_interval_has_the_mean_number_of_its_users() {
        // The third second has 2, 9 and then 1 user: 0.25 × 2 + 0.25 × 9 + 0.5 × 1 = 3.25.
        let users = [(0.5, 2), (2.25, 9), (2.5, 1), (4.5, 0)];
        let series = TimeSeries::of(6.0, std::iter::empty(), &users, PercentileMethod::NearestRank);
        assert_eq!(
            series.intervals.iter().map(|interval| interval.users).collect::<Vec<_>>(),
            [1.0, 2.0, 3.25, 1.0, 0.5, 0.0]
        );
    }
}
