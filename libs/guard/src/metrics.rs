//! Prometheus counters for each strategy: grants, rejected writes, and the time spent waiting for, holding
//! and releasing locks.
//!
//! ```text
//! critical_sections_total{strategy="raft"}
//! lock_grants_total{strategy="raft"}                                 excludes local handoffs
//! critical_section_seconds_total{strategy="raft",phase="waiting"}    also "holding" and "releasing"
//! refused_writes_total{strategy="raft"}                              stale token or version, failed WHERE
//! lost_locks_total{strategy="raft"}                                  sections that outlived their lock
//! ```

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use service_kit::metrics::Metrics;

/// The counters of one service instance. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct LockMetrics {
    sections: Family<StrategyLabels, Counter>,
    grants: Family<StrategyLabels, Counter>,
    refused_writes: Family<StrategyLabels, Counter>,
    lost_locks: Family<StrategyLabels, Counter>,
    phase_seconds: Family<PhaseLabels, Counter<f64, AtomicU64>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StrategyLabels {
    strategy: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PhaseLabels {
    strategy: &'static str,
    phase: &'static str,
}

impl LockMetrics {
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
                self.refused_writes.clone(),
            );
            let help = "Critical sections whose lock may have expired before they finished, by strategy";
            registry.register("lost_locks", help, self.lost_locks.clone());
            let help = "Time spent waiting for, holding and releasing locks, by strategy and phase";
            registry.register("critical_section_seconds", help, self.phase_seconds.clone());
        });
    }

    pub(crate) fn record_section(&self, strategy: &'static str, waiting: Duration, holding: Duration) {
        self.sections.get_or_create(&StrategyLabels { strategy }).inc();
        self.add_phase_time(strategy, "waiting", waiting);
        self.add_phase_time(strategy, "holding", holding);
    }

    /// Records a grant from a lock service, as opposed to a local handoff.
    pub(crate) fn record_grant(&self, strategy: &'static str) {
        self.grants.get_or_create(&StrategyLabels { strategy }).inc();
    }

    /// Counts a section that lost its lock. Any other only creates the series, so that 0 differs from "not
    /// measured".
    pub(crate) fn record_lock_loss(&self, strategy: &'static str, was_lost: bool) {
        self.lost_locks.get_or_create(&StrategyLabels { strategy }).inc_by(was_lost.into());
    }

    /// Counts a rejected write. An accepted write only creates the series, so that 0 differs from "not
    /// measured".
    pub(crate) fn record_write(&self, strategy: &'static str, was_refused: bool) {
        let counter = self.refused_writes.get_or_create(&StrategyLabels { strategy });
        if was_refused {
            counter.inc();
        }
    }

    pub(crate) fn record_release(&self, strategy: &'static str, releasing: Duration) {
        self.add_phase_time(strategy, "releasing", releasing);
    }

    fn add_phase_time(&self, strategy: &'static str, phase: &'static str, time: Duration) {
        self.phase_seconds.get_or_create(&PhaseLabels { strategy, phase }).inc_by(time.as_secs_f64());
    }
}
