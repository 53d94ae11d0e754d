//! Runs a purchase: gets the next step from the saga, executes it, records the outcome, repeats.
//!
//! The request that began the purchase drives it. If that stops, the recovery worker takes the purchase over, and so does a
//! request that cancels it. Each driver has claimed the row, and only the newest claim can write. An older driver notices that
//! when it saves, and stops. Until then both may execute the same steps, with the same ids, so the services answer both alike.

use std::time::Instant;

use chrono::{DateTime, TimeDelta, Utc};
use guard::GuardError;
use service_db::is_outcome_unknown;
use service_kit::{Attempts, traces};
use ticketing_types::CallContext;
use ticketing_types::billing::Card;
use ticketing_types::checkout::PurchaseStatus;
use tracing::Instrument as _;

use super::Checkout;
use super::purchase::{Purchase, now};
use super::saga::{Outcome, Rejection, State};
use super::stepping::breakpoint_before_charge;

/// The fault points after the steps of a purchase: the step is done, and not saved.
pub const AFTER_HOLD: &str = "checkout.after-hold";
pub const AFTER_AUTHORIZE: &str = "checkout.after-authorize";
pub const AFTER_CONFIRM: &str = "checkout.after-confirm";
pub const AFTER_CAPTURE: &str = "checkout.after-capture";

/// Up to this age, a purchase that was taken over retries a lock that it does not get.
const LOCK_RETRIES_WITHIN: TimeDelta = TimeDelta::seconds(30);

/// Why a driver stops before its purchase is finished.
enum Interrupted {
    /// A step had no answer in time, or the purchase could not be saved.
    NoProgress,
    /// Another driver has claimed the purchase.
    TakenOver,
}

impl Checkout {
    /// Drives a purchase until it is over, or until only its money must be captured. Returns `false` if a step had no answer
    /// until `deadline`, the purchase cannot be saved, or another driver has taken it over.
    pub async fn drive(&self, purchase: &mut Purchase, context: CallContext, deadline: Instant) -> bool {
        let context = purchase.terms.apply(context);
        match self.run_saga(purchase, &context, deadline).await {
            Ok(()) => true,
            Err(Interrupted::NoProgress) => {
                // Ends the claim, so that the recovery worker continues the purchase.
                self.store.give_up(purchase).await;
                false
            }
            Err(Interrupted::TakenOver) => {
                tracing::info!(purchase.id = %purchase.id, "another driver has taken over this purchase");
                false
            }
        }
    }

    /// Each turn of the loop goes from one saved state of the purchase to the next.
    async fn run_saga(
        &self,
        purchase: &mut Purchase,
        context: &CallContext,
        deadline: Instant,
    ) -> Result<(), Interrupted> {
        loop {
            // 1. Apply a cancellation. Between the sale and the capture the saga ignores it, and a later turn begins the refund.
            if purchase.cancel_requested && purchase.saga.cancel() {
                self.save_progress(purchase).await?;
            }
            if purchase.saga.is_over() {
                return Ok(());
            }

            // 2. Run steps until the saga must be saved. A usual purchase holds, authorizes and confirms here.
            loop {
                let before = purchase.saga.state();
                self.run_step(purchase, context, deadline).await?;
                if purchase.saga.must_be_saved(before) {
                    break;
                }
            }

            // 3. Save. If the purchase is sold, the buyer need not wait for the capture.
            self.save_progress(purchase).await?;
            if self.queue_capture(purchase, context) {
                return Ok(());
            }
        }
    }

    /// Repeats the next step until it is done or refused, and records each outcome in the saga.
    async fn run_step(
        &self,
        purchase: &mut Purchase,
        context: &CallContext,
        deadline: Instant,
    ) -> Result<(), Interrupted> {
        let mut attempts = Attempts::within(deadline.saturating_duration_since(Instant::now()));
        loop {
            let outcome = match self.try_step(purchase, context).await {
                Outcome::Busy(why) if will_not_get_its_lock(purchase, &why) => Outcome::Rejected(why),
                outcome => outcome,
            };
            let is_decided = matches!(outcome, Outcome::Done { .. } | Outcome::Rejected(_));
            purchase.saga.record(outcome);
            // `Busy` ends a purchase that has done nothing yet: its buyer retries.
            if is_decided || purchase.saga.is_over() {
                return Ok(());
            }
            if self.shutdown.is_cancelled() || !attempts.again().await {
                tracing::info!(purchase.id = %purchase.id, step = ?purchase.saga.state(), "a purchase stays unfinished for now");
                return Err(Interrupted::NoProgress);
            }
        }
    }

