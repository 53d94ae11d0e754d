//! Starts copies of the program, and gives them the replies of an order.

use std::sync::atomic::Ordering;
use std::time::{Duration, UNIX_EPOCH};

use super::{Error, Judge};
use crate::model::Who;
use crate::model::call::Next;
use crate::model::interleaving::{CALLS_MAX, Order, REPEATS_MAX};
use crate::program::{Problem, Running};

impl Judge<'_> {
    /// Answers a question of the search. The copy then continues, which answers later questions without a new
    /// start.
    pub(super) async fn observe(
        &self,
        mut order: Order,
        who: Who,
    ) -> Result<(Order, Who, Option<Next>), Error> {
        let mut copy = self.replay(&order, who, None).await?;
        let last = run_alone(&mut copy, &mut order).await;
        self.controls_clock.fetch_or(copy.uses_our_clock(), Ordering::Relaxed);
        match last {
            Ok(last) => Ok((order, who, last)),
            Err(problem) => Err(blame(&mut copy, &order, order.steps.len(), problem)),
        }
    }

    /// Plays an order with both copies at once.
    pub(super) async fn confirm(&self, order: &Order) -> Result<Vec<Running>, Error> {
        let mut copies = self.start_both(order).await?;
        match self.play(order, &mut copies, None).await {
            // The timeout of a client has passed while the other copy worked. A copy that runs alone never
            // waits.
            Err(Error::Run { problem: Problem::Disconnected, .. }) => {
                drop(copies);
                Ok(vec![self.replay(order, 0, None).await?, self.replay(order, 1, None).await?])
            }
            played => played.map(|()| copies),
        }
    }

    /// Plays the part of one copy in an order, with `delay` before each reply.
    pub(super) async fn replay(
        &self,
        order: &Order,
        who: Who,
        delay: Option<Duration>,
    ) -> Result<Running, Error> {
        let mut copy = self.start(order, who).await?;
        self.play(order, std::slice::from_mut(&mut copy), delay).await?;
        Ok(copy)
    }

    pub(super) async fn start_both(&self, order: &Order) -> Result<Vec<Running>, Error> {
        let (first, second) = tokio::join!(self.start(order, 0), self.start(order, 1));
        Ok(vec![first?, second?])
    }

    pub(super) async fn start(&self, order: &Order, who: Who) -> Result<Running, Error> {
        let _permit = self.starting.acquire().await;
        let moment = self.moments[who];
        let lengths = self.sleep_lengths.clone();
        let mut copy = Running::start(self.program, order.world(), who, moment, self.skipped_turns, lengths)
            .await
            .map_err(Error::Start)?;
        self.progress.inc(1);
        copy.next().await.map_err(|problem| blame(&mut copy, order, 0, problem))?;
        Ok(copy)
    }

    /// Gives the copies their replies in this order, and checks that they act as before.
    async fn play(
        &self,
        order: &Order,
        copies: &mut [Running],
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
            exchange.await.map_err(|problem| blame(copy, order, done, problem))?;
        }
        for copy in copies {
            if let Some(next) = self.behaviour.next_in(order, copy.who) {
                let result = copy.expect(next, &self.behaviour).await;
                result.map_err(|problem| blame(copy, order, order.steps.len(), problem))?;
            }
        }
        Ok(())
    }
}

/// Continues an order with the calls of one copy until it ends or waits, and returns what it did last.
/// Returns `None` at a wrong outcome.
async fn run_alone(copy: &mut Running, order: &mut Order) -> Result<Option<Next>, Problem> {
    let who = copy.who;
    while order.shop.wrong_now().is_none() {
        let Next::Call(call) = copy.next().await? else {
            order.end(who);
            return Ok(Some(Next::End));
        };
        let waits = order.repeats(who) >= REPEATS_MAX;
        if order.seen_by(who).count() >= CALLS_MAX || (waits && order.is_alone(who)) {
            return Err(Problem::Endless);
        }
        if !waits && let Some(reply) = order.call(who, &call) {
            copy.answer(reply)?;
        } else {
            return Ok(Some(Next::Call(call)));
        }
    }
    Ok(None)
}

/// Returns the error for a problem of a copy after the first `done` steps of an order.
pub(super) fn blame(copy: &mut Running, order: &Order, done: usize, problem: Problem) -> Error {
    let steps = order.steps[..done].to_vec();
    Error::Run { world: order.world(), who: copy.who, problem, steps, output: copy.output() }
}

/// Waits until the wall clock shows another second, also a coarse clock that is a few milliseconds behind.
pub(super) async fn next_second() {
    let passed_ms = UNIX_EPOCH.elapsed().unwrap_or_default().subsec_millis();
    tokio::time::sleep(Duration::from_millis((1_020 - passed_ms).into())).await;
}
