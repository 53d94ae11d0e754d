//! Repeats one step of a purchase until the other service has done it or refused it.
//!
//! A call can also end without a decision: the service is busy, or its answer is lost. Repeating the
//! call is safe. It has the id of the purchase, by which the service recognizes a retry.
//! `steps.rs` makes the call itself.

use std::time::Instant;

use chrono::TimeDelta;
use guard::GuardError;
use service_kit::{Attempts, traces};
use ticketing_types::CallContext;
use tracing::Instrument as _;

use super::Checkout;
use super::purchase::{Purchase, now};
use super::saga::{Outcome, Rejection, State};
use super::stepping::breakpoint_before_charge;

/// The points at which an experiment can inject a fault: a step is done, and not saved yet.
pub const AFTER_HOLD: &str = "checkout.after-hold";
pub const AFTER_AUTHORIZE: &str = "checkout.after-authorize";
pub const AFTER_CONFIRM: &str = "checkout.after-confirm";
pub const AFTER_CAPTURE: &str = "checkout.after-capture";

/// Up to this age, a purchase retries a step whose lock is not available.
const LOCK_RETRIES_WITHIN: TimeDelta = TimeDelta::seconds(30);

/// The step was neither done nor refused before the deadline, or before the shutdown.
pub(super) struct Undecided;

impl Checkout {
    /// Repeats the next step until it is done or refused, and records each outcome in the saga.
    pub(super) async fn run_step(
        &self,
        purchase: &mut Purchase,
        context: &CallContext,
        deadline: Instant,
    ) -> Result<(), Undecided> {
        let mut attempts = Attempts::within(deadline.saturating_duration_since(Instant::now()));
        loop {
            let outcome = match self.try_step(purchase, context).await {
                Outcome::Busy(why) if should_give_up(purchase, &why) => Outcome::Rejected(why),
                outcome => outcome,
            };
            let is_decided = matches!(outcome, Outcome::Done { .. } | Outcome::Rejected(_));
            purchase.saga.record(outcome);
            // If the very first try is `Busy`, nothing was done. The saga then ends, and the buyer retries.
            if is_decided || purchase.saga.is_over() {
                return Ok(());
            }
            if self.shutdown.is_cancelled() || !attempts.again().await {
                tracing::info!(purchase.id = %purchase.id, step = ?purchase.saga.state(), "a purchase stays unfinished for now");
                return Err(Undecided);
            }
        }
    }

    /// Executes the next step once, and passes the fault point after it.
    async fn try_step(&self, purchase: &mut Purchase, context: &CallContext) -> Outcome {
        let state = purchase.saga.state();
        if state == State::Authorizing {
            // Does nothing unless the presenter runs this purchase step by step.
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
}

/// Whether a step that has failed with "busy" counts as refused, so that the purchase is undone.
///
/// Without this rule, the recovery worker would retry forever if a lock service is gone. Undoing
/// works even then, because it needs no lock.
fn should_give_up(purchase: &Purchase, why: &Rejection) -> bool {
    // The buyer's own request does not decide this. It answers "busy" or "in progress".
    if !purchase.was_taken_over() {
        return false;
    }
    // A purchase that is sold, or is already being undone, must continue.
    if !purchase.saga.goes_forward() {
        return false;
    }
    is_lock_service_gone(why, now() - purchase.created_at)
}

/// Whether the error is about a lock, and further retries of a purchase of this age are useless.
fn is_lock_service_gone(why: &Rejection, age: TimeDelta) -> bool {
    let is_about_a_lock = GuardError::SLUGS.contains(&why.slug.as_str());
    let needs_other_settings = why.members.contains_key(GuardError::PERMANENT);
    // The age is negative if the clock was set back.
    let has_failed_too_long = age.abs() > LOCK_RETRIES_WITHIN;
    is_about_a_lock && (needs_other_settings || has_failed_too_long)
}
