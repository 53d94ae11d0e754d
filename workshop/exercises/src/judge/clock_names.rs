//! Detects idempotency keys and lock names derived from the clock, by rerunning the *copies* (the two
//! processes of the learner's program) at a later time.
//!
//! Such a name can change between two requests that must share it, and then protects nothing.

use std::time::{Duration, UNIX_EPOCH};

use futures::future;

use super::concurrent::Pace;
use super::runs::wait_for_next_second;
use super::timestamps::contains_timestamp;
use super::{Error, Failure, Judge, REPLAY_SAMPLES, Verdict, WorldSummary};
use crate::model::call::{Call, Name};
use crate::model::world::World;
use crate::model::{BOTH, Faults};
use crate::program::clock;

/// The delay before each reply in a replay. It exposes a program that sends its next call without waiting.
const REPLY_DELAY: Duration = Duration::from_millis(40);

/// How the keys and lock names changed in the later runs.
#[derive(Default)]
pub(super) struct NameChanges {
    /// Names from earlier runs that differ in the later ones.
    pub(super) changed: Vec<Name>,
    /// Names that contain a current wall-clock timestamp.
    with_timestamp: Vec<Name>,
    /// Names that the program repeated, but whose digits could be either a constant or a date. The judge
    /// rewrites these to simulate a later start.
    unclear: Vec<Name>,
}

impl Judge<'_> {
    /// Replays sample interleavings of each world with delayed replies, and reports how the names changed.
    pub(super) async fn replay_samples(&self, summaries: &[WorldSummary]) -> Result<NameChanges, Error> {
        let per_world = REPLAY_SAMPLES.div_ceil(summaries.len());
        let samples = summaries.iter().flat_map(|summary| summary.samples.iter().cycle().take(per_world));
        let runs = samples
            .flat_map(|interleaving| BOTH.map(|who| self.replay(interleaving, who, Some(REPLY_DELAY))));

        let mut names = NameChanges::default();
        for copy in future::join_all(runs).await {
            let copy = copy?;
            names.changed.extend(copy.random_names());
            for name in copy.timed_names {
                let now = UNIX_EPOCH.elapsed().unwrap_or_default();
                if contains_timestamp(name.as_str(), now) {
                    names.with_timestamp.push(name);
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
        wait_for_next_second().await;

        let goal = self.exercise.goal;
        let is_keyed_charge = |call: &Call| matches!(call, Call::Charge { key: Some(_) });
        if !goal.is_payment() || !self.behaviour.has_call(is_keyed_charge) {
            return Ok(None);
        }
        self.run_together(World::two_purchases(goal), Pace::RealTime).await
    }

    /// Returns a name that makes the verdict unreliable, because it may depend on the wall clock.
    pub(super) fn find_unclear_name<'a>(
        &self,
        verdict: &Verdict,
        names: &'a NameChanges,
    ) -> Option<&'a Name> {
        match &verdict.failure {
            // The judge may have caused the failure itself, by rewriting a name that is really constant.
            Some(failure) => {
                let calls = failure.steps.iter().filter_map(|(_, step)| step.call());
                let used_names: Vec<_> = calls.flat_map(Call::names).collect();
                names.unclear.iter().find(|name| used_names.contains(&&clock::later_name(name)))
            }
            // The key could change between two tries, in an outage that is longer than the judge can wait.
            None if self.exercise.faults == Faults::Losses => {
                let is_key = |name: &&Name| {
                    let charge = Call::Charge { key: Some(Name::clone(name)) };
                    self.behaviour.has_call(|call| *call == charge)
                };
                names.with_timestamp.first().or_else(|| names.unclear.iter().find(is_key))
            }
            None => None,
        }
    }
}
