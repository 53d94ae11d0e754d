//! Hands a sold purchase over to the worker that captures money (`workers/captures.rs`).
//!
//! When the tickets exist, the money is only reserved on the card. Taking it is called the *capture*.
//! The worker does that for many purchases with one call, and the buyer does not wait for it.

use ticketing_types::CallContext;
use ticketing_types::billing::Card;

use super::Checkout;
use super::purchase::Purchase;
use super::saga::State;

/// Which task executes the next step of a purchase.
pub(super) enum Next {
    WorkerCaptures,
    DriverContinues,
}

impl Checkout {
    /// Puts the purchase into the worker's queue, if an ordinary capture is all that remains to do.
    pub(super) fn hand_over_capture(&self, purchase: &Purchase, context: &CallContext) -> Next {
        let only_capture_remains = purchase.saga.state() == State::Capturing && !purchase.cancel_requested;
        if !only_capture_remains || is_experiment(purchase, context) {
            return Next::DriverContinues;
        }
        match self.sold.try_send(purchase.clone()) {
            Ok(()) => Next::WorkerCaptures,
            Err(_full_or_closed) => Next::DriverContinues,
        }
    }
}

/// Whether the request asks for a call that fails, with an injected fault or with its card.
///
/// All cards of this shop are simulated, and most of them make the card gateway slow or unreliable.
/// That must affect only this purchase, so it does not share a call with others.
fn is_experiment(purchase: &Purchase, context: &CallContext) -> bool {
    let gateway_answers_normally = matches!(purchase.order.card, Card::CardOk | Card::CardExpiring);
    context.fault.spec.is_some() || !gateway_answers_normally
}
