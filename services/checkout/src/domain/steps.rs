//! Executes one saga step as a call to inventory or billing, and classifies the response as an [`Outcome`].
//!
//! A failed call was rejected, was not executed, or may have been executed: [`CallError`] says which. The
//! driver handles retries. The one exception is a hold for which inventory lost its lock, which is retried
//! here without a delay.

use std::time::Instant;

use service_core::fault_syntax::Effect;
use service_core::problem::Problem;
use service_kit::peer::CallError;
use service_kit::traces;
use ticketing_types::billing::{AuthorizePayment, RefundPayment};
use ticketing_types::inventory::PlaceHold;
use ticketing_types::{CallContext, Money, ProblemKind, PurchaseId, RefundId};
use tracing::Instrument as _;

use super::Checkout;
use super::purchase::Purchase;
use super::rejection::Rejection;
use super::saga::{Outcome, State};
use super::stepping::breakpoint_before_charge;
use crate::upstream::{RejectionKind, Upstream};

/// The fault injection hooks (*fault points*) after a step has succeeded, but before its result is saved.
pub const AFTER_HOLD: &str = "checkout.after-hold";
pub const AFTER_AUTHORIZE: &str = "checkout.after-authorize";
pub const AFTER_CONFIRM: &str = "checkout.after-confirm";
pub const AFTER_CAPTURE: &str = "checkout.after-capture";
/// The fault point before the request that authorizes the payment. `duplicate` delivers it twice,
/// as a proxy that retries would.
pub(crate) const PAYMENT_REQUEST: &str = "checkout.payment-request";

/// The most retries of a hold for which inventory keeps losing its lock.
const LOST_LOCK_RETRIES_MAX: u32 = 2;

/// A step's result, before [`classify_error`] has turned a failed call into an outcome.
type StepResult = Result<Outcome, CallError>;

/// Executes the next step once, in a tracing span. A step-by-step demo pauses before the authorization.
pub(super) async fn execute_next(
    checkout: &Checkout,
    purchase: &mut Purchase,
    context: &CallContext,
) -> Outcome {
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
    call(checkout, purchase, context).instrument(span).await
}

/// Runs the fault point that follows a successful step, before its outcome is recorded.
pub(super) async fn pass_fault_point(
    checkout: &Checkout,
    purchase: &Purchase,
    context: &CallContext,
    outcome: Outcome,
) -> Outcome {
    let point = match (&outcome, purchase.saga.state()) {
        (Outcome::Done { .. }, State::PlacingHold) => AFTER_HOLD,
        (Outcome::Done { .. }, State::Authorizing) => AFTER_AUTHORIZE,
        (Outcome::Done { .. }, State::ConfirmingHold) => AFTER_CONFIRM,
        (Outcome::Done { .. }, State::Capturing) => AFTER_CAPTURE,
        _ => return outcome,
    };

    // An injected error simulates a lost response.
    let injected = checkout.faults.at(point, context).scope(purchase.id.as_str()).hit().await;
    if injected.is_ok() { outcome } else { Outcome::Unknown }
}

/// Calls the service that executes the next step of `purchase`.
pub async fn call(checkout: &Checkout, purchase: &mut Purchase, context: &CallContext) -> Outcome {
    let state = purchase.saga.state();
    let id = &purchase.id;
    let upstream = upstream(checkout, context);

    let started = Instant::now();
    let result = match state {
        State::PlacingHold => place_hold(checkout, &upstream, purchase).await,
        State::Authorizing => authorize(checkout, &upstream, purchase).await,
        State::ConfirmingHold => confirm(&upstream, purchase).await,
        State::Capturing => upstream.capture(id).await.map(|payment| done(payment.amount)),
        State::ReleasingHold => upstream.release_hold(id).await.map(|()| done(None)),
        State::VoidingPayment => upstream.void(id).await.map(|_| done(None)),
        State::RevokingTickets => upstream.cancel_tickets(id).await.map(|()| done(None)),
        State::Refunding => refund(&upstream, id).await,
        State::Completed | State::Rejected | State::Busy | State::Cancelled => return done(None),
    };

    if matches!(state, State::Authorizing | State::Capturing | State::VoidingPayment) {
        purchase.timings.payment_ms += started.elapsed().as_secs_f64() * 1000.0;
    }
    result.unwrap_or_else(|error| classify_error(purchase, error))
}

pub(crate) fn upstream<'a>(checkout: &'a Checkout, context: &'a CallContext) -> Upstream<'a> {
    Upstream { inventory: &checkout.inventory, billing: &checkout.billing, context }
}

/// Reserves the seats, and adds inventory's timings to the purchase.
async fn place_hold(checkout: &Checkout, upstream: &Upstream<'_>, purchase: &mut Purchase) -> StepResult {
    let Checkout { settings, sold_out, .. } = checkout;
    let order = &purchase.order;
    let request =
        PlaceHold { buyer: order.buyer.clone(), items: order.items.clone(), ttl_ms: Some(settings.hold_ttl) };

    let mut retries = 0;
    let hold = loop {
        let error = match upstream.place_hold(&purchase.id, &request, settings.lock_call_timeout).await {
            Ok(hold) => break hold,
            Err(error) => error,
        };
        let is_lock_lost = RejectionKind::from_error(&error) == Some(RejectionKind::LockLost);
        if !is_lock_lost || retries >= LOST_LOCK_RETRIES_MAX {
            sold_out.record_rejection(&error);
            return Err(error);
        }
        // The retry acquires the lock again.
        retries += 1;
    };

    let timings = &mut purchase.timings;
    timings.lock_wait_ms += hold.timings.lock_wait_ms;
    timings.section_ms += hold.timings.section_ms;
    timings.read_at = hold.timings.read_at;
    timings.written_at = hold.timings.written_at;
    timings.available_read = hold.timings.available_read;
    Ok(done(Some(hold.amount)))
}

