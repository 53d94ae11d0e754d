//! Billing's log line about a purchase: the gateway's decision.

use ticketing_types::billing::AuthorizePayment;
use ticketing_types::log_purchase;

use super::payments::Request;

impl Request {
    /// Logs the payment gateway's decision. Retries are shown, because each one can charge the card again
    /// if it has a new idempotency key.
    pub(super) fn log_decision(&self, payment: &AuthorizePayment, attempts: u32, message: &str) {
        let instance = self.payments.guards.instance();
        let trace_id = self.terms.context.trace_id();
        let buyer = payment.buyer.as_str();
        let amount = payment.amount;

        // These two fields are `None`, and thus omitted, unless the call was retried.
        let attempts = (attempts > 1).then_some(attempts);
        let payment_key = attempts.map(|_| self.terms.payment_key.name());

        log_purchase!(INFO, instance, trace_id, buyer, %amount, attempts, payment_key, "{message}");
    }
}
