//! Simulates a payment gateway outage that outlasts a typical retry loop.
//!
//! The search cannot try that many losses, but one run is enough. The program sees the same timeouts whether
//! its requests or their replies are lost. So its calls go to two model shops: the first receives every
//! charge, and the second none during the outage. For any mix of losses, the number of charges lies between
//! these two.
//!
//! A program may give up and leave the payment open. Then the buyer clicks again, which starts a second
//! *copy* (process) of the program. That copy must complete the payment.

use std::time::{Duration, Instant};

use super::runs::{run_error, wait_for_next_second};
use super::{Coverage, Error, Failure, FoundBy, Judge, WorldSummary, build_failure};
use crate::model::call::{Call, Next, Reply};
use crate::model::interleaving::{CALLS_MAX, Interleaving, LOSSES_MAX, Loss, REPEATS_MAX};
use crate::model::shop::Violation;
use crate::model::world::World;
use crate::model::{BOTH, CopyId, Faults};
use crate::program::{RunError, RunningCopy};

/// What the outage drops in each of the two model shops.
const LOSSES: [Loss; 2] = [Loss::Reply, Loss::Request];

/// The state of one simulated outage.
struct Outage {
    /// One for each of [`LOSSES`]. They look the same to the program, so the first can stand for both.
    interleavings: [Interleaving; 2],
    /// The number of charges that the outage drops before it ends.
    tries_max: usize,
    lost_charges: usize,
    /// The real-time limit for a copy to get through the outage.
    loop_timeout: Duration,
    is_over: bool,
    /// Whether the first copy exited during the outage.
    gave_up: bool,
    /// Whether the copy was still sleeping in real time at the outage's last attempt.
    sleeps_in_real_time: bool,
}

impl Judge<'_> {
    /// Returns what was tried, and the failure that an outage shows, if any.
    pub(super) async fn try_outages(&self) -> Result<(WorldSummary, Option<Failure>), Error> {
        let mut longest = Outage::new(self.tries_max(), self.program.loop_timeout());
        let mut failure = self.play_outage(&mut longest).await?;
        let mut interleaving_count = LOSSES.len() as u64;

        // Also test success on the very last attempt, which takes a different code path. The search covered
        // the first attempts.
        if failure.is_none() && longest.gave_up && longest.lost_charges > usize::from(LOSSES_MAX + 1) {
            let mut shorter = Outage::new(longest.lost_charges - 1, self.program.loop_timeout());
            failure = self.play_outage(&mut shorter).await?;
            interleaving_count *= 2;
        }

        let summary = WorldSummary {
            world: World::OUTAGE,
            interleaving_count,
            coverage: Coverage::Exhaustive,
            gives_up: false,
            samples: Vec::new(),
            kept_lock: None,
        };
        Ok((summary, failure))
    }

    /// Runs the first copy through the outage, and then the second copy if the first gave up.
    async fn play_outage(&self, outage: &mut Outage) -> Result<Option<Failure>, Error> {
        let mut copies = Vec::new();
        for who in BOTH {
            copies.push(self.start(&outage.interleavings[0], who).await?);
            let copy = &mut copies[who];
            let served = outage.serve(copy).await;
            let violation = served.map_err(|cause| outage.error(copy, cause))?;
            if let Some((interleaving, violation)) = violation {
                return Ok(Some(build_failure(interleaving, violation, copies, FoundBy::Outage).await));
            }

            if outage.is_over {
                // The copy outlasted the outage, but it may have a deadline on the real clock.
                let is_longest_outage = outage.tries_max == self.tries_max();
                if outage.sleeps_in_real_time && is_longest_outage {
                    return Err(outage.error(copy, RunError::RealTimeSleeps));
                }
                break;
            }

            // The copy gave up. The gateway recovers before the second click.
            outage.gave_up = true;
            outage.is_over = true;
            outage.sleeps_in_real_time = false;
            // Let real time pass before the second click, so that a clock-derived key changes.
            if !self.controls_clock() {
                wait_for_next_second().await;
            }
        }
        Ok(None)
    }
}

impl Outage {
    fn new(tries_max: usize, loop_timeout: Duration) -> Self {
        let interleavings = LOSSES.map(|_| Interleaving::new(World::OUTAGE, Faults::Losses));
        Self {
            interleavings,
            tries_max,
            lost_charges: 0,
            loop_timeout,
            is_over: false,
            gave_up: false,
            sleeps_in_real_time: false,
        }
    }

