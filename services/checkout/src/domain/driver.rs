//! Runs a purchase: gets the next step from the saga, executes it, records the outcome, repeats.
//!
//! The request that began the purchase drives it. If that stops, the recovery worker takes the purchase over, and so does a
//! request that cancels it. Each driver has claimed the row, and only the newest claim can write. An older driver notices that
//! when it saves, and stops. Until then both may execute the same steps, with the same ids, so the services answer both alike.

use std::time::Instant;
use ticketing_types::CallContext;
use ticketing_types::billing::Card;
use ticketing_types::checkout::PurchaseStatus;

use chrono::{DateTime, TimeDelta, Utc};
use guard::GuardError;
use service_db::is_outcome_unknown;
use service_kit::Attempts;
use service_kit::traces;
use tracing::Instrument as _;

use super::Checkout;
use super::purchase::{Purchase, now};
use super::saga::{Outcome, Rejection, State};
use super::stepping::breakpoint_before_charge;

/// Behind each step of a purchase: the step is done, and not saved.
pub const AFTER_HOLD: &str = "checkout.after-hold";
pub const AFTER_AUTHORIZE: &str = "checkout.after-authorize";
pub const AFTER_CONFIRM: &str = "checkout.after-confirm";
pub const AFTER_CAPTURE: &str = "checkout.after-capture";

/// Up to this age, a purchase that was taken over retries a lock that it does not get.
const LOCK_RETRIES_WITHIN: TimeDelta = TimeDelta::seconds(30);

impl Checkout {
    /// Drives a purchase until it is over, or until only its money must be captured. Returns `false` if a step had no answer
    /// until `deadline`, the purchase cannot be saved, or another driver has taken it over.
    pub async fn drive(&self, purchase: &mut Purchase, context: CallContext, deadline: Instant) -> bool {
        let context = purchase.terms.apply(context);
        let attempts_until_deadline = || Attempts::within(deadline.saturating_duration_since(Instant::now()));
        let mut attempts = attempts_until_deadline();
        let mut must_save = purchase.cancel_requested && purchase.saga.cancel();
        loop {
            if must_save {
                match self.save(purchase).await {
                    Ok(true) => {}
                    Ok(false) => {
                        tracing::info!(purchase.id = %purchase.id, "another driver has taken over this purchase");
                        return false;
                    }
                    Err(error) => {
                        tracing::error!(purchase.id = %purchase.id, %error, "a purchase cannot be saved");
                        break;
                    }
                }
            }
            if purchase.saga.is_over() {
                // Cancelled when it could not be undone any more: it is completed now, and can be refunded.
                must_save = purchase.cancel_requested && purchase.saga.cancel();
                if must_save {
                    continue;
                }
                return true;
            }
            if must_save && self.capture_later(purchase, &context) {
                return true;
            }
            let before = purchase.saga.state();
            let outcome = match self.execute_step(purchase, &context).await {
                Outcome::Busy(why) if will_not_get_its_lock(purchase, &why) => Outcome::Rejected(why),
                outcome => outcome,
            };
            let is_decided = matches!(outcome, Outcome::Done { .. } | Outcome::Rejected(_));
            purchase.saga.record(outcome);
            must_save = purchase.saga.must_be_saved(before);
            if is_decided {
                attempts = attempts_until_deadline();
            } else if !must_save && (self.shutdown.is_cancelled() || !attempts.again().await) {
                tracing::info!(purchase.id = %purchase.id, step = ?purchase.saga.state(), "a purchase stays unfinished for now");
                break;
            }
        }
        self.store.give_up(purchase).await;
        false
    }

    /// Leaves the capture of a purchase that was just sold to the worker, which captures many at once. Not for injected faults and
    /// most test cards: they show what can happen to a single capture.
    fn capture_later(&self, purchase: &Purchase, context: &CallContext) -> bool {
        purchase.saga.state() == State::Capturing
            && !purchase.cancel_requested
            && matches!(purchase.order.card, Card::CardOk | Card::CardExpiring)
            && context.fault.spec.is_none()
            && self.sold.try_send(purchase.clone()).is_ok()
    }

    /// Executes the next step, and passes the fault point behind it.
    async fn execute_step(&self, purchase: &mut Purchase, context: &CallContext) -> Outcome {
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

    /// Saves how far the purchase has come, and the answer once it is known. Returns `false` if another driver has taken it
    /// over.
    pub async fn save(&self, purchase: &mut Purchase) -> sqlx::Result<bool> {
        let at = now();
        self.answer(purchase, at);
        let saved = self.store.save(purchase, at).await;
        match saved {
            // The same write again changes nothing if the first one was committed.
            Err(error) if is_outcome_unknown(&error) => self.store.save(purchase, at).await,
            saved => saved,
        }
    }

    /// Stores the answer in a purchase that is sold or rejected. The first answer stays, also if the purchase is refunded later.
    pub(super) fn answer(&self, purchase: &mut Purchase, at: DateTime<Utc>) {
        if purchase.answer_status.is_some() || purchase.saga.status() == PurchaseStatus::Pending {
            return;
        }
        purchase.timings.total_ms = (at - purchase.created_at).num_milliseconds().max(0) as f64;
        if let Some((status, body)) = (self.answer_of)(purchase) {
            (purchase.answer_status, purchase.answer_body) = (Some(status.into()), Some(body));
        }
    }
}

/// Whether a purchase that was taken over is undone, because its lock service is not configured, or has failed for too long.
/// Undoing needs no lock. The first driver does not decide this: its buyer gets 503 or 202, and can retry.
fn will_not_get_its_lock(purchase: &Purchase, why: &Rejection) -> bool {
    // Negative if the clock was set back.
    let age = now() - purchase.created_at;
    purchase.claim_no > 1
        && purchase.saga.goes_forward()
        && GuardError::SLUGS.contains(&why.slug.as_str())
        && (why.members.contains_key(GuardError::PERMANENT) || age.abs() > LOCK_RETRIES_WITHIN)
}
