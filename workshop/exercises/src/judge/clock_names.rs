//! Detects keys and lock names derived from the clock, by rerunning the copies at a later time.

use std::time::{Duration, UNIX_EPOCH};

use futures::future;

use super::concurrent::Pace;
use super::runs::next_second;
use super::timestamps::contains_timestamp;
use super::{Error, Failure, Judge, REPEATED_ORDERS, Tried, Verdict};
use crate::model::call::{Call, Name};
use crate::model::world::World;
use crate::model::{BOTH, Faults};
use crate::program::clock;

/// The delay before each reply in a replay. It exposes a program that sends its next call without waiting.
const REPLY_DELAY: Duration = Duration::from_millis(40);

/// How the keys and lock names changed in the later runs.
#[derive(Default)]
pub(super) struct Names {
    /// Names from earlier runs that differ in the later ones.
    pub(super) changed: Vec<Name>,
    /// Names that contain a current wall-clock timestamp.
    with_time: Vec<Name>,
    /// Names that differ only because the judge rewrote them. Their digits may be a constant or a date.
    unclear: Vec<Name>,
}

impl Judge<'_> {
    /// Replays sample interleavings of each world, with delayed replies.
    pub(super) async fn repeat(&self, tried: &[Tried]) -> Result<Names, Error> {
        let per_world = REPEATED_ORDERS.div_ceil(tried.len());
        let orders = tried.iter().flat_map(|tried| tried.samples.iter().cycle().take(per_world));
        let runs = orders.flat_map(|order| BOTH.map(|who| self.replay(order, who, Some(REPLY_DELAY))));
        let mut names = Names::default();
        for copy in future::join_all(runs).await {
            let copy = copy?;
            names.changed.extend(copy.random_names());
            for name in copy.timed_names {
                if contains_timestamp(name.as_str(), UNIX_EPOCH.elapsed().unwrap_or_default()) {
                    names.with_time.push(name);
                } else if self.behaviour.has_call(|call| call.names().contains(&name)) {
                    names.unclear.push(name);
                }
            }
        }
        Ok(names)
    }

    /// Runs two purchases within one wall-clock second. If replies can be lost, the second purchase then
    /// retries in the next second. A clock-derived key is thus equal where it must differ, or differs where
    /// it must be equal.
    ///
    /// This is skipped on the virtual clock, where the search and the outage already expose such keys.
    pub(super) async fn pay_twice_in_one_second(&self) -> Result<Option<Failure>, Error> {
        if self.controls_clock() {
            return Ok(None);
        }
        // A clock-derived name looks stable across quick runs. After this wait, it has changed.
        next_second().await;
        let goal = self.exercise.goal;
        if !goal.is_payment()
            || !self.behaviour.has_call(|call| matches!(call, Call::Charge { key: Some(_) }))
        {
            return Ok(None);
        }
        self.run_together(World::two_purchases(goal), Pace::RealTime).await
    }

    /// Returns a name that makes the verdict unreliable, because it may depend on the wall clock.
    pub(super) fn doubtful<'a>(&self, verdict: &Verdict, names: &'a Names) -> Option<&'a Name> {
        match &verdict.failure {
            Some(failure) => {
                let calls = failure.steps.iter().filter_map(|(_, step)| Some(step.exchange()?.0));
                let used: Vec<_> = calls.flat_map(Call::names).collect();
                names.unclear.iter().find(|name| used.contains(&&clock::later(name)))
            }
            // The key could change between two tries, in an outage that is longer than the judge can wait.
            None if self.exercise.faults == Faults::Losses => {
                let is_key = |name: &&Name| {
                    let charge = Call::Charge { key: Some(Name::clone(name)) };
                    self.behaviour.has_call(|call| *call == charge)
                };
                names.with_time.first().or_else(|| names.unclear.iter().find(is_key))
            }
            None => None,
        }
    }
}
