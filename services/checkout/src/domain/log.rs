//! Checkout's log lines about purchases.

use ticketing_types::checkout::PurchaseStatus;
use ticketing_types::log_purchase;
use ticketing_types::{Buyer, CallContext, ProblemKind};

use super::Checkout;
use super::error::CheckoutError;
use super::purchase::Purchase;
use super::saga::State;

impl Checkout {
    /// Logs the status that a purchase was just saved with, unless it is pending. The buyer's request may
    /// have ended by then.
    pub(super) fn log_status(&self, purchase: &Purchase, context: &CallContext) {
        let instance = self.guards.instance();
        let trace_id = context.trace_id();
        let buyer = purchase.order.buyer.as_str();
        let reason = purchase.saga.reason();
        let tickets = purchase.saga.tickets().len();

        match purchase.saga.status() {
            PurchaseStatus::Completed => {
                let duration_ms = purchase.timings.total_ms as u64;
                log_purchase!(INFO, instance, trace_id, buyer, tickets, duration_ms, "purchase completed");
            }
            // This purchase was deleted, and its request logs the error.
            PurchaseStatus::Rejected if purchase.saga.state() == State::Busy => {}
            PurchaseStatus::Rejected => {
                log_purchase!(INFO, instance, trace_id, buyer, reason, "purchase rejected");
            }
            PurchaseStatus::Cancelled => {
                log_purchase!(INFO, instance, trace_id, buyer, tickets, reason, "purchase cancelled");
            }
            PurchaseStatus::Pending => {}
        }
    }

    /// Logs that a retry got the stored response of its purchase.
    pub(crate) fn log_replay(&self, purchase: &Purchase, trace_id: Option<&str>) {
        let buyer = purchase.order.buyer.as_str();
        let status = purchase.answer_status;
        log_purchase!(INFO, self.guards.instance(), trace_id, buyer, status, "purchase replayed");
    }

    /// Logs a request that was rejected as busy, as sold out or for reusing a key. Ignores other errors.
    pub(crate) fn log_error(&self, error: &CheckoutError, buyer: &Buyer, trace_id: Option<&str>) {
        // Only "sold out" decides the purchase. After the others, a purchase with this key can still succeed.
        let (message, reason) = match error {
            CheckoutError::SoldOut(rejection) => ("purchase rejected", rejection.slug.as_str()),
            CheckoutError::Busy(rejection) => ("request rejected", rejection.slug.as_str()),
            CheckoutError::KeyReused => ("request rejected", ProblemKind::IdempotencyKeyReused.slug()),
            // The purchase may still complete, or the error has its own warning.
            _ => return,
        };
        let buyer = buyer.as_str();
        log_purchase!(INFO, self.guards.instance(), trace_id, buyer, reason, "{message}");
    }
}
