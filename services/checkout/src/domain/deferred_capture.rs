//! Runs a purchase's saga, and defers the capture to a background worker (`workers/captures.rs`).
//!
//! When the tickets exist, the money is only reserved on the card. Taking it is called the *capture*.
//! The worker does that for many purchases with one call, and the buyer does not wait for it.

use ticketing_types::Card;

use super::driver::{Driver, Stop};

/// Runs the saga until it ends, the driver gives up, or the capture is queued for the worker.
pub(crate) async fn drive(driver: &mut Driver<'_>) -> Stop {
    loop {
        let stop = driver.run().await;
        if stop != Stop::Sold || try_defer_capture(driver) {
            return stop;
        }
        // The worker did not get the purchase, so the driver's next run captures the payment.
    }
}

/// Queues a sold purchase for the capture worker. Returns `false` if the driver must capture it instead.
fn try_defer_capture(driver: &Driver<'_>) -> bool {
    let Driver { checkout, purchase, context, .. } = driver;

    // An injected fault, or a test card that makes the gateway slow or unreliable, must affect only this
    // purchase. A cancelled purchase needs its driver for the refund. So neither joins a batch.
    let has_reliable_card = matches!(purchase.order.card, Card::CardOk | Card::CardExpiring);
    let has_fault = context.fault.spec.is_some();
    if !has_reliable_card || has_fault || purchase.cancel_requested {
        return false;
    }

    checkout.sold.try_send(purchase.clone()).is_ok()
}