    /// Responds to the calls of a copy until it ends. Returns the first wrong outcome.
    async fn serve(&mut self, copy: &mut RunningCopy) -> Result<Option<(Interleaving, Violation)>, RunError> {
        let who = copy.who;
        let started = Instant::now();
        let mut calls_since_loss: Vec<Call> = Vec::new();
        loop {
            if !self.is_over && started.elapsed() > self.loop_timeout {
                return Err(RunError::LoopTimeout);
            }
            let call = match copy.next().await {
                Ok(Next::Call(call)) => call,
                Ok(Next::End) => break,
                // A backoff can outlast the timeout for one call, so keep waiting until `loop_timeout`.
                Err(RunError::Hung) if !self.is_over => continue,
                // Raising an exception after enough retries counts as giving up.
                Err(RunError::Crashed(_)) if !self.is_over && self.lost_charges > LOSSES_MAX.into() => {
                    // If its backoff overflowed, the program did not choose to exit, so its locks are not
                    // held against it.
                    if copy.backoff_may_have_overflowed() {
                        for interleaving in &mut self.interleavings {
                            interleaving.end(who);
                        }
                    }
                    break;
                }
                Err(cause) => return Err(cause),
            };

            let reply = if matches!(call, Call::Charge { .. }) && self.loses_charge() {
                calls_since_loss.clear();
                self.time_out(copy, &call);
                Some(Reply::Timeout)
            } else {
                // Both shops execute the call, and give the same reply.
                let [reply, _] =
                    self.interleavings.each_mut().map(|interleaving| interleaving.call(who, &call));
                reply
            };
            // No other copy is running, so a call that blocks would block for ever.
            let Some(reply) = reply else { return Ok(self.find_violation(|_| Some(Violation::Deadlock))) };
            if let Some(found) = self.find_violation(|interleaving| interleaving.shop.violation_now()) {
                return Ok(Some(found));
            }

            let repeats = calls_since_loss.iter().filter(|earlier| earlier.is_like(&call)).count();
            if repeats >= REPEATS_MAX || calls_since_loss.len() >= CALLS_MAX {
                return Err(RunError::Endless);
            }
            calls_since_loss.push(call);
            copy.send_reply(reply)?;
        }
        Ok(self.violation_at_exit(who))
    }

    /// Loses a charge's reply in one shop, and its request in the other.
    fn time_out(&mut self, copy: &RunningCopy, charge: &Call) {
        self.sleeps_in_real_time = self.lost_charges == self.tries_max && copy.sleeps_in_real_time();
        for (interleaving, loss) in self.interleavings.iter_mut().zip(LOSSES) {
            interleaving.lose(copy.who, charge, loss);
        }
    }

    /// Checks the shops after a copy's exit. A copy may give up during the outage if it records nothing.
    fn violation_at_exit(&self, who: CopyId) -> Option<(Interleaving, Violation)> {
        let has_recorded = self.interleavings[0].seen_by(who).any(|(call, _)| *call == Call::Record);
        let must_be_complete = self.is_over || has_recorded;
        if must_be_complete && let Some(found) = self.find_violation(Interleaving::violation_at_end) {
            return Some(found);
        }
        self.interleavings[0].kept_lock_violation(who)
    }

    /// Builds the error for a copy that failed after the steps so far.
    fn error(&self, copy: &mut RunningCopy, cause: RunError) -> Error {
        run_error(copy, &self.interleavings[0], cause)
    }

    /// Returns whether the outage drops this charge, and counts it if so.
    fn loses_charge(&mut self) -> bool {
        if self.lost_charges == self.tries_max {
            self.is_over = true;
        }
        if self.is_over {
            return false;
        }
        self.lost_charges += 1;
        true
    }

    /// Returns the first of the two interleavings in which `check` finds a violation.
    fn find_violation(
        &self,
        check: impl Fn(&Interleaving) -> Option<Violation>,
    ) -> Option<(Interleaving, Violation)> {
        self.interleavings
            .iter()
            .find_map(|interleaving| check(interleaving).map(|violation| (interleaving.clone(), violation)))
    }
}
