//! Measures how close together a meeting point's requests were sent, and whether they overlapped.
//!
//! A meeting point collects the requests with the same `together` tag from several virtual users (VUs), and
//! sends them in groups. The summary shows these statistics, because only overlapping requests can race.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Statistics for all groups of one meeting point.
#[derive(Default)]
pub(crate) struct OverlapStats {
    /// The requests that have reached the meeting point.
    pub(crate) requests: u64,
    pub(crate) groups: u64,
    /// The groups that timed out waiting for a VU, and were sent without it.
    pub(crate) incomplete_groups: u64,
    /// The groups that had two requests in flight at once.
    pub(crate) overlapping_groups: u64,
    /// The requests that were written to a connection.
    pub(crate) sent: u64,
    /// The longest time between the first and the last request of a group.
    pub(crate) spread: Duration,
    /// The peak number of in-flight requests within one group.
    pub(crate) peak_in_flight: u64,
}

/// Tracks one group. It updates the statistics immediately, because the test may end before the group does.
pub(super) struct GroupTracker {
    stats: Arc<Mutex<OverlapStats>>,
    in_flight: Mutex<InFlight>,
    earliest_headers_at: OnceLock<Instant>,
    earliest_last_byte_at: OnceLock<Instant>,
}

#[derive(Default)]
struct InFlight {
    current: u64,
    peak: u64,
}

/// Tracks one request of a group.
pub(super) struct RequestTracker {
    group: Arc<GroupTracker>,
    stage: Mutex<Stage>,
}

#[derive(Clone, Copy)]
enum Stage {
    Prepared,
    /// Its headers were written, this long after the first of the group.
    HeadersSent(Duration),
    /// Its last byte was written.
    LastByteSent(Instant),
    Ended,
}

impl GroupTracker {
    /// Counts a new group. `is_complete` is false if it timed out waiting for a VU.
    pub(super) fn new(stats: Arc<Mutex<OverlapStats>>, is_complete: bool) -> Arc<Self> {
        let mut totals = stats.lock();
        totals.groups += 1;
        if !is_complete {
            totals.incomplete_groups += 1;
        }
        drop(totals);

        Arc::new(Self {
            stats,
            in_flight: Mutex::default(),
            earliest_headers_at: OnceLock::new(),
            earliest_last_byte_at: OnceLock::new(),
        })
    }

    /// Creates the tracker for one of the group's requests.
    pub(super) fn request(self: &Arc<Self>) -> Arc<RequestTracker> {
        Arc::new(RequestTracker { group: Arc::clone(self), stage: Mutex::new(Stage::Prepared) })
    }

    fn record_spread(&self, spread: Duration) {
        let mut stats = self.stats.lock();
        stats.spread = stats.spread.max(spread);
    }
}

impl RequestTracker {
    /// Records that the headers are being written. Only the first call counts.
    pub(super) fn record_headers(&self) {
        let mut stage = self.stage.lock();
        let group = &self.group;
        if matches!(*stage, Stage::Prepared) {
            *stage = Stage::HeadersSent(group.earliest_headers_at.get_or_init(Instant::now).elapsed());

            let mut in_flight = group.in_flight.lock();
            let mut stats = group.stats.lock();
            in_flight.current += 1;
            let is_first_overlap = in_flight.current == 2 && in_flight.peak < 2;
            if is_first_overlap {
                stats.overlapping_groups += 1;
            }
            in_flight.peak = in_flight.peak.max(in_flight.current);
            stats.sent += 1;
            stats.peak_in_flight = stats.peak_in_flight.max(in_flight.current);
        }
    }

    /// Records that the last byte is being written. Only the first call after the headers counts.
    pub(super) fn record_last_byte(&self) {
        let mut stage = self.stage.lock();
        if matches!(*stage, Stage::HeadersSent(_)) {
            *stage = Stage::LastByteSent(Instant::now());
            let delay = self.group.earliest_last_byte_at.get_or_init(Instant::now).elapsed();
            self.group.record_spread(delay);
        }
    }

    /// Records that the request is no longer in flight. Returns the time since its last byte, if that was
    /// written.
    pub(super) fn end(&self) -> Option<Duration> {
        let stage = std::mem::replace(&mut *self.stage.lock(), Stage::Ended);
        if matches!(stage, Stage::HeadersSent(_) | Stage::LastByteSent(_)) {
            self.group.in_flight.lock().current -= 1;
        }

        match stage {
            Stage::LastByteSent(time) => return Some(time.elapsed()),
            // The request ended before its last byte, as when a server ignores the body, so use the time of
            // its headers.
            Stage::HeadersSent(delay) => self.group.record_spread(delay),
            Stage::Prepared | Stage::Ended => {}
        }
        None
    }
}
