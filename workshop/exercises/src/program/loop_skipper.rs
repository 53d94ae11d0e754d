//! Records one run's calls, and fast-forwards through the iterations (*turns*) of a long loop.
//!
//! The search follows a loop for [`REPEATS_MAX`] turns. If a loop gives up after 100, this module answers 80
//! of its middle turns by repeating the previous replies. The search then sees a loop of 20 turns, and
//! explores what follows it.

use std::time::Duration;

use super::RunError;
use super::clock::{DOUBLINGS_MAX, elapsed_ms};
use crate::model::call::{Call, Next, Reply};
use crate::model::interleaving::REPEATS_MAX;
use crate::model::search::INTERRUPTED_TURNS_MAX;

/// The turn after which turns are skipped. The search does not interrupt a loop in its middle.
const SKIP_AFTER: usize = INTERRUPTED_TURNS_MAX + 2;
const _: () = assert!(SKIP_AFTER < REPEATS_MAX && SKIP_AFTER < DOUBLINGS_MAX);

#[derive(Default)]
pub(super) struct Turns {
    history: Vec<(Call, Reply)>,
    /// The real time that the copy took before each call of `history`.
    pauses: Vec<Duration>,
    /// How many turns of each long loop are skipped.
    per_loop: usize,
    /// The turn that is being repeated.
    turn: Vec<(Call, Reply)>,
    calls_done: usize,
    calls_max: usize,
}

impl Turns {
    pub(super) fn skipping(per_loop: usize) -> Self {
        Self { per_loop, ..Self::default() }
    }

    /// Adds a call with its reply, and returns the milliseconds that it takes on the judge's clock.
    pub(super) fn add(&mut self, call: Call, reply: Reply, pause: Duration) -> u64 {
        let earlier = self.history.iter().filter(|seen| is_like(seen, &call, reply));
        let earlier = earlier.take(DOUBLINGS_MAX).count();
        self.history.push((call, reply));
        self.pauses.push(pause);
        if earlier + 1 == SKIP_AFTER && self.calls_done == self.calls_max {
            self.skip(self.per_loop);
        }
        elapsed_ms(earlier)
    }

    /// Starts repeating the latest turn `turns` times. Returns `false` if there is no such turn, or if it has
    /// side effects on the shop.
    pub(super) fn skip(&mut self, turns: usize) -> bool {
        let Some(((call, reply), before)) = self.history.split_last() else { return false };
        let Some(start) = before.iter().rposition(|seen| is_like(seen, call, *reply)) else { return false };
        self.turn = self.history[start + 1..].to_vec();
        let has_effect =
            |step: &_| matches!(step, (Call::Write { .. } | Call::Charge { key: None }, Reply::Done));
        let is_idle = !self.turn.iter().any(has_effect);
        self.calls_done = 0;
        self.calls_max = if is_idle { turns * self.turn.len() } else { 0 };
        is_idle
    }

    /// Returns the reply to a call that is skipped, or `None` if the search must see what the copy does next.
    pub(super) fn reply_to(&mut self, next: &Next) -> Result<Option<Reply>, RunError> {
        if self.calls_done == self.calls_max {
            return Ok(None);
        }
        let place = self.calls_done % self.turn.len();
        let (expected, reply) = &self.turn[place];
        if matches!(next, Next::Call(call) if call.is_like(expected)) {
            self.calls_done += 1;
            return Ok(Some(*reply));
        }
        self.calls_max = self.calls_done;
        // If the copy diverges mid-turn, it may believe that it holds a lock that the shop never granted.
        if place == 0 { Ok(None) } else { Err(RunError::LongLoop) }
    }

    /// Returns the shortest pause of the latest loop. The pause of a turn is the longest time before one of
    /// its calls.
    pub(super) fn shortest_pause(&self) -> Duration {
        let Some((call, reply)) = self.history.last() else { return Duration::ZERO };
        // Ignore the first third, because many loops begin with immediate retries.
        let steps: Vec<_> = self.history.iter().zip(&self.pauses).skip(self.history.len() / 3).collect();
        let turns = steps.split_inclusive(|(seen, _)| is_like(seen, call, *reply)).skip(1);
        turns.filter_map(|turn| turn.iter().map(|&(_, &pause)| pause).max()).min().unwrap_or_default()
    }

    /// Returns the whole turns that were skipped since the latest [`Self::skip`].
    pub(super) fn skipped(&self) -> usize {
        self.calls_done / self.turn.len().max(1)
    }
}

fn is_like(seen: &(Call, Reply), call: &Call, reply: Reply) -> bool {
    seen.0.is_like(call) && seen.1.is_like(reply)
}
