//! [`Course`]: the users, the requests and the tickets of a run over time.
//!
//! The run is divided into equal intervals. Their number has a limit, so a long run needs no more room than a
//! short one.

use serde::{Deserialize, Serialize};

use super::PercentileMethod;

const INTERVALS_MAX: f64 = 120.0;
/// A run has one interval for each second, unless it is shorter than this.
const SHORT_RUN_S: f64 = 5.0;
const INTERVALS_OF_SHORT_RUN: f64 = 10.0;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Course {
    /// The length of each interval.
    pub(crate) interval_s: f64,
    pub(crate) intervals: Vec<Interval>,
}

/// A part of a run. A request belongs to the interval of its answer.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Interval {
    /// The mean number of users.
    pub(crate) users: f64,
    pub(crate) requests: u64,
    pub(crate) errors: u64,
    pub(crate) p50_ms: Option<f64>,
    pub(crate) p95_ms: Option<f64>,
    /// The tickets in all answers of a sale until the end of the interval, and how many of them have no seat.
    pub(crate) tickets: u64,
    pub(crate) oversold: u64,
    /// The median time of a sale's answers with a ticket, and of those that say "sold out".
    pub(crate) ticket_p50_ms: Option<f64>,
    pub(crate) sold_out_p50_ms: Option<f64>,
}

/// A request that has ended.
pub(crate) struct Sample {
    pub(crate) at_s: f64,
    pub(crate) ms: f64,
    pub(crate) is_error: bool,
}

impl Course {
    /// `users` has the seconds at which their number has changed, and the new number.
    pub(crate) fn of(
        seconds: f64,
        requests: impl Iterator<Item = Sample>,
        users: &[(f64, usize)],
        method: PercentileMethod,
    ) -> Self {
        let count = if seconds < SHORT_RUN_S { INTERVALS_OF_SHORT_RUN } else { seconds.round() };
        let count = count.min(INTERVALS_MAX);
        let mut course =
            Self { interval_s: seconds / count, intervals: vec![Interval::default(); count as usize] };
        let mut times = vec![Vec::new(); course.intervals.len()];
        for request in requests {
            let at = course.position(request.at_s);
            course.intervals[at].requests += 1;
            if request.is_error {
                course.intervals[at].errors += 1;
            }
            times[at].push(request.ms);
        }
        for (interval, mut times) in course.intervals.iter_mut().zip(times) {
            interval.p50_ms = method.of(&mut times, 50.0);
            interval.p95_ms = method.of(&mut times, 95.0);
        }
        for (at, &(from_s, count)) in users.iter().enumerate() {
            let until_s = users.get(at + 1).map_or(seconds, |next| next.0).max(from_s);
            for n in course.position(from_s)..=course.position(until_s) {
                // The times are in intervals here.
                let from = from_s / course.interval_s - n as f64;
                let until = until_s / course.interval_s - n as f64;
                let share_of_interval = (until.min(1.0) - from.max(0.0)).max(0.0);
                course.intervals[n].users += count as f64 * share_of_interval;
            }
        }
        course
    }

    /// Adds the times of a sale's tickets and of its answers "sold out". Each has the second of its answer,
    /// and its milliseconds.
    pub(crate) fn add_times_of_sale(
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

    fn medians(&self, answers: impl Iterator<Item = (f64, f64)>) -> Vec<Option<f64>> {
        let mut times = vec![Vec::new(); self.intervals.len()];
        for (at_s, ms) in answers {
            times[self.position(at_s)].push(ms);
        }
        times.iter_mut().map(|times| PercentileMethod::NearestRank.of(times, 50.0)).collect()
    }

    /// Returns the interval that has this moment. The end of the run belongs to the last one.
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
            let sample = |n| Sample { at_s: seconds * f64::from(n) / 1000.0, ms: 1.0, is_error: n % 10 == 0 };
            let course = Course::of(seconds, (0..=1000).map(sample), &[], PercentileMethod::NearestRank);
            let sum = |of: fn(&Interval) -> u64| course.intervals.iter().map(of).sum::<u64>();
            assert_eq!(
                (course.intervals.len(), sum(|it| it.requests), sum(|it| it.errors)),
                (intervals, 1001, 101)
            );
        }
    }

    #[test]
    fn an_interval_has_the_mean_number_of_its_users() {
        let users = [(0.5, 2), (2.25, 9), (2.5, 1), (4.5, 0)];
        let course = Course::of(6.0, std::iter::empty(), &users, PercentileMethod::NearestRank);
        assert_eq!(
            course.intervals.iter().map(|it| it.users).collect::<Vec<_>>(),
            [1.0, 2.0, 3.25, 1.0, 0.5, 0.0]
        );
    }
}
