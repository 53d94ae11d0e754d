//! Simulates a payment gateway outage that outlasts a typical retry loop.
//!
//! The search cannot try that many losses, but one run is enough. The program sees the same timeouts whether
//! its requests or their replies are lost. So its calls go to two model shops: the first receives every
//! charge, and the second none during the outage. For any mix of losses, the number of charges lies between
//! these two.
//!
//! A program may give up and leave the payment open. Then the buyer clicks again, and that copy must complete
//! it.

use std::time::{Duration, Instant};

use super::runs::{next_second, run_error};
use super::{Coverage, Error, Failure, FoundBy, Judge, Tried, failure};
use crate::model::call::{Call, Next, Reply};
use crate::model::interleaving::{CALLS_MAX, Interleaving, LOSSES_MAX, Loss, REPEATS_MAX};
use crate::model::shop::Violation;
use crate::model::world::World;
use crate::model::{BOTH, Faults};
use crate::program::{RunError, RunningCopy};

const LOSSES: [Loss; 2] = [Loss::Reply, Loss::Request];

struct Outage {
    /// One for each of [`LOSSES`].
    orders: [Interleaving; 2],
    tries_max: usize,
    lost: usize,
    /// The real-time limit for a copy to get through the outage.
    loop_timeout: Duration,
    is_over: bool,
    gave_up: bool,
    /// Whether the copy was still sleeping in real time at the outage's last attempt.
    pauses: bool,
}

impl Judge<'_> {
    /// Returns what was tried, and the failure that an outage shows, if any.
    pub(super) async fn try_outages(&self) -> Result<(Tried, Option<Failure>), Error> {
        let mut longest = Outage::new(self.tries_max(), self.program.loop_timeout());
        let mut failure = self.play_outage(&mut longest).await?;
        let mut orders = LOSSES.len() as u64;
        // Also test success on the very last attempt, which takes a different code path. The search covered
        // the first attempts.
        if failure.is_none() && longest.gave_up && longest.lost > usize::from(LOSSES_MAX + 1) {
            failure =
                self.play_outage(&mut Outage::new(longest.lost - 1, self.program.loop_timeout())).await?;
            orders *= 2;
        }
        let world = World::OUTAGE;
        let coverage = Coverage::AllOrders;
        Ok((
            Tried { world, orders, coverage, gives_up: false, samples: Vec::new(), kept_lock: None },
            failure,
        ))
    }

    async fn play_outage(&self, outage: &mut Outage) -> Result<Option<Failure>, Error> {
        let mut copies = Vec::new();
        for who in BOTH {
            copies.push(self.start(&outage.orders[0], who).await?);
            match outage.serve(&mut copies[who]).await {
                Ok(Some((order, wrong))) => {
                    return Ok(Some(failure(order, wrong, copies, FoundBy::Outage).await));
                }
                Ok(None) if outage.is_over && outage.pauses && outage.tries_max == self.tries_max() => {
                    let order = &outage.orders[0];
                    return Err(run_error(&mut copies[who], order, order.steps.len(), RunError::Pauses));
                }
                Ok(None) if outage.is_over => break,
                Ok(None) => {
                    outage.gave_up = true;
                    outage.is_over = true;
                    outage.pauses = false;
                }
                Err(problem) => {
                    let order = &outage.orders[0];
                    return Err(run_error(&mut copies[who], order, order.steps.len(), problem));
                }
            }
            // The second click comes later, also on the real clock.
            if !self.controls_clock() {
                next_second().await;
            }
        }
        Ok(None)
    }
}

impl Outage {
    fn new(tries_max: usize, loop_timeout: Duration) -> Self {
        let orders = LOSSES.map(|_| Interleaving::new(World::OUTAGE, Faults::Losses));
        Self { orders, tries_max, lost: 0, loop_timeout, is_over: false, gave_up: false, pauses: false }
    }

    /// Answers the calls of a copy until it ends. Returns the first wrong outcome.
    async fn serve(&mut self, copy: &mut RunningCopy) -> Result<Option<(Interleaving, Violation)>, RunError> {
        let who = copy.who;
        let started = Instant::now();
        let mut since_loss: Vec<Call> = Vec::new();
        loop {
            if !self.is_over && started.elapsed() > self.loop_timeout {
                return Err(RunError::Slow);
            }
            let call = match copy.next().await {
                Ok(Next::Call(call)) => call,
                Ok(_) => break,
                // Exponential backoff soon exceeds the timeout.
                Err(RunError::Silent) if !self.is_over => continue,
                // An exception is a usual way to give up.
                Err(RunError::Crashed(_)) if !self.is_over && self.lost > LOSSES_MAX.into() => {
                    // If its backoff overflowed, the program did not choose to exit, so its locks are not
                    // held against it.
                    if copy.may_overflow() {
                        for order in &mut self.orders {
                            order.end(who);
                        }
                    }
                    break;
                }
                Err(problem) => return Err(problem),
            };
            let reply = if matches!(call, Call::Charge { .. }) && self.loses_charge() {
                since_loss.clear();
                self.pauses = self.lost == self.tries_max && copy.pauses_in_real_time();
                for (order, loss) in self.orders.iter_mut().zip(LOSSES) {
                    order.lose(who, &call, loss);
                }
                Some(Reply::Timeout)
            } else {
                self.orders.each_mut().map(|order| order.call(who, &call))[0]
            };
            let Some(reply) = reply else { return Ok(self.find(|_| Some(Violation::Deadlock))) };
            if let Some(found) = self.find(|order| order.shop.violation_now()) {
                return Ok(Some(found));
            }
            let repeats = since_loss.iter().filter(|earlier| earlier.is_like(&call)).count();
            if repeats >= REPEATS_MAX || since_loss.len() >= CALLS_MAX {
                return Err(RunError::Endless);
            }
            since_loss.push(call);
            copy.answer(reply)?;
        }
        let is_open = !self.is_over && !self.orders[0].seen_by(who).any(|(call, _)| *call == Call::Record);
        let found = if is_open { None } else { self.find(Interleaving::violation_at_end) };
        Ok(found.or_else(|| self.orders[0].end_with_lock(who)))
    }

    /// Returns whether the outage drops this charge, and counts it if so.
    fn loses_charge(&mut self) -> bool {
        if self.lost == self.tries_max {
            self.is_over = true;
        }
        if self.is_over {
            return false;
        }
        self.lost += 1;
        true
    }

    fn find(&self, check: impl Fn(&Interleaving) -> Option<Violation>) -> Option<(Interleaving, Violation)> {
        self.orders.iter().find_map(|order| check(order).map(|wrong| (order.clone(), wrong)))
    }
}
