//! [`Costs`]: the price of a lock. Counts for each strategy how long its critical sections waited for their
//! lock, held it, and released it.
//!
//! ```text
//! critical_sections_total{strategy="raft"}
//! lock_grants_total{strategy="raft"}                                 without locks that were passed on
//! critical_section_seconds_total{strategy="raft",phase="waiting"}    also "holding" and "releasing"
//! refused_writes_total{strategy="raft"}                              by a token, a version or a condition
//! ```

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use service_kit::Metrics;

#[derive(Clone, Debug, Default)]
pub(crate) struct Costs {
    sections: Family<OfStrategy, Counter>,
    grants: Family<OfStrategy, Counter>,
    refused: Family<OfStrategy, Counter>,
    seconds: Family<OfPhase, Counter<f64, AtomicU64>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfStrategy {
    strategy: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfPhase {
    strategy: &'static str,
    phase: &'static str,
}

impl Costs {
    pub(crate) fn register(&self, metrics: &Metrics) {
        metrics.register(|registry| {
            registry.register(
                "critical_sections",
                "Finished critical sections, by strategy",
                self.sections.clone(),
            );
            registry.register(
                "lock_grants",
                "Locks granted by a lock service, by strategy",
                self.grants.clone(),
            );
            registry.register(
                "refused_writes",
                "Critical section writes rejected by the database, by strategy",
                self.refused.clone(),
            );
            let help = "Time spent waiting for, holding and releasing locks, by strategy and phase";
            registry.register("critical_section_seconds", help, self.seconds.clone());
        });
    }

    /// Counts a section that has ended.
    pub(crate) fn section(&self, strategy: &'static str, waiting: Duration, holding: Duration) {
        self.sections.get_or_create(&OfStrategy { strategy }).inc();
        self.add(strategy, "waiting", waiting);
        self.add(strategy, "holding", holding);
    }

    /// Counts a grant of a lock service.
    pub(crate) fn granted(&self, strategy: &'static str) {
        self.grants.get_or_create(&OfStrategy { strategy }).inc();
    }

    /// Counts a write if it was refused. An accepted one creates the series, so that a reader can tell 0 from
    /// "not counted".
    pub(crate) fn write(&self, strategy: &'static str, was_refused: bool) {
        self.refused.get_or_create(&OfStrategy { strategy }).inc_by(was_refused.into());
    }

    /// Counts a release that the lock service has confirmed.
    pub(crate) fn released(&self, strategy: &'static str, releasing: Duration) {
        self.add(strategy, "releasing", releasing);
    }

    fn add(&self, strategy: &'static str, phase: &'static str, time: Duration) {
        self.seconds.get_or_create(&OfPhase { strategy, phase }).inc_by(time.as_secs_f64());
    }
}
