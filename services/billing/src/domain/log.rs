//! Billing's log lines about individual purchases: the gateway's decision, and writes that fencing rejected.

use service_kit::log_purchase;
use ticketing_types::ChargeStrategy;
use ticketing_types::billing::AuthorizePayment;

use super::payment::Operation;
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

    /// Warns that fencing rejected the payment's insert.
    pub(super) fn log_rejected_write(&self) {
        // Without a fencing token, a rejected write only means that a duplicate request wrote first.
        if self.terms.charge_strategy != ChargeStrategy::Raft {
            return;
        }

        let buyer = match &self.operation {
            Operation::Authorize(payment) => Some(payment.buyer.as_str()),
            _ => None,
        };
        let instance = self.payments.guards.instance();
        log_purchase!(WARN, instance, self.terms.context.trace_id(), buyer, "stale write rejected");
    }
}
