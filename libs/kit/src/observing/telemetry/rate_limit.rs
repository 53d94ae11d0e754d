//! Rate-limits repeated log lines, so that neither heavy traffic nor an outage floods the log.
//!
//! Each instance has a token bucket for each [`Kind`] of line. Under sustained load, the log shows a few
//! lines, and then a periodic count of the omitted ones.

use std::collections::BTreeMap;
use std::mem;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::{Level, Metadata};
use tracing_subscriber::Registry;
use tracing_subscriber::filter::{FilterFn, LevelFilter, Targets, filter_fn};
use tracing_subscriber::layer::Filter;

use super::targets::{FRONT_DOOR, INJECTED_FAULTS, LOCK_ERRORS, PURCHASES};

/// The size of a bucket, in lines.
const BURST: u32 = 5;
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// Omitted warnings are part of only every sixth report, because each message has its own line.
const REPORTS_PER_WARNING_REPORT: u64 = 6;
const PURCHASES_HINT: &str = "RUST_LOG=last_ticket::purchases=debug shows all";

/// The targets that log each attempt to finish a purchase. Their `info` lines count as purchase lines.
const PURCHASE_RETRIES: [&str; 2] = ["checkout::domain::driver", "checkout::workers::recovery"];

/// The targets whose warnings are always written.
const UNLIMITED: [&str; 7] = [
    // A stale write is rare, and each one matters.
    PURCHASES,
    "inventory::domain::observing",
    // These log changes of state. An omitted one would leave the reader with the wrong state.
    FRONT_DOOR,
    "lock_node::cluster",
    "lock_client::session",
    // This is already a periodic count.
    "service_kit::observing::overload",
    // Lines from the `log` crate, such as goose's line for each failed request, which users ask for.
    "log",
];

/// Logs an error or a warning. `tracing`'s own macros need a constant level.
macro_rules! log_at {
    ($level:expr, $($line:tt)+) => {
        if $level == Level::ERROR { tracing::error!($($line)+) } else { tracing::warn!($($line)+) }
    };
}

/// The lines that are limited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Purchase,
    LockError,
    InjectedFault,
    /// Any other warning or error.
    Warning,
}

impl Kind {
    /// A bucket gains one line in this time.
    fn refill_interval(self) -> Duration {
        match self {
            Self::Purchase | Self::InjectedFault => Duration::from_secs(1),
            // During an outage, even one worker's retries would log about once a second.
            Self::LockError | Self::Warning => Duration::from_secs(30),
        }
    }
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
    /// The array is indexed by [`Kind`].
    buckets: [Mutex<BTreeMap<Source, Bucket>>; 4],
    has_shown_hint: AtomicBool,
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
    pub(super) fn new(filter: Targets) -> Self {
        Self { filter, buckets: Default::default(), has_shown_hint: AtomicBool::new(false) }
    }

    /// Returns `None` for a line that is always written.
    pub(super) fn kind_of(&self, line: &Metadata<'_>) -> Option<Kind> {
        let is_warning = matches!(*line.level(), Level::WARN | Level::ERROR);
        let is_purchase_retry = !is_warning && PURCHASE_RETRIES.contains(&line.target());
        let target = if is_purchase_retry { PURCHASES } else { line.target() };
        let kind = match target {
            PURCHASES if *line.level() == Level::INFO => Kind::Purchase,
            LOCK_ERRORS => Kind::LockError,
            INJECTED_FAULTS => Kind::InjectedFault,
            _ if is_warning && !UNLIMITED.contains(&target) => Kind::Warning,
            _ => return None,
        };

        let is_debug_enabled =
            [target, line.target()].iter().any(|name| self.filter.would_enable(name, &Level::DEBUG));
        if is_count(line) || is_debug_enabled { None } else { Some(kind) }
    }

