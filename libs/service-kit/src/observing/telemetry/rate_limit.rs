//! Rate-limits repeated log lines, so that neither heavy traffic nor an outage floods the log.
//!
//! Each instance has a token bucket for each [`Kind`] of line. Under sustained load, the log shows a few
//! lines, and then a periodic count of the omitted ones.

use std::collections::BTreeMap;
use std::mem;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::{Level, Metadata};
use tracing_subscriber::Registry;
use tracing_subscriber::filter::{FilterFn, LevelFilter, Targets, filter_fn};
use tracing_subscriber::layer::Filter;

use service_core::log_at;
use service_core::log_rules::{Flood, INJECTED_FAULTS, LogRules, Omitted, Quota};

/// The size of a bucket, in lines.
const BURST: u32 = 5;
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// Omitted warnings are part of only every sixth report, because each message has its own line.
const REPORTS_PER_WARNING_REPORT: u64 = 6;

const FAULT_QUOTA: Quota = Quota {
    target: INJECTED_FAULTS,
    covers: |target, _| target == INJECTED_FAULTS,
    flood: Flood::Traffic,
    report: |Omitted { count: omitted, instance, .. }| {
        tracing::warn!(target: INJECTED_FAULTS, omitted, service.instance = instance, "fault lines omitted");
    },
};

/// The targets whose warnings are always written, in every program.
const UNLIMITED: [&str; 4] = [
    // These log changes of state. An omitted one would leave the reader with the wrong state.
    "lock_node::cluster",
    "lock_client::session",
    // This is already a periodic count.
    "service_kit::observing::overload",
    // Lines from the `log` crate, such as goose's line for each failed request, which users ask for.
    "log",
];

/// The lines that are limited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// The lines of the quota with this index.
    Quota(usize),
    /// Any other warning or error.
    Warning,
}

/// What the lines of one bucket have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Source {
    pub(super) instance: Option<String>,
    /// Set for [`Kind::Warning`], so that a frequent warning cannot hide a rare one.
    pub(super) message: Option<String>,
    /// The background job, because all of them log the same message.
    pub(super) job: Option<String>,
    /// The count gets the same level, so that a level filter keeps both or neither.
    pub(super) level: Level,
}

#[derive(Debug)]
pub(super) struct RateLimiter {
    /// The log filter, which decides whether a target is limited.
    filter: Targets,
    quotas: Vec<&'static Quota>,
    unlimited: &'static [&'static str],
    buckets: Mutex<BTreeMap<(Kind, Source), Bucket>>,
}

/// A token bucket that stores a time instead of a token count, so that it needs no timer to refill.
#[derive(Debug)]
struct Bucket {
    /// When the bucket will be full again.
    full_at: Instant,
    /// The lines omitted since the last report.
    omitted: u64,
}

impl RateLimiter {
    /// A target that `filter` enables at the level `debug` is not limited.
    pub(super) fn new(filter: Targets, rules: LogRules) -> Self {
        let quotas = rules.quotas.iter().chain([&FAULT_QUOTA]).collect();
        Self { filter, quotas, unlimited: rules.unlimited, buckets: Mutex::default() }
    }

    /// Returns `None` for a line that is always written.
    pub(super) fn kind_of(&self, line: &Metadata<'_>) -> Option<Kind> {
        let is_warning = matches!(*line.level(), Level::WARN | Level::ERROR);
        let is_unlimited = || UNLIMITED.contains(&line.target()) || self.unlimited.contains(&line.target());
        let (kind, target) =
            match self.quotas.iter().position(|quota| (quota.covers)(line.target(), *line.level())) {
                Some(index) => (Kind::Quota(index), self.quotas[index].target),
                None if is_warning && !is_unlimited() => (Kind::Warning, line.target()),
                None => return None,
            };

        let is_debug_enabled =
            [target, line.target()].iter().any(|name| self.filter.would_enable(name, &Level::DEBUG));
        if is_count(line) || is_debug_enabled { None } else { Some(kind) }
    }

    /// Whether to write this line. If not, it is counted.
    pub(super) fn allows(&self, kind: Kind, source: Source, now: Instant) -> bool {
        let flood = match kind {
            Kind::Quota(index) => self.quotas[index].flood,
            Kind::Warning => Flood::Outage,
        };
        let refill_interval = match flood {
            Flood::Traffic => Duration::from_secs(1),
            // During an outage, even one worker's retries would log about once a second.
            Flood::Outage => Duration::from_secs(30),
        };
        let mut buckets = self.buckets.lock();
        let bucket = buckets.entry((kind, source)).or_insert(Bucket { full_at: now, omitted: 0 });

        // Taking a token postpones `full_at` by one interval, but a bucket cannot be less than empty.
        let full_at = bucket.full_at.max(now) + refill_interval;
        let full_at_if_empty = now + refill_interval * BURST;
        let is_allowed = full_at <= full_at_if_empty;
        // Under traffic, an omitted line restarts the refill.
        if is_allowed || flood == Flood::Traffic {
            bucket.full_at = full_at.min(full_at_if_empty);
        }
        if !is_allowed {
            bucket.omitted += 1;
        }
        is_allowed
    }

