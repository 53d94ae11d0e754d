//! Measures how close together a meeting point's requests were sent, and whether they overlapped.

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
    pub(crate) most_open: u64,
}

/// Tracks one group. It updates the statistics immediately, because the test may end before the group does.
pub(super) struct GroupTracker {
    stats: Arc<Mutex<OverlapStats>>,
    open: Mutex<OpenRequests>,
    first_begun: OnceLock<Instant>,
    first_completed: OnceLock<Instant>,
}

#[derive(Default)]
struct OpenRequests {
    now: u64,
    /// The highest number so far.
    most: u64,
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
    Begun(Duration),
    /// Its last byte was written.
    Completed(Instant),
    Ended,
}

impl GroupTracker {
    pub(super) fn new(stats: Arc<Mutex<OverlapStats>>, is_complete: bool) -> Arc<Self> {
        let mut totals = stats.lock();
        totals.groups += 1;
        if !is_complete {
            totals.incomplete_groups += 1;
        }
        drop(totals);
        Arc::new(Self {
            stats,
            open: Mutex::default(),
            first_begun: OnceLock::new(),
            first_completed: OnceLock::new(),
        })
    }

    pub(super) fn request(self: &Arc<Self>) -> Arc<RequestTracker> {
        Arc::new(RequestTracker { group: Arc::clone(self), stage: Mutex::new(Stage::Prepared) })
    }

    fn widen(&self, spread: Duration) {
        let mut stats = self.stats.lock();
        stats.spread = stats.spread.max(spread);
    }
}

impl RequestTracker {
    pub(super) fn begin(&self) {
        let mut stage = self.stage.lock();
        let group = &self.group;
        if matches!(*stage, Stage::Prepared) {
            *stage = Stage::Begun(group.first_begun.get_or_init(Instant::now).elapsed());
            let mut open = group.open.lock();
            let mut stats = group.stats.lock();
            open.now += 1;
            let is_first_overlap = open.now == 2 && open.most < 2;
            if is_first_overlap {
                stats.overlapping_groups += 1;
            }
            open.most = open.most.max(open.now);
            stats.sent += 1;
            stats.most_open = stats.most_open.max(open.now);
        }
    }

    pub(super) fn complete(&self) {
        let mut stage = self.stage.lock();
        if matches!(*stage, Stage::Begun(_)) {
            *stage = Stage::Completed(Instant::now());
            self.group.widen(self.group.first_completed.get_or_init(Instant::now).elapsed());
        }
    }

    /// Returns the time since the last byte, if that was written.
    pub(super) fn end(&self) -> Option<Duration> {
        let stage = std::mem::replace(&mut *self.stage.lock(), Stage::Ended);
        if matches!(stage, Stage::Begun(_) | Stage::Completed(_)) {
            self.group.open.lock().now -= 1;
        }
        match stage {
            Stage::Completed(time) => return Some(time.elapsed()),
            // The request ended before its last byte, as when a server ignores the body, so use the time of
            // its headers.
            Stage::Begun(late) => self.group.widen(late),
            Stage::Prepared | Stage::Ended => {}
        }
        None
    }
}
