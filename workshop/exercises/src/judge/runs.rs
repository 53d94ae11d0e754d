//! Starts copies of the program, and replays interleavings to them.

use std::sync::atomic::Ordering;
use std::time::{Duration, UNIX_EPOCH};

use super::{Error, Judge};
use crate::model::CopyId;
use crate::model::call::Next;
use crate::model::interleaving::{CALLS_MAX, Interleaving, REPEATS_MAX};
use crate::program::{RunError, RunningCopy};

impl Judge<'_> {
    /// Finds out what a copy does after `order`. It then runs on alone, which reveals its later calls without
    /// another process start.
    pub(super) async fn observe(
        &self,
        mut order: Interleaving,
        who: CopyId,
    ) -> Result<(Interleaving, CopyId, Option<Next>), Error> {
        let mut copy = self.replay(&order, who, None).await?;
        let last = run_alone(&mut copy, &mut order).await;
        self.controls_clock.fetch_or(copy.uses_virtual_clock(), Ordering::Relaxed);
        match last {
            Ok(last) => Ok((order, who, last)),
            Err(problem) => Err(run_error(&mut copy, &order, order.steps.len(), problem)),
        }
    }

    /// Replays an interleaving with both copies at once.
    pub(super) async fn confirm(&self, order: &Interleaving) -> Result<Vec<RunningCopy>, Error> {
        let mut copies = self.start_both(order).await?;
        match self.play(order, &mut copies, None).await {
            // One copy's HTTP client timed out while the other ran. Replay them separately, so that neither
            // waits.
            Err(Error::Run { problem: RunError::Disconnected, .. }) => {
                drop(copies);
                Ok(vec![self.replay(order, 0, None).await?, self.replay(order, 1, None).await?])
            }
            played => played.map(|()| copies),
        }
    }

    /// Replays one copy's part of an interleaving, with `delay` before each reply.
    pub(super) async fn replay(
        &self,
        order: &Interleaving,
        who: CopyId,
        delay: Option<Duration>,
    ) -> Result<RunningCopy, Error> {
        let mut copy = self.start(order, who).await?;
        self.play(order, std::slice::from_mut(&mut copy), delay).await?;
        Ok(copy)
    }

    pub(super) async fn start_both(&self, order: &Interleaving) -> Result<Vec<RunningCopy>, Error> {
        let (first, second) = tokio::join!(self.start(order, 0), self.start(order, 1));
        Ok(vec![first?, second?])
    }

    pub(super) async fn start(&self, order: &Interleaving, who: CopyId) -> Result<RunningCopy, Error> {
        let _permit = self.starting.acquire().await;
        let moment = self.moments[who];
        let lengths = self.sleep_lengths.clone();
        let mut copy =
            RunningCopy::start(self.program, order.world(), who, moment, self.skipped_turns, lengths)
                .await
                .map_err(Error::Start)?;
        self.progress.inc(1);
        copy.next().await.map_err(|problem| run_error(&mut copy, order, 0, problem))?;
        Ok(copy)
    }

    /// Gives the copies their replies in this order, and checks that they act as before.
    async fn play(
        &self,
        order: &Interleaving,
        copies: &mut [RunningCopy],
        delay: Option<Duration>,
    ) -> Result<(), Error> {
        for (done, (who, step)) in order.steps.iter().enumerate() {
            let copy = copies.iter_mut().find(|copy| copy.who == *who);
            let Some((copy, (call, reply))) = copy.zip(step.exchange()) else { continue };
            let exchange = async {
                copy.expect(&Next::Call(call.clone()), &self.behaviour).await?;
                if let Some(delay) = delay {
                    copy.hold(delay).await?;
                }
                copy.answer(reply)
            };
            exchange.await.map_err(|problem| run_error(copy, order, done, problem))?;
        }
        for copy in copies {
            if let Some(next) = self.behaviour.next_in(order, copy.who) {
                let result = copy.expect(next, &self.behaviour).await;
                result.map_err(|problem| run_error(copy, order, order.steps.len(), problem))?;
            }
        }
        Ok(())
    }
}

/// Extends `order` with one copy's calls until it exits or blocks, and returns what it did last. Returns
/// `None` after a violation.
async fn run_alone(copy: &mut RunningCopy, order: &mut Interleaving) -> Result<Option<Next>, RunError> {
    let who = copy.who;
    while order.shop.violation_now().is_none() {
        let Next::Call(call) = copy.next().await? else {
            order.end(who);
            return Ok(Some(Next::End));
        };
        let waits = order.repeats(who) >= REPEATS_MAX;
        if order.seen_by(who).count() >= CALLS_MAX || (waits && order.is_alone(who)) {
            return Err(RunError::Endless);
        }
        if !waits && let Some(reply) = order.call(who, &call) {
            copy.answer(reply)?;
        } else {
            return Ok(Some(Next::Call(call)));
        }
    }
    Ok(None)
}

/// Builds the error for a copy that failed after the first `done` steps of `order`.
pub(super) fn run_error(
    copy: &mut RunningCopy,
    order: &Interleaving,
    done: usize,
    problem: RunError,
) -> Error {
    let steps = order.steps[..done].to_vec();
    Error::Run { world: order.world(), who: copy.who, problem, steps, output: copy.output() }
}

/// Waits for the next wall-clock second, with a margin for coarse clocks that lag by a few milliseconds.
pub(super) async fn next_second() {
    let passed_ms = UNIX_EPOCH.elapsed().unwrap_or_default().subsec_millis();
    tokio::time::sleep(Duration::from_millis((1_020 - passed_ms).into())).await;
}
