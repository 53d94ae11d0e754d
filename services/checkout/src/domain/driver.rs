//! [`Driver`]: runs one purchase, from its saved order to its answer and its end.
//!
//! The order is saved before a driver starts. A usual purchase then holds the seats, authorizes the
//! payment and confirms the hold, without a write in between. The second write has its tickets and
//! its answer. The third follows the capture of the money, which `handover.rs` usually leaves to a
//! worker. A purchase that is refused or cancelled is saved before it is undone, and at its end.
//!
//! The first driver is the buyer's request. It has a *claim*: a note in the purchase's row that says
//! who works on it, and until when. The process renews its claims. After a crash they run out
//! within 5 seconds by default, and the recovery worker of any instance starts a new driver from
//! the last save. A request to cancel takes the claim at once.
//!
//! A new driver repeats the steps since that save, and an old one may still be running them. That is
//! harmless: each call has the id of the purchase, by which inventory and billing recognize a retry.
//! Only the driver with the newest claim can write.

use std::time::Instant;

use chrono::TimeDelta;
use guard::GuardError;
use service_db::is_outcome_unknown;
use service_kit::{Attempts, Failure};
use ticketing_types::CallContext;

use super::admission::EventPermit;
use super::purchase::{Purchase, now};
use super::saga::{Outcome, Rejection, State};
pub use super::steps::{AFTER_AUTHORIZE, AFTER_CAPTURE, AFTER_CONFIRM, AFTER_HOLD};
use super::{Checkout, steps};
use crate::store::PurchaseWrite;

/// Up to this age, a purchase retries a step whose lock is not available.
const LOCK_RETRIES_WITHIN: TimeDelta = TimeDelta::seconds(30);

/// A purchase, and the claim to work on it.
#[derive(Debug)]
pub struct Driver<'a> {
    pub(super) checkout: &'a Checkout,
    pub purchase: Purchase,
    pub(super) context: CallContext,
    /// Until when a step that fails is repeated.
    deadline: Instant,
    /// Only a new purchase has one, from admission control.
    pub(super) event_permit: Option<EventPermit>,
}

/// Where a driver has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stop {
    /// The tickets and the answer are saved. Run the driver again to capture the money.
    Sold,
    /// The end and the answer are saved.
    Ended,
    /// Another driver must continue the purchase, or already does. Only its row says how far it is.
    Unfinished,
}

/// Why a driver runs no further step for now.
#[derive(PartialEq)]
enum PauseReason {
    MustBeSaved,
    /// A step has no result at the deadline, or at the shutdown.
    Stuck,
}

impl<'a> Driver<'a> {
    /// Takes a purchase that this process has just inserted or claimed.
    pub fn new(checkout: &'a Checkout, purchase: Purchase, context: CallContext, deadline: Instant) -> Self {
        // Every driver uses the strategies of the buyer's first request.
        Self { checkout, context: purchase.terms.apply(context), purchase, deadline, event_permit: None }
    }

    /// Goes from one saved state of the purchase to the next.
    pub async fn run(&mut self) -> Stop {
        loop {
            // 1. If the buyer has cancelled, turn around. Otherwise run steps, until one has a
            //    result that must be saved.
            let turns_around = self.purchase.cancel_requested && self.purchase.saga.cancel();
            if !turns_around && self.run_steps().await == PauseReason::Stuck {
                return self.give_up().await;
            }

            // 2. Save. No further step may run unless that has succeeded.
            match self.write().await {
                Ok(PurchaseWrite::Done) => {}
                Ok(PurchaseWrite::Refused) => return self.give_up().await,
                Err(error) => {
                    tracing::error!(purchase.id = %self.purchase.id, %error, "a purchase cannot be saved");
                    return self.give_up().await;
                }
            }

            // 3. Stop, if the buyer has an answer now.
            match self.purchase.saga.state() {
                State::Capturing => return Stop::Sold,
                // Its money had to be captured first. The next pass refunds it.
                State::Completed if self.purchase.cancel_requested => {}
                _ if self.purchase.saga.is_over() => return Stop::Ended,
                _ => {}
            }
        }
    }

    /// Runs the steps that the saga names.
    async fn run_steps(&mut self) -> PauseReason {
        let mut attempts = self.attempts();
        while !self.purchase.saga.is_over() {
            let before = self.purchase.saga.state();
            let outcome = self.try_step().await;
            let is_decided = matches!(outcome, Outcome::Done { .. } | Outcome::Rejected(_));
            self.purchase.saga.record(outcome);
            if self.purchase.saga.must_be_saved(before) {
                break;
            } else if is_decided {
                attempts = self.attempts();
            } else if self.checkout.shutdown.is_cancelled() || !attempts.again().await {
                tracing::info!(
                    purchase.id = %self.purchase.id,
                    step = ?before,
                    "a purchase stays unfinished for now"
                );
                return PauseReason::Stuck;
            }
        }
        PauseReason::MustBeSaved
    }

    /// Executes the next step once.
    async fn try_step(&mut self) -> Outcome {
        let outcome = steps::try_next(self.checkout, &mut self.purchase, &self.context).await;
        // The first step is the hold. After it, the next buyer of the event can begin.
        self.event_permit = None;
        match steps::pass_fault_point(self.checkout, &self.purchase, &self.context, outcome).await {
            Outcome::Busy(why) if self.is_lock_service_gone(&why) => Outcome::Rejected(why),
            outcome => outcome,
        }
    }

    /// Saves the purchase, and keeps the claim.
    ///
    /// One statement writes the steps and the answer that follows from them. So a purchase cannot be
    /// sold, or end, without its answer.
    pub async fn write(&mut self) -> sqlx::Result<PurchaseWrite> {
        let at = now();
        self.purchase.set_answer(self.checkout.answer_of, at);
        let store = &self.checkout.store;
        let purchase = &self.purchase;
        let write = || async move {
            match purchase.saga.state() {
                // Nothing was done, so the buyer may use the key again.
                State::Busy => store.delete(purchase).await,
                _ => store.update(purchase, at).await,
            }
        };
        match write().await {
            // The same write again changes nothing if the first one was committed.
            Err(error) if is_outcome_unknown(&error) => write().await,
            written => written,
        }
    }

    /// Saves the purchase with the same statement, but ends the claim, so that the recovery worker
    /// continues it. Changes nothing if another driver has taken it over.
    pub(crate) async fn give_up(&mut self) -> Stop {
        self.purchase.set_answer(self.checkout.answer_of, now());
        self.checkout.store.give_up(&self.purchase).await;
        Stop::Unfinished
    }

    fn attempts(&self) -> Attempts {
        Attempts::within(self.deadline.saturating_duration_since(Instant::now()))
    }

    /// Whether a step that was "busy" counts as refused, so that the purchase is undone. Otherwise the
    /// recovery worker would wait forever for a lock service that is gone. Undoing needs no lock.
    fn is_lock_service_gone(&self, why: &Rejection) -> bool {
        // The buyer's own request does not decide this. It answers "busy" or "in progress".
        let may_undo = self.purchase.was_taken_over() && self.purchase.saga.goes_forward();
        let needs_other_settings = matches!(why.failure, Failure::Permanent(_));
        // The age is negative if the clock was set back.
        let has_failed_too_long = (now() - self.purchase.created_at).abs() > LOCK_RETRIES_WITHIN;
        may_undo
            && GuardError::SLUGS.contains(&why.slug.as_str())
            && (needs_other_settings || has_failed_too_long)
    }
}
