//! [`Meetings`]: holds the requests with the tag `together` until the other VUs of their scenario have one,
//! too.
//!
//! `gathering` decides when a group is complete. [`Departure`] then opens its connections and sends it.
//! Connections open only then, because a server with few threads cannot answer the logins of the last VUs
//! while the first ones occupy it.
//!
//! `batch` and `batchPerHost` do not limit a group, but `rps` delays it as a whole. A redirect does not wait
//! again. With `noConnectionReuse`, the connections open up to 5 ms apart, so that a small server resets
//! none.

mod barrier;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use parking_lot::Mutex;

use self::barrier::{Gathering, Group};
use crate::http::{Departure, Evidence, Job, Users};
use crate::limits;

/// The index of a scenario, or `None` for `setup`, `teardown` and `handleSummary`, whose one VU waits for no
/// other.
pub(crate) type Scenario = Option<usize>;

#[derive(Default)]
pub(crate) struct Meetings {
    gatherings: Mutex<HashMap<Scenario, Gathering<Job>>>,
    /// By scenario and value of the tag.
    evidence: Mutex<IndexMap<(Scenario, String), SharedEvidence>>,
}

type SharedEvidence = Arc<Mutex<Evidence>>;

/// What a VU reports. Times count from the start of the scenarios.
pub(crate) enum Event {
    /// The VU begins an iteration of an arrival rate.
    Arrival,
    /// The VU waits with these requests, each with the value of its tag.
    Waits(Vec<(String, Job)>),
    IterationEnded {
        began: Duration,
    },
    /// The VU has run all iterations that it was expected for.
    Left,
}

impl Meetings {
    /// Notes that a VU runs iterations from `start` on, until it reports [`Event::Left`].
    pub(crate) fn expect(&self, scenario: usize, vu: usize, start: Duration) {
        self.gatherings.lock().entry(Some(scenario)).or_default().expect(vu, start);
    }

    /// Handles an event, and sends the groups that it completes.
    pub(crate) fn report(&self, users: &Users, scenario: Scenario, vu: usize, event: Event, now: Duration) {
        let mut gatherings = self.gatherings.lock();
        let gathering = gatherings.entry(scenario).or_default();
        match event {
            Event::Arrival => gathering.expect_in_new_groups(vu),
            Event::Waits(jobs) => {
                for (name, job) in jobs {
                    self.evidence_of(scenario, &name).lock().requests += 1;
                    gathering.arrive(vu, name, job, now);
                }
            }
            Event::IterationEnded { began } => gathering.end_iteration(vu, began),
            Event::Left => gathering.dismiss(vu),
        }
        while let Some(group) = gathering.take_complete(now) {
            self.send(users, scenario, group, true);
        }
    }

    /// Sends the groups that have waited for `limit`.
    pub(crate) fn send_late(&self, users: &Users, now: Duration, limit: Duration) {
        for (&scenario, gathering) in self.gatherings.lock().iter_mut() {
            while let Some(group) = gathering.take_late(now, limit) {
                self.send(users, scenario, group, false);
            }
        }
    }

    /// Describes each meeting point, in the order of their first requests.
    pub(crate) fn describe<T>(&self, describe: impl Fn(Scenario, &str, &Evidence) -> T) -> Vec<T> {
        let all = self.evidence.lock();
        all.iter().map(|((scenario, name), evidence)| describe(*scenario, name, &evidence.lock())).collect()
    }

    fn send(&self, users: &Users, scenario: Scenario, group: Group<Job>, is_complete: bool) {
        let evidence = self.evidence_of(scenario, &group.name);
        let departures = Departure::group(group.requests.len(), is_complete, evidence);
        for ((vu, job), departure) in servers_in_turn(group.requests).zip(departures) {
            users.send(vu, Job { departure: Some(departure), ..job });
        }
    }

    fn evidence_of(&self, scenario: Scenario, name: &str) -> SharedEvidence {
        let mut all = self.evidence.lock();
        let mut point = (scenario, name.to_owned());
        if all.len() >= limits::REPORT_NAMES && !all.contains_key(&point) {
            point.1 = "(other)".to_owned();
        }
        Arc::clone(all.entry(point).or_default())
    }
}

/// Orders a group so that its servers take turns. If each instance of a shop has its own mutex, only their
/// first requests race.
fn servers_in_turn(requests: Vec<(usize, Job)>) -> impl Iterator<Item = (usize, Job)> {
    let mut counts = HashMap::<String, usize>::new();
    let mut all = Vec::new();
    for (vu, job) in requests {
        let turn = counts.entry(job.request.url().authority().to_owned()).or_default();
        *turn += 1;
        all.push((*turn, (vu, job)));
    }
    all.sort_by_key(|(turn, _)| *turn);
    all.into_iter().map(|(_, request)| request)
}
