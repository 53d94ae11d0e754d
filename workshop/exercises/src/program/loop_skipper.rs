//! Records the calls of one *copy* (process) of the learner's program, and fast-forwards through its long
//! loops.
//!
//! The search follows a loop for [`REPEATS_MAX`] iterations. If a loop gives up after 100, this module
//! repeats the previous replies for 80 of its middle iterations. The search then sees a loop of 20
//! iterations, and explores what follows it.

use std::time::Duration;

use super::RunError;
use super::clock::{DOUBLINGS_MAX, elapsed_ms};
use crate::model::call::{Call, Next, Reply};
use crate::model::interleaving::REPEATS_MAX;
use crate::model::search::INTERRUPTED_ITERATIONS_MAX;

/// The iteration after which skipping starts. The search does not interrupt a loop in its middle.
const SKIP_AFTER: usize = INTERRUPTED_ITERATIONS_MAX + 2;
const _: () = assert!(SKIP_AFTER < REPEATS_MAX && SKIP_AFTER < DOUBLINGS_MAX);

/// The call history of one run, and the progress of the latest skip.
#[derive(Default)]
pub(super) struct LoopSkipper {
    history: Vec<(Call, Reply)>,
    /// The real time that the copy took before each call of `history`.
    pauses: Vec<Duration>,
    /// How many iterations of each long loop are skipped.
    skips_per_loop: usize,
    /// The calls and replies of the iteration that is being repeated.
    iteration: Vec<(Call, Reply)>,
    /// How many calls the latest skip has covered so far.
    skipped_calls: usize,
    /// The number of calls at which that skip ends.
    skipped_calls_max: usize,
}

impl LoopSkipper {
    pub(super) fn new(skips_per_loop: usize) -> Self {
        Self { skips_per_loop, ..Self::default() }
    }

    /// Adds a call with its reply, and returns the milliseconds that it takes on the judge's clock.
    pub(super) fn add(&mut self, call: Call, reply: Reply, pause: Duration) -> u64 {
        let similar = self.history.iter().filter(|seen| is_like(seen, &call, reply));
        let earlier_count = similar.take(DOUBLINGS_MAX).count();
        self.history.push((call, reply));
        self.pauses.push(pause);

        if earlier_count + 1 == SKIP_AFTER && !self.is_skipping() {
            self.skip(self.skips_per_loop);
        }
        elapsed_ms(earlier_count)
    }

    /// Starts repeating the latest iteration `iterations` times. Returns `false` if there is no such
    /// iteration, or if it contains an accepted write or a charge without a key, which are not idempotent.
    pub(super) fn skip(&mut self, iterations: usize) -> bool {
        // The latest iteration is everything after the previous occurrence of the latest call and reply.
        let Some(((call, reply), before)) = self.history.split_last() else { return false };
        let Some(previous) = before.iter().rposition(|seen| is_like(seen, call, *reply)) else {
            return false;
        };
        self.iteration = self.history[previous + 1..].to_vec();

        let has_effect =
            |step: &_| matches!(step, (Call::Write { .. } | Call::Charge { key: None }, Reply::Done));
        let is_skippable = !self.iteration.iter().any(has_effect);
        self.skipped_calls = 0;
        self.skipped_calls_max = if is_skippable { iterations * self.iteration.len() } else { 0 };
        is_skippable
    }

    /// Returns the reply to a call that is skipped, or `None` if the search must see what the copy does next.
    pub(super) fn reply_to(&mut self, next: &Next) -> Result<Option<Reply>, RunError> {
        if !self.is_skipping() {
            return Ok(None);
        }

        let position = self.skipped_calls % self.iteration.len();
        let (expected, reply) = &self.iteration[position];
        if matches!(next, Next::Call(call) if call.is_like(expected)) {
            self.skipped_calls += 1;
            return Ok(Some(*reply));
        }

        // The copy has left the loop, so the skip ends early.
        self.skipped_calls_max = self.skipped_calls;
        // If the copy diverges mid-iteration, it may believe that it holds a lock that was never granted.
        if position == 0 { Ok(None) } else { Err(RunError::LongLoop) }
    }

    /// Returns the shortest pause of the latest loop. The pause of an iteration is the longest time before
    /// one of its calls.
    pub(super) fn shortest_pause(&self) -> Duration {
        let Some((call, reply)) = self.history.last() else { return Duration::ZERO };
        // Ignore the first third, because many loops begin with immediate retries.
        let steps: Vec<_> = self.history.iter().zip(&self.pauses).skip(self.history.len() / 3).collect();

        // The first chunk may be only part of an iteration.
        let iterations = steps.split_inclusive(|(seen, _)| is_like(seen, call, *reply)).skip(1);
        let pauses = iterations.filter_map(|iteration| iteration.iter().map(|&(_, &pause)| pause).max());
        pauses.min().unwrap_or_default()
    }

    /// Returns the number of whole iterations skipped since the latest [`Self::skip`].
    pub(super) fn skipped(&self) -> usize {
        self.skipped_calls / self.iteration.len().max(1)
    }

    fn is_skipping(&self) -> bool {
        self.skipped_calls != self.skipped_calls_max
    }
}

/// Returns whether a history entry has this call and reply, apart from tokens and versions.
fn is_like((seen_call, seen_reply): &(Call, Reply), call: &Call, reply: Reply) -> bool {
    seen_call.is_like(call) && seen_reply.is_like(reply)
}