    /// Whether to write this line. If not, it is counted.
    pub(super) fn allows(&self, kind: Kind, source: Source, now: Instant) -> bool {
        let mut buckets = self.buckets[kind as usize].lock();
        let bucket = buckets.entry(source).or_insert(Bucket { full_at: now, omitted: 0 });

        // Taking a token postpones `full_at` by one interval, but a bucket cannot be less than empty.
        let full_at = bucket.full_at.max(now) + kind.refill_interval();
        let full_at_if_empty = now + kind.refill_interval() * BURST;
        let is_allowed = full_at <= full_at_if_empty;
        // An omitted purchase restarts the refill, because samples of a crowd tell nothing. A warning must
        // reappear, because its error may have changed.
        if is_allowed || matches!(kind, Kind::Purchase | Kind::InjectedFault) {
            bucket.full_at = full_at.min(full_at_if_empty);
        }
        if !is_allowed {
            bucket.omitted += 1;
        }
        is_allowed
    }

    /// Reports the omitted lines periodically. Never returns.
    pub(super) fn report_forever(&self) {
        for number in 1.. {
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
        for (Source { instance: name, .. }, omitted) in self.take_omitted(Kind::Purchase) {
            let is_first = !self.has_shown_hint.swap(true, Relaxed);
            let hint = is_first.then_some(PURCHASES_HINT);
            tracing::info!(
                target: PURCHASES, omitted, hint, service.instance = name, "purchase lines omitted"
            );
        }
        for (Source { instance: name, level, .. }, omitted) in self.take_omitted(Kind::LockError) {
            log_at!(level, target: LOCK_ERRORS, omitted, service.instance = name, "lock errors omitted");
        }
        for (Source { instance: name, .. }, omitted) in self.take_omitted(Kind::InjectedFault) {
            tracing::warn!(target: INJECTED_FAULTS, omitted, service.instance = name, "fault lines omitted");
        }
    }

    fn report_warnings(&self) {
        for (Source { instance, message, job, level }, omitted) in self.take_omitted(Kind::Warning) {
            log_at!(level, omitted, warning = message, job, service.instance = instance, "warnings omitted");
        }
    }

    /// Returns each source that has omitted lines with their count, and resets the counts.
    fn take_omitted(&self, kind: Kind) -> Vec<(Source, u64)> {
        let mut buckets = self.buckets[kind as usize].lock();
        // A message can contain a value, so the map would keep growing. A full bucket equals a new one.
        buckets.retain(|_, bucket| bucket.omitted > 0 || bucket.full_at > Instant::now());
        let flooded = buckets.iter_mut().filter(|(_, bucket)| bucket.omitted > 0);
        flooded.map(|(source, bucket)| (source.clone(), mem::take(&mut bucket.omitted))).collect()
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

    fn source(instance: &str) -> Source {
        Source { instance: Some(instance.to_owned()), message: None, job: None, level: Level::WARN }
    }

    #[test]
    fn a_burst_logs_a_few_lines_and_a_count_and_the_bucket_refills_afterwards() {
        let limiter = RateLimiter::new(Targets::new());
        let start = Instant::now();
        let allows = |kind, name: &str, at_ms| {
            limiter.allows(kind, source(name), start + Duration::from_millis(at_ms))
        };

        // Of 1,000 lines in ten seconds, only the first `BURST` are written.
        assert_eq!((0..1000).filter(|line| allows(Kind::Purchase, "a", line * 10)).count(), 5);
        assert!(allows(Kind::Purchase, "b", 10_000), "another instance");
        assert!(allows(Kind::LockError, "a", 10_000), "another kind");
        assert_eq!(limiter.take_omitted(Kind::Purchase), [(source("a"), 995)]);
        assert_eq!(limiter.take_omitted(Kind::Purchase), []);

        // Five quiet seconds refill the bucket.
        assert_eq!((0..9).filter(|_| allows(Kind::Purchase, "a", 15_000)).count(), 5);
        assert!((16..99).all(|second| allows(Kind::Purchase, "a", second * 1000)), "one line per second");
    }

    #[test]
    fn an_outage_logs_a_few_lines_a_minute_at_any_retry_rate() {
        for kind in [Kind::LockError, Kind::Warning] {
            for interval_ms in [10, 1000, 5000, 10_000] {
                let limiter = RateLimiter::new(Targets::new());
                let start = Instant::now();
                let times = (0..60_000).step_by(interval_ms).map(|ms| start + Duration::from_millis(ms));
                let written = times.filter(|&now| limiter.allows(kind, source("a"), now)).count();
                assert_eq!(written, 6, "the burst and one more: {kind:?} every {interval_ms} ms");
            }
        }
    }
}