    /// Reports the omitted lines periodically. Never returns.
    pub(super) fn report_forever(&self) {
        for number in 1..=u64::MAX {
            std::thread::sleep(REPORT_INTERVAL);
            self.report_requests();
            if number % REPORTS_PER_WARNING_REPORT == 0 {
                self.report_warnings();
            }
        }
    }

    /// Logs the counts of omitted lines, and resets them.
    pub(super) fn report(&self) {
        self.report_requests();
        self.report_warnings();
    }

    fn report_requests(&self) {
        for (index, quota) in self.quotas.iter().enumerate() {
            for (Source { instance, level, .. }, count) in self.take_omitted(Kind::Quota(index)) {
                (quota.report)(Omitted { count, instance, level });
            }
        }
    }

    fn report_warnings(&self) {
        for (Source { instance, message, job, level }, omitted) in self.take_omitted(Kind::Warning) {
            log_at!(level, omitted, warning = message, job, service.instance = instance, "warnings omitted");
        }
    }

    /// Returns each source that has omitted lines with their count, and resets the counts.
    fn take_omitted(&self, kind: Kind) -> Vec<(Source, u64)> {
        let mut buckets = self.buckets.lock();
        // A message can contain a value, so the map would keep growing. A full bucket equals a new one.
        buckets.retain(|_, bucket| bucket.omitted > 0 || bucket.full_at > Instant::now());
        let flooded =
            buckets.iter_mut().filter(|((of_kind, _), bucket)| *of_kind == kind && bucket.omitted > 0);
        flooded.map(|((_, source), bucket)| (source.clone(), mem::take(&mut bucket.omitted))).collect()
    }
}

/// Extends `targets` by the counts of omitted lines. A count can have another target than its lines, and
/// exists only if those passed the filter.
pub(super) fn with_counts(targets: Targets) -> FilterFn<impl Fn(&Metadata<'_>) -> bool> {
    let level_max = Filter::<Registry>::max_level_hint(&targets).unwrap_or(LevelFilter::TRACE);
    filter_fn(move |line| is_count(line) || targets.would_enable(line.target(), line.level()))
        .with_max_level_hint(level_max)
}

/// Whether this is a line of [`RateLimiter::report`]. Its target does not tell.
fn is_count(line: &Metadata<'_>) -> bool {
    line.fields().field("omitted").is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRAFFIC: Kind = Kind::Quota(0);
    const OUTAGE: Kind = Kind::Quota(1);

    fn limiter() -> RateLimiter {
        let quotas = &[FAULT_QUOTA, Quota { flood: Flood::Outage, ..FAULT_QUOTA }];
        RateLimiter::new(Targets::new(), LogRules { quotas, ..LogRules::default() })
    }

    fn source(instance: &str) -> Source {
        Source { instance: Some(instance.to_owned()), message: None, job: None, level: Level::WARN }
    }

    #[test]
    fn a_burst_logs_a_few_lines_and_a_count_and_the_bucket_refills_afterwards() {
        let limiter = limiter();
        let start = Instant::now();
        let allows = |kind, name: &str, at_ms| {
            limiter.allows(kind, source(name), start + Duration::from_millis(at_ms))
        };

        // Of 1,000 lines in ten seconds, only the first `BURST` are written.
        assert_eq!((0..1000).filter(|line| allows(TRAFFIC, "a", line * 10)).count(), 5);
        assert!(allows(TRAFFIC, "b", 10_000), "another instance");
        assert!(allows(OUTAGE, "a", 10_000), "another kind");
        assert_eq!(limiter.take_omitted(TRAFFIC), [(source("a"), 995)]);
        assert_eq!(limiter.take_omitted(TRAFFIC), []);

        // Five quiet seconds refill the bucket.
        assert_eq!((0..9).filter(|_| allows(TRAFFIC, "a", 15_000)).count(), 5);
        assert!((16..99).all(|second| allows(TRAFFIC, "a", second * 1000)), "one line per second");
    }

    #[test]
    fn an_outage_logs_a_few_lines_a_minute_at_any_retry_rate() {
        for kind in [OUTAGE, Kind::Warning] {
            for interval_ms in [10, 1000, 5000, 10_000] {
                let limiter = limiter();
                let start = Instant::now();
                let times = (0..60_000).step_by(interval_ms).map(|ms| start + Duration::from_millis(ms));
                let written = times.filter(|&now| limiter.allows(kind, source("a"), now)).count();
                assert_eq!(written, 6, "the burst and one more: {kind:?} every {interval_ms} ms");
            }
        }
    }
}
