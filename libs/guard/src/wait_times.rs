//! [`WaitTimes`]: the histogram `lock_wait_seconds`, which shows how long requests waited for a lock.
//!
//! A wait counts however it ends: with the lock, with an error, or because the request has left the queue. If
//! only successful waits counted, the histogram would hide the longest ones.

use std::time::Instant;

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use service_kit::metrics::Metrics;
use service_kit::metrics::latency_histogram;
use ticketing_types::Strategy;

type Labels = [(&'static str, &'static str); 1];

/// One histogram for each offered strategy that takes a lock. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct WaitTimes {
    histograms: Family<Labels, Histogram>,
}

/// A wait in progress. It is counted when this is dropped.
pub(crate) struct WaitTimer<'a> {
    times: &'a WaitTimes,
    strategy: Strategy,
    started_at: Instant,
}

impl Default for WaitTimes {
    fn default() -> Self {
        Self { histograms: Family::new_with_constructor(latency_histogram) }
    }
}

impl WaitTimes {
    /// Creates the histograms before their first wait: Prometheus's `rate` does not see the first value of a
    /// series.
    pub(crate) fn register(&self, metrics: &Metrics, is_offered: impl Fn(Strategy) -> bool) {
        for &strategy in Strategy::ALL {
            if strategy.takes_lock() && is_offered(strategy) {
                drop(self.histograms.get_or_create(&labels(strategy)));
            }
        }

        let help = "Lock wait time, including failed attempts, by strategy";
        metrics.register(|registry| registry.register("lock_wait_seconds", help, self.histograms.clone()));
    }

    pub(crate) fn start_timer(&self, strategy: Strategy) -> WaitTimer<'_> {
        WaitTimer { times: self, strategy, started_at: Instant::now() }
    }
}

impl Drop for WaitTimer<'_> {
    fn drop(&mut self) {
        // A strategy that takes no lock, or is not offered, has no histogram.
        if let Some(histogram) = self.times.histograms.get(&labels(self.strategy)) {
            histogram.observe(self.started_at.elapsed().as_secs_f64());
        }
    }
}

fn labels(strategy: Strategy) -> Labels {
    [("strategy", strategy.name())]
}
