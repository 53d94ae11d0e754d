//! [`Meetings`]: holds the requests with the tag `together` until the other virtual users (VUs) of their
//! scenario have one, too. Each value of the tag names a *meeting point*.
//!
//! `barrier` decides when a group is complete. [`SyncHandle`] then opens its connections and sends it.
//! Connecting earlier could tie up all threads of a small server with idle connections, while the remaining
//! VUs still need it, for example to log in.
//!
//! `batch` and `batchPerHost` do not limit a group, but `rps` delays it as a whole. A redirect does not wait
//! again. With `noConnectionReuse`, the connections open up to 5 ms apart, so that they do not overflow
//! a small server's accept queue.

mod barrier;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use parking_lot::Mutex;

use self::barrier::{Barrier, Group};
use crate::http::{Job, OverlapStats, SyncHandle, Users};
use crate::limits;

/// The index of a scenario, or `None` for `setup`, `teardown` and `handleSummary`, whose one VU waits for no
/// other.
pub(crate) type Scenario = Option<usize>;

#[derive(Default)]
pub(crate) struct Meetings {
    barriers: Mutex<HashMap<Scenario, Barrier<Job>>>,
    /// Keyed by scenario and `together` tag.
    stats: Mutex<IndexMap<(Scenario, String), SharedStats>>,
}

type SharedStats = Arc<Mutex<OverlapStats>>;

/// What a VU reports. Times count from the start of the scenarios.
pub(crate) enum Event {
    /// The VU begins an iteration in an arrival-rate scenario.
    Arrival,
    /// The VU waits with these requests, each with the value of its tag.
    Waiting(Vec<(String, Job)>),
    IterationEnded {
        began: Duration,
    },
    /// The VU finished its active window, or its arrival-rate iteration.
    Left,
}

/// Why a group stopped waiting.
enum Release {
    Complete,
    TimedOut,
}

impl Meetings {
    /// Notes that a VU runs iterations from `start` on, until it reports [`Event::Left`].
    pub(crate) fn expect(&self, scenario: usize, vu: usize, start: Duration) {
        self.barriers.lock().entry(Some(scenario)).or_default().expect(vu, start);
    }

    /// Handles an event, and sends the groups that it completes.
    pub(crate) fn report(&self, users: &Users, scenario: Scenario, vu: usize, event: Event, now: Duration) {
        let mut barriers = self.barriers.lock();
        let barrier = barriers.entry(scenario).or_default();
        match event {
            Event::Arrival => barrier.expect_in_new_groups(vu),
            Event::Waiting(jobs) => {
                for (name, job) in jobs {
                    self.stats_of(scenario, &name).lock().requests += 1;
                    barrier.arrive(vu, name, job, now);
                }
            }
            Event::IterationEnded { began } => barrier.end_iteration(vu, began),
            Event::Left => barrier.dismiss(vu),
        }
        while let Some(group) = barrier.take_complete(now) {
            self.send(users, scenario, group, Release::Complete);
        }
    }

    /// Sends the groups that have waited for `limit`.
    pub(crate) fn send_timed_out(&self, users: &Users, now: Duration, limit: Duration) {
        for (&scenario, barrier) in self.barriers.lock().iter_mut() {
            while let Some(group) = barrier.take_timed_out(now, limit) {
                self.send(users, scenario, group, Release::TimedOut);
            }
        }
    }

    /// Describes each meeting point, in the order of their first requests.
    pub(crate) fn describe<T>(&self, describe: impl Fn(Scenario, &str, &OverlapStats) -> T) -> Vec<T> {
        let points = self.stats.lock();
        points.iter().map(|((scenario, name), stats)| describe(*scenario, name, &stats.lock())).collect()
    }

    /// Passes a group's requests to their goose users, which send them in sync.
    fn send(&self, users: &Users, scenario: Scenario, group: Group<Job>, release: Release) {
        let is_complete = matches!(release, Release::Complete);
        let stats = self.stats_of(scenario, &group.name);
        let sync_handles = SyncHandle::group(group.requests.len(), is_complete, stats);
        for ((vu, job), sync_handle) in round_robin_by_server(group.requests).zip(sync_handles) {
            users.send(vu, Job { sync_handle: Some(sync_handle), ..job });
        }
    }

    /// Returns a meeting point's statistics. Beyond [`limits::REPORT_NAMES`], a scenario's new points share
    /// one entry.
    fn stats_of(&self, scenario: Scenario, name: &str) -> SharedStats {
        let mut points = self.stats.lock();
        let mut point = (scenario, name.to_owned());
        if points.len() >= limits::REPORT_NAMES && !points.contains_key(&point) {
            point = (scenario, "(other)".to_owned());
        }
        Arc::clone(points.entry(point).or_default())
    }
}

/// Interleaves a group's requests round-robin by server. If each server has its own mutex, only the first
/// request to each one races, so those must be sent close together.
fn round_robin_by_server(requests: Vec<(usize, Job)>) -> impl Iterator<Item = (usize, Job)> {
    let mut requests_per_server = HashMap::<String, usize>::new();
    let mut by_round = Vec::new();
    for (vu, job) in requests {
        let round = requests_per_server.entry(job.request.url().authority().to_owned()).or_default();
        *round += 1;
        by_round.push((*round, (vu, job)));
    }
    by_round.sort_by_key(|(round, _)| *round);
    by_round.into_iter().map(|(_, request)| request)
}