    /// Executes the next step once, and passes the fault point after it.
    async fn try_step(&self, purchase: &mut Purchase, context: &CallContext) -> Outcome {
        let state = purchase.saga.state();
        if state == State::Authorizing {
            breakpoint_before_charge(context).await;
        }
        let span = tracing::info_span!(
            "step",
            step = ?state,
            purchase.id = %purchase.id,
            strategy = %purchase.terms.strategy,
            trace.id = context.trace_id(),
        );
        traces::join(&span, "checkout", context.traceparent.as_deref());
        let outcome = self.call(purchase, context).instrument(span).await;
        let point = match (&outcome, state) {
            (Outcome::Done { .. }, State::PlacingHold) => AFTER_HOLD,
            (Outcome::Done { .. }, State::Authorizing) => AFTER_AUTHORIZE,
            (Outcome::Done { .. }, State::ConfirmingHold) => AFTER_CONFIRM,
            (Outcome::Done { .. }, State::Capturing) => AFTER_CAPTURE,
            _ => return outcome,
        };
        // An injected error stands for an answer that did not arrive.
        match self.faults.at(point, context).scope(purchase.id.as_str()).hit().await {
            Ok(_) => outcome,
            Err(_) => Outcome::Unknown,
        }
    }

    /// Passes a purchase that was just sold to the worker that captures many at once. Returns `false` if this driver must
    /// continue. Injected faults and most test cards stay with their driver: they show what can happen to a single capture.
    fn queue_capture(&self, purchase: &Purchase, context: &CallContext) -> bool {
        let is_usual_sale = purchase.saga.state() == State::Capturing
            && !purchase.cancel_requested
            && matches!(purchase.order.card, Card::CardOk | Card::CardExpiring)
            && context.fault.spec.is_none();
        is_usual_sale && self.sold.try_send(purchase.clone()).is_ok()
    }

    /// Saves the purchase. Without that, the driver must not execute another step.
    async fn save_progress(&self, purchase: &mut Purchase) -> Result<(), Interrupted> {
        match self.save(purchase).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(Interrupted::TakenOver),
            Err(error) => {
                tracing::error!(purchase.id = %purchase.id, %error, "a purchase cannot be saved");
                Err(Interrupted::NoProgress)
            }
        }
    }

    /// Saves how far the purchase has come, and the answer once it is known. Returns `false` if another driver has taken it
    /// over.
    pub async fn save(&self, purchase: &mut Purchase) -> sqlx::Result<bool> {
        let at = now();
        self.set_answer(purchase, at);
        match self.store.save(purchase, at).await {
            // The same write again changes nothing if the first one was committed.
            Err(error) if is_outcome_unknown(&error) => self.store.save(purchase, at).await,
            saved => saved,
        }
    }

    /// Sets the answer of a purchase that is sold or rejected. The first answer stays, also if the purchase is refunded later.
    fn set_answer(&self, purchase: &mut Purchase, at: DateTime<Utc>) {
        if purchase.answer_status.is_some() || purchase.saga.status() == PurchaseStatus::Pending {
            return;
        }
        purchase.timings.total_ms = (at - purchase.created_at).num_milliseconds().max(0) as f64;
        if let Some((status, body)) = (self.answer_of)(purchase) {
            (purchase.answer_status, purchase.answer_body) = (Some(status.into()), Some(body));
        }
    }
}

/// Whether to undo a purchase because its lock service is not configured, or has failed for too long. Undoing needs no lock.
/// Only a driver that has taken the purchase over decides this: the buyer of the first driver gets 503 or 202, and can retry.
fn will_not_get_its_lock(purchase: &Purchase, why: &Rejection) -> bool {
    let was_taken_over = purchase.claim_no > 1;
    let is_lock_error = GuardError::SLUGS.contains(&why.slug.as_str());
    let is_permanent = why.members.contains_key(GuardError::PERMANENT);
    // The age is negative if the clock was set back.
    let is_old = (now() - purchase.created_at).abs() > LOCK_RETRIES_WITHIN;
    was_taken_over && purchase.saga.goes_forward() && is_lock_error && (is_permanent || is_old)
}
