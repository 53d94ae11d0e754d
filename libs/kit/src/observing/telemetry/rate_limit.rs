//! Rate-limits per-request log lines, so that heavy traffic does not flood the log.
//!
//! Each instance has a token bucket for each [`Kind`] of line. Even an omitted line restarts the refill, so
//! under sustained load the log shows a few lines, and then only a periodic count of the omitted ones.

use std::collections::BTreeMap;
use std::mem;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::{Level, Metadata};
use tracing_subscriber::filter::Targets;

use super::targets::{INJECTED_FAULTS, LOCK_ERRORS, PURCHASES};

/// The size of a bucket, in lines.
const BURST: u32 = 5;
/// A bucket gains one line in this time.
const REFILL_INTERVAL: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The lines that are limited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Purchase,
    LockError,
    InjectedFault,
}

#[derive(Debug)]
pub(super) struct RateLimiter {
    /// The log filter, which decides whether a target is limited.
    filter: Targets,
    /// The buckets by instance name. The array is indexed by [`Kind`].
    buckets: [Mutex<BTreeMap<String, Bucket>>; 3],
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
        Self { filter, buckets: Default::default() }
    }

    /// Returns `None` for a line that is always written.
    pub(super) fn kind_of(&self, line: &Metadata<'_>) -> Option<Kind> {
        let kind = match line.target() {
            // A rare warning must not disappear among the sales.
            PURCHASES if *line.level() == Level::INFO => Kind::Purchase,
            LOCK_ERRORS => Kind::LockError,
            INJECTED_FAULTS => Kind::InjectedFault,
            _ => return None,
        };

        // The lines of `Self::report` use the same targets, and are recognized by this field.
        let is_report = line.fields().field("omitted").is_some();
        let is_debug_enabled = self.filter.would_enable(line.target(), &Level::DEBUG);
        if is_report || is_debug_enabled { None } else { Some(kind) }
    }

    /// Whether to write this line. If not, it is counted.
    pub(super) fn allows(&self, kind: Kind, instance: String, now: Instant) -> bool {
        let mut buckets = self.buckets[kind as usize].lock();
        let bucket = buckets.entry(instance).or_insert(Bucket { full_at: now, omitted: 0 });

        // Taking a token postpones `full_at` by one interval, but a bucket cannot be less than empty.
        let full_at = bucket.full_at.max(now) + REFILL_INTERVAL;
        let full_at_if_empty = now + REFILL_INTERVAL * BURST;
        let is_allowed = full_at <= full_at_if_empty;
        bucket.full_at = full_at.min(full_at_if_empty);
        if !is_allowed {
            bucket.omitted += 1;
        }
        is_allowed
    }

    /// Reports the omitted lines periodically. Never returns.
    pub(super) fn report_forever(&self) {
        loop {
            std::thread::sleep(REPORT_INTERVAL);
            self.report();
        }
    }

    /// Logs the counts of omitted lines, and resets them.
    pub(super) fn report(&self) {
        for (name, omitted) in self.take_omitted(Kind::Purchase) {
            tracing::info!(target: PURCHASES, omitted, service.instance = name, "purchase lines omitted");
        }
        for (name, omitted) in self.take_omitted(Kind::LockError) {
            tracing::warn!(target: LOCK_ERRORS, omitted, service.instance = name, "lock errors omitted");
        }
        for (name, omitted) in self.take_omitted(Kind::InjectedFault) {
            tracing::warn!(target: INJECTED_FAULTS, omitted, service.instance = name, "fault lines omitted");
        }
    }

    /// Returns each instance that has omitted lines with their count, and resets the counts.
    fn take_omitted(&self, kind: Kind) -> Vec<(String, u64)> {
        let mut buckets = self.buckets[kind as usize].lock();
        let flooded = buckets.iter_mut().filter(|(_, bucket)| bucket.omitted > 0);
        flooded.map(|(instance, bucket)| (instance.clone(), mem::take(&mut bucket.omitted))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_logs_a_few_lines_and_a_count_and_the_bucket_refills_afterwards() {
        let limiter = RateLimiter::new(Targets::new());
        let start = Instant::now();
        let allows =
            |kind, name: &str, at_ms| limiter.allows(kind, name.into(), start + Duration::from_millis(at_ms));

        // Of 1,000 lines in ten seconds, only the first `BURST` are written.
        assert_eq!((0..1000).filter(|line| allows(Kind::Purchase, "a", line * 10)).count(), 5);
        assert!(allows(Kind::Purchase, "b", 10_000), "another instance");
        assert!(allows(Kind::LockError, "a", 10_000), "another kind");
        assert_eq!(limiter.take_omitted(Kind::Purchase), [("a".to_owned(), 995)]);
        assert_eq!(limiter.take_omitted(Kind::Purchase), []);

        // Five quiet seconds refill the bucket.
        assert_eq!((0..9).filter(|_| allows(Kind::Purchase, "a", 15_000)).count(), 5);
        assert!((16..99).all(|second| allows(Kind::Purchase, "a", second * 1000)), "one line per second");
    }
}
