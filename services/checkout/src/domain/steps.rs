//! Executes a step of the saga as a call to inventory or billing, and turns the answer into an [`Outcome`].
//!
//! A failed call was refused, was not executed, or may have been executed: [`CallError`] says which.
//! `retry.rs` repeats the step if necessary. Only one case is repeated here, without a pause: a hold
//! for which inventory had lost its lock.

use std::time::Instant;

use service_kit::{CallError, Effect, Problem};
use ticketing_types::billing::{AuthorizePayment, PaymentView, RefundPayment, RefundView};
use ticketing_types::inventory::PlaceHold;
use ticketing_types::{CallContext, Money, PurchaseId, RefundId};

use super::Checkout;
use super::purchase::Purchase;
use super::saga::{Outcome, Rejection, State};
use crate::upstream::Upstream;

/// The fault point before the request that authorizes the payment. `duplicate` delivers it twice,
/// as a proxy that retries would.
pub const PAYMENT_REQUEST: &str = "checkout.payment-request";

/// Retries of a hold whose lock was lost each time.
const LOST_LOCK_RETRIES_MAX: u32 = 2;

impl Checkout {
    /// Calls the service that executes the next step of `purchase`.
    pub async fn call(&self, purchase: &mut Purchase, context: &CallContext) -> Outcome {
        let (state, id) = (purchase.saga.state(), &purchase.id);
        let (upstream, called) = (self.upstream(context), Instant::now());
        let result = match state {
            State::PlacingHold => return self.place_hold(purchase, context).await,
            State::Authorizing => self.authorize(purchase, context).await.map(|_| done(None)),
            State::ConfirmingHold => confirm(&upstream, purchase).await,
            State::Capturing => upstream.capture(id).await.map(|payment| done(payment.amount)),
            State::ReleasingHold => upstream.release_hold(id).await.map(|()| done(None)),
            State::VoidingPayment => upstream.void(id).await.map(|_| done(None)),
            State::RevokingTickets => upstream.cancel_tickets(id).await.map(|()| done(None)),
            State::Refunding => refund(&upstream, id).await.map(|_| done(None)),
            State::Completed | State::Rejected | State::Busy | State::Cancelled => return done(None),
        };
        if matches!(state, State::Authorizing | State::Capturing | State::VoidingPayment) {
            purchase.timings.payment_ms += called.elapsed().as_secs_f64() * 1000.0;
        }
        result.unwrap_or_else(|error| failed(state, error))
    }

    pub(crate) fn upstream<'a>(&'a self, context: &'a CallContext) -> Upstream<'a> {
        Upstream { inventory: &self.inventory, billing: &self.billing, context }
    }

    async fn authorize(&self, purchase: &Purchase, context: &CallContext) -> Result<PaymentView, CallError> {
        let amount = purchase.saga.amount().expect("the price is known once the seats are held");
        let request =
            AuthorizePayment { buyer: purchase.order.buyer.clone(), amount, card: purchase.order.card };
        let upstream = self.upstream(context);
        let send = || upstream.authorize(&purchase.id, &request);
        match self.faults.at(PAYMENT_REQUEST, context).scope(purchase.id.as_str()).hit().await {
            // The healthy instances take turns, so the copy goes to another one.
            Ok(Some(Effect::Duplicate)) => {
                let (first, copy) = tokio::join!(send(), send());
                first.or(copy)
            }
            Ok(_) => send().await,
            Err(problem) => Err(CallError::Busy { peer: "billing", problem }),
        }
    }

    async fn place_hold(&self, purchase: &mut Purchase, context: &CallContext) -> Outcome {
        let request = PlaceHold {
            buyer: purchase.order.buyer.clone(),
            items: purchase.order.items.clone(),
            ttl_ms: Some(self.settings.hold_ttl),
        };
        let (upstream, mut retries) = (self.upstream(context), 0);
        loop {
            match upstream.place_hold(&purchase.id, &request, self.settings.lock_call_timeout).await {
                Ok(hold) => {
                    let timings = &mut purchase.timings;
                    timings.lock_wait_ms += hold.timings.lock_wait_ms;
                    timings.section_ms += hold.timings.section_ms;
                    (timings.read_at, timings.written_at) = (hold.timings.read_at, hold.timings.written_at);
                    timings.available_read = hold.timings.available_read;
                    return done(Some(hold.amount));
                }
                // A retry acquires the lock again.
                Err(error) if has_lost_lock(&error) && retries < LOST_LOCK_RETRIES_MAX => retries += 1,
                Err(error) => {
                    self.sold_out.learn(&error);
                    return failed(State::PlacingHold, error);
                }
            }
        }
    }
}

async fn confirm(upstream: &Upstream<'_>, purchase: &Purchase) -> Result<Outcome, CallError> {
    let tickets = upstream.confirm_hold(&purchase.id).await?.tickets;
    // The price is missing if this driver took the purchase over, tried to release the hold, and
    // found it confirmed. Billing knows it.
    let amount = match purchase.saga.amount() {
        None => upstream.payment(&purchase.id).await?.amount,
        known => known,
    };
    Ok(Outcome::Done { amount, tickets })
}

async fn refund(upstream: &Upstream<'_>, id: &PurchaseId) -> Result<RefundView, CallError> {
    upstream.cancel_tickets(id).await?;
    // Without an amount all that is left is refunded. The id makes a retry the same refund.
    let refund_id = RefundId::parse(format!("cancel-{id}")).expect("a UUID and 7 characters are an id");
    upstream.refund(id, &RefundPayment { id: refund_id, amount: None }).await
}

/// Returns the outcome of a step that has succeeded and made no tickets.
fn done(amount: Option<Money>) -> Outcome {
    Outcome::Done { amount, tickets: Vec::new() }
}

/// Returns what a failed call means for a step.
fn failed(state: State, error: CallError) -> Outcome {
    tracing::debug!(%error, "a step failed");
    match &error {
        CallError::Unknown { .. } => Outcome::Unknown,
        // Nothing was done, and the same request can succeed. So the buyer gets "busy", not a rejection.
        CallError::Refused { .. } if has_lost_lock(&error) => Outcome::Busy(Rejection::new(
            "lock-unavailable",
            "the lock was lost during each try; no seats were held",
        )),
        CallError::Refused { problem, .. } if is_expected_refusal(state, &problem.slug) => {
            Outcome::Rejected(rejection(problem))
        }
        // After the authorization, an unexpected refusal (a 404 from a wrong URL) does not say whether an
        // earlier try has succeeded. Undoing the purchase could then be wrong, so the step is repeated.
        CallError::Refused { .. } => {
            tracing::error!(%error, step = ?state, "a step was refused that cannot be refused");
            Outcome::Unknown
        }
        // The call was not executed.
        _ => Outcome::Busy(rejection(&Problem::from(error))),
    }
}

/// Whether this refusal is a decision of the service about this step, which the saga must follow.
fn is_expected_refusal(state: State, slug: &str) -> bool {
    match state {
        State::PlacingHold | State::Authorizing => true,
        State::ConfirmingHold => matches!(slug, "hold-expired" | "hold-closed" | "hold-not-found"),
        State::ReleasingHold => slug == "hold-confirmed",
        State::Capturing => slug == "payment-voided",
        _ => false,
    }
}

/// Whether inventory has lost its lock before it could write.
fn has_lost_lock(error: &CallError) -> bool {
    error.slug() == "stale-fencing-token"
}

fn rejection(problem: &Problem) -> Rejection {
    Rejection {
        slug: problem.slug.to_string(),
        detail: problem.detail.clone().unwrap_or_default(),
        members: problem.extensions.clone(),
    }
}
