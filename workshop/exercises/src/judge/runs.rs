//! Starts *copies* (processes) of the learner's program, and replays interleavings to them.
//!
//! A replay gives a fresh process the recorded replies, and checks that it makes the recorded calls.

use std::sync::atomic::Ordering;
use std::time::{Duration, UNIX_EPOCH};

use super::{Error, Judge};
use crate::model::CopyId;
use crate::model::call::Next;
use crate::model::interleaving::{CALLS_MAX, Interleaving, REPEATS_MAX};
use crate::program::{RunError, RunningCopy};

/// The margin after a full second, for coarse clocks that lag by a few milliseconds.
const CLOCK_LAG_MS: u32 = 20;

/// What one run revealed about a copy.
pub(super) struct Observation {
    /// The replayed interleaving, extended with the copy's further calls.
    pub(super) interleaving: Interleaving,
    pub(super) who: CopyId,
    /// The copy's exit or the call at which it blocked. It is `None` after a violation.
    pub(super) last: Option<Next>,
}

impl Judge<'_> {
    /// Finds out what a copy does after `interleaving`. The copy then runs on alone, which reveals its later
    /// calls without another process start.
    pub(super) async fn observe(
        &self,
        mut interleaving: Interleaving,
        who: CopyId,
    ) -> Result<Observation, Error> {
        let mut copy = self.replay(&interleaving, who, None).await?;
        let last = run_alone(&mut copy, &mut interleaving).await;
        self.controls_clock.fetch_or(copy.uses_virtual_clock(), Ordering::Relaxed);
        match last {
            Ok(last) => Ok(Observation { interleaving, who, last }),
            Err(cause) => Err(run_error(&mut copy, &interleaving, cause)),
        }
    }

    /// Replays an interleaving with both copies at once.
    pub(super) async fn replay_both(&self, interleaving: &Interleaving) -> Result<Vec<RunningCopy>, Error> {
        let mut copies = self.start_both(interleaving).await?;
        match self.play(interleaving, &mut copies, None).await {
            // One copy's HTTP client timed out while the other ran. Replay them separately, so that neither
            // waits.
            Err(Error::Run { cause: RunError::Disconnected, .. }) => {
                drop(copies);
                Ok(vec![self.replay(interleaving, 0, None).await?, self.replay(interleaving, 1, None).await?])
            }
            result => result.map(|()| copies),
        }
    }

    /// Replays one copy's part of an interleaving, with `delay` before each reply.
    pub(super) async fn replay(
        &self,
        interleaving: &Interleaving,
        who: CopyId,
        delay: Option<Duration>,
    ) -> Result<RunningCopy, Error> {
        let mut copy = self.start(interleaving, who).await?;
        self.play(interleaving, std::slice::from_mut(&mut copy), delay).await?;
        Ok(copy)
    }

    pub(super) async fn start_both(&self, interleaving: &Interleaving) -> Result<Vec<RunningCopy>, Error> {
        let (first, second) = tokio::join!(self.start(interleaving, 0), self.start(interleaving, 1));
        Ok(vec![first?, second?])
    }

    /// Starts a copy in the world of `interleaving`, and waits for its first call or its exit.
    pub(super) async fn start(&self, interleaving: &Interleaving, who: CopyId) -> Result<RunningCopy, Error> {
        let _permit = self.start_permits.acquire().await;
        let start_time = self.start_times[who];
        let sleep_lengths = self.sleep_lengths.clone();
        let mut copy = RunningCopy::start(
            self.program,
            interleaving.world(),
            who,
            start_time,
            self.skipped_iterations,
            sleep_lengths,
        )
        .await
        .map_err(Error::Start)?;
        self.progress.inc(1);
        copy.next().await.map_err(|cause| run_error_after(&mut copy, interleaving, 0, cause))?;
        Ok(copy)
    }

    /// Gives the copies their replies from `interleaving`, and checks that they act as before.
    async fn play(
        &self,
        interleaving: &Interleaving,
        copies: &mut [RunningCopy],
        delay: Option<Duration>,
    ) -> Result<(), Error> {
        for (steps_done, (who, step)) in interleaving.steps.iter().enumerate() {
            let Some(copy) = copies.iter_mut().find(|copy| copy.who == *who) else { continue };
            let Some((call, reply)) = step.exchange() else { continue };
            let exchange = async {
                copy.expect(&Next::Call(call.clone()), &self.behaviour).await?;
                if let Some(delay) = delay {
                    copy.delay_reply(delay).await?;
                }
                copy.send_reply(reply)
            };
            exchange.await.map_err(|cause| run_error_after(copy, interleaving, steps_done, cause))?;
        }

        // What each copy does after the last step must match too, if it is known.
        for copy in copies {
            if let Some(next) = self.behaviour.next_in(interleaving, copy.who) {
                let result = copy.expect(next, &self.behaviour).await;
                result.map_err(|cause| run_error(copy, interleaving, cause))?;
            }
        }
        Ok(())
    }
}

/// Extends `interleaving` with one copy's calls until it exits or blocks, and returns what it did last.
/// Returns `None` after a violation.
async fn run_alone(
    copy: &mut RunningCopy,
    interleaving: &mut Interleaving,
) -> Result<Option<Next>, RunError> {
    let who = copy.who;
    while interleaving.shop.violation_now().is_none() {
        let Next::Call(call) = copy.next().await? else {
            interleaving.end(who);
            return Ok(Some(Next::End));
        };

        let is_polling = interleaving.repeats(who) >= REPEATS_MAX;
        // Only the other copy could change the reply.
        let polls_for_ever = is_polling && interleaving.is_alone(who);
        if interleaving.seen_by(who).count() >= CALLS_MAX || polls_for_ever {
            return Err(RunError::Endless);
        }

        if !is_polling && let Some(reply) = interleaving.call(who, &call) {
            copy.send_reply(reply)?;
        } else {
            return Ok(Some(Next::Call(call)));
        }
    }
    Ok(None)
}

/// Builds the error for a copy that failed at the end of `interleaving`.
pub(super) fn run_error(copy: &mut RunningCopy, interleaving: &Interleaving, cause: RunError) -> Error {
    run_error_after(copy, interleaving, interleaving.steps.len(), cause)
}

/// Builds the error for a copy that failed after the first `steps_done` steps of `interleaving`.
fn run_error_after(
    copy: &mut RunningCopy,
    interleaving: &Interleaving,
    steps_done: usize,
    cause: RunError,
) -> Error {
    let steps = interleaving.steps[..steps_done].into();
    let world = Box::new(interleaving.world());
    Error::Run { world, who: copy.who, cause, steps, output: copy.output().into() }
}

/// Waits for the next wall-clock second.
pub(super) async fn wait_for_next_second() {
    let passed_ms = UNIX_EPOCH.elapsed().unwrap_or_default().subsec_millis();
    let wait_ms = 1_000 - passed_ms + CLOCK_LAG_MS;
    tokio::time::sleep(Duration::from_millis(wait_ms.into())).await;
}
