//! [`Evidence`]: whether the requests of a meeting point were sent at the same moment, and overlapped.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// What the groups of one meeting point have done.
#[derive(Default)]
pub(crate) struct Evidence {
    /// The requests that have reached the meeting point.
    pub(crate) requests: u64,
    pub(crate) groups: u64,
    /// The groups that left without a VU, because their wait had reached its limit.
    pub(crate) incomplete_groups: u64,
    /// The groups that had two requests open at once.
    pub(crate) overlapping_groups: u64,
    /// The requests that were written to a connection.
    pub(crate) sent: u64,
    /// The longest time between the first and the last request of a group.
    pub(crate) spread: Duration,
    /// The most requests of one group that were sent and had no response yet.
    pub(crate) most_open: u64,
}

/// Adds what one group does to the evidence, at once: the test may end before the group does.
pub(super) struct GroupRecord {
    evidence: Arc<Mutex<Evidence>>,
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

/// The same for one request.
pub(super) struct RequestRecord {
    group: Arc<GroupRecord>,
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

impl GroupRecord {
    pub(super) fn new(evidence: Arc<Mutex<Evidence>>, is_complete: bool) -> Arc<Self> {
        let mut totals = evidence.lock();
        totals.groups += 1;
        if !is_complete {
            totals.incomplete_groups += 1;
        }
        drop(totals);
        Arc::new(Self {
            evidence,
            open: Mutex::default(),
            first_begun: OnceLock::new(),
            first_completed: OnceLock::new(),
        })
    }

    pub(super) fn request(self: &Arc<Self>) -> Arc<RequestRecord> {
        Arc::new(RequestRecord { group: Arc::clone(self), stage: Mutex::new(Stage::Prepared) })
    }

    fn widen(&self, spread: Duration) {
        let mut evidence = self.evidence.lock();
        evidence.spread = evidence.spread.max(spread);
    }
}

impl RequestRecord {
    pub(super) fn begin(&self) {
        let mut stage = self.stage.lock();
        let group = &self.group;
        if matches!(*stage, Stage::Prepared) {
            *stage = Stage::Begun(group.first_begun.get_or_init(Instant::now).elapsed());
            let mut open = group.open.lock();
            let mut evidence = group.evidence.lock();
            open.now += 1;
            let is_first_overlap = open.now == 2 && open.most < 2;
            if is_first_overlap {
                evidence.overlapping_groups += 1;
            }
            open.most = open.most.max(open.now);
            evidence.sent += 1;
            evidence.most_open = evidence.most_open.max(open.now);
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
            // The server has not waited for the body, so the time of the headers counts.
            Stage::Begun(late) => self.group.widen(late),
            Stage::Prepared | Stage::Ended => {}
        }
        None
    }
}