/// Reserves the price on the buyer's card.
async fn authorize(checkout: &Checkout, upstream: &Upstream<'_>, purchase: &Purchase) -> StepResult {
    let amount = purchase.saga.amount().expect("the price is known once the seats are held");
    let request = AuthorizePayment { buyer: purchase.order.buyer.clone(), amount, card: purchase.order.card };
    let send = || async { upstream.authorize(&purchase.id, &request).await.map(|_| done(None)) };

    let injected =
        checkout.faults.at(PAYMENT_REQUEST, upstream.context).scope(purchase.id.as_str()).hit().await;
    match injected {
        // Calls use round-robin, so the duplicate goes to another instance if one is healthy.
        Ok(Some(Effect::Duplicate)) => match tokio::join!(send(), send()) {
            (Ok(outcome), _) | (_, Ok(outcome)) => Ok(outcome),
            // One copy's rejection says nothing about the other, which may have reserved the money.
            (_, Err(unknown @ CallError::Unknown { .. })) => Err(unknown),
            (Err(first), _) => Err(first),
        },
        Ok(_) => send().await,
        Err(problem) => Err(CallError::Busy { peer: "billing", problem }),
    }
}

/// Turns the hold into tickets, which commits the sale.
async fn confirm(upstream: &Upstream<'_>, purchase: &Purchase) -> StepResult {
    let tickets = upstream.confirm_hold(&purchase.id).await?.tickets;
    // The price is missing if this driver took the purchase over, tried to release the hold, and
    // found it confirmed. Billing knows it.
    let amount = match purchase.saga.amount() {
        None => upstream.payment(&purchase.id).await?.amount,
        known => known,
    };
    Ok(Outcome::Done { amount, tickets })
}

/// Cancels the tickets, and then returns the money.
async fn refund(upstream: &Upstream<'_>, id: &PurchaseId) -> StepResult {
    upstream.cancel_tickets(id).await?;
    // Without an amount, the whole remainder is refunded. The fixed id makes the refund idempotent.
    let refund_id = RefundId::parse(format!("cancel-{id}")).expect("a UUID and 7 characters are an id");
    upstream.refund(id, &RefundPayment { id: refund_id, amount: None }).await.map(|_| done(None))
}

/// Returns the outcome of a successful step that produces no tickets.
pub(crate) fn done(amount: Option<Money>) -> Outcome {
    Outcome::Done { amount, tickets: Vec::new() }
}

/// Classifies a failed call as an outcome of the current step.
fn classify_error(purchase: &mut Purchase, error: CallError) -> Outcome {
    tracing::debug!(%error, "a step failed");
    match (purchase.saga.state(), RejectionKind::from_error(&error)) {
        (_, None) if matches!(error, CallError::Unknown { .. }) => Outcome::Unknown,
        // The service was busy or unreachable, so the call was not executed.
        (_, None) => Outcome::Busy(into_rejection(error)),
        // The write was fenced off, and a retry can succeed. So the buyer gets "busy", not a rejection.
        (_, Some(RejectionKind::LockLost)) => Outcome::Busy(Rejection::transient(
            ProblemKind::LockUnavailable,
            "the lock was lost during every attempt; no seats were held",
        )),
        // Nothing was done, and the buyer is not at fault. The next attempt can go to another instance.
        (State::PlacingHold | State::Authorizing, Some(RejectionKind::Misrouted)) => {
            tracing::warn!(%error, "a URL does not lead to its service");
            let kind = match purchase.saga.state() {
                State::PlacingHold => ProblemKind::InventoryUnavailable,
                _ => ProblemKind::BillingUnavailable,
            };
            Outcome::Busy(Rejection::transient(kind, &error.to_string()))
        }
        // These rejections are the service's decision about this step, which the saga must follow.
        (State::PlacingHold | State::Authorizing, Some(kind)) if kind != RejectionKind::ByGateway => {
            Outcome::Rejected(into_rejection(error))
        }
        (State::ConfirmingHold, Some(RejectionKind::HoldEnded))
        | (State::ReleasingHold, Some(RejectionKind::HoldConfirmed))
        | (State::Capturing, Some(RejectionKind::PaymentVoided)) => Outcome::Rejected(into_rejection(error)),
        // Any other rejection, such as a 404 from a wrong URL, does not reveal whether an earlier attempt
        // succeeded. Compensating could then be wrong, so the step is retried.
        (step, Some(_)) => {
            tracing::error!(
                %error,
                ?step,
                purchase.id = %purchase.id,
                "a step was refused that cannot be refused"
            );
            let obstacle = format!("the shop cannot continue until its operator acts: {error}");
            purchase.saga.record_obstacle(obstacle);
            Outcome::Unknown
        }
    }
}

fn into_rejection(error: CallError) -> Rejection {
    Problem::from(error).into()
}
