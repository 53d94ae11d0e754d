//! Batched capture: captures many payments with one gateway call. Checkout's capture worker sends ordinary
//! purchases this way.
//!
//! Only successful captures are handled here. The response omits the other payments, and the client learns
//! why by capturing each one individually (`payments.rs`).

use ticketing_types::gateway::{Captures, LedgerEntry};
use ticketing_types::{CallContext, PaymentId, PaymentKey};
use timestamp::Timestamp;

use super::calls::capture_body;
use super::error::PaymentError;
use super::lease;
use super::{AFTER_CAPTURE, CRITICAL_SECTION, Payments};

impl Payments {
    /// Captures the authorized payments among `ids`, and returns those that succeeded. Continues if the
    /// client disconnects, so that the gateway's response is recorded.
    pub(crate) async fn capture_many(
        &self,
        context: CallContext,
        payment_key: PaymentKey,
        ids: Vec<PaymentId>,
    ) -> Result<Vec<PaymentId>, PaymentError> {
        let payments = self.clone();
        self.tasks.finish(async move { payments.claim_and_capture(&context, payment_key, &ids).await }).await
    }

    async fn claim_and_capture(
        &self,
        context: &CallContext,
        payment_key: PaymentKey,
        ids: &[PaymentId],
    ) -> Result<Vec<PaymentId>, PaymentError> {
        // A fault that is injected for one of these payments affects the whole batch.
        let fault_scopes = || ids.iter().map(PaymentId::as_str);

        // 1. Claim the payments that are authorized: a lease keeps other requests from capturing them.
        self.faults.hit_all(CRITICAL_SECTION, context, fault_scopes()).await?;
        let rows = self.store.claim_captures(ids, lease::new_expiry()).await?;
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let claimed: Vec<_> = rows.iter().map(|row| row.payment_id.clone()).collect();

        // 2. Call the gateway. If that fails, the leases expire, and the captures are retried later.
        let build_body = || {
            let captures = rows.iter().filter_map(|row| capture_body(row, payment_key)).collect();
            Captures { captures }
        };
        let response = self.post("/v1/captures/many", context, &claimed, build_body).await;
        let injected_fault = self.faults.hit_all(AFTER_CAPTURE, context, fault_scopes()).await;
        let entries: Vec<LedgerEntry> = response.map_err(|_| PaymentError::Unknown)?;

        // 3. Record the captures. Expire the other leases, so that individual captures need not wait.
        let captured: Vec<_> = entries.into_iter().map(|entry| entry.reference).collect();
        let not_captured: Vec<_> = claimed.into_iter().filter(|id| !captured.contains(id)).collect();
        self.store.mark_captured(&captured).await?;
        self.store.set_lease_expiry(&not_captured, Timestamp::now()).await?;

        // An injected error replaces only the response. The recorded result stays.
        injected_fault?;
        Ok(captured)
    }
}
