//! Captures many payments with one call to the card gateway. Checkout's worker sends the usual
//! purchases this way.
//!
//! Only captures that succeed are handled here. The answer leaves out the other payments, and a
//! request for each of them (`payments.rs`) finds out why.

use chrono::Utc;
use ticketing_types::gateway::{Captures, LedgerEntry};
use ticketing_types::{CallContext, PaymentId, PaymentKey};

use super::calls::capture_body;
use super::error::PaymentError;
use super::lease;
use super::{AFTER_CAPTURE, CRITICAL_SECTION, Payments};

impl Payments {
    /// Captures those of the payments that are authorized, and returns their ids. It continues if
    /// the client disconnects, so that the gateway's answer is recorded.
    pub(crate) async fn capture_many(
        &self,
        context: CallContext,
        payment_key: PaymentKey,
        ids: Vec<PaymentId>,
    ) -> Result<Vec<PaymentId>, PaymentError> {
        let this = self.clone();
        self.tasks.finish(async move { this.claim_and_capture(&context, payment_key, &ids).await }).await
    }

    async fn claim_and_capture(
        &self,
        context: &CallContext,
        payment_key: PaymentKey,
        ids: &[PaymentId],
    ) -> Result<Vec<PaymentId>, PaymentError> {
        let scopes = || ids.iter().map(PaymentId::as_str);

        // 1. Claim the payments that are authorized.
        self.faults.hit_all(CRITICAL_SECTION, context, scopes()).await?;
        let rows = self.store.claim_captures(ids, lease::new_end()).await?;
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let claimed: Vec<_> = rows.iter().map(|row| row.payment_id.clone()).collect();

        // 2. Call the gateway. If that fails, the claims run out by themselves, and the captures are
        //    repeated.
        let body =
            || Captures { captures: rows.iter().filter_map(|row| capture_body(row, payment_key)).collect() };
        let answer = self.post("/v1/captures/many", context, &claimed, body).await;
        let injected = self.faults.hit_all(AFTER_CAPTURE, context, scopes()).await;
        let entries: Vec<LedgerEntry> = answer.map_err(|_| PaymentError::Unknown)?;

        // 3. Record the captures. End the claims of the others, so that a request for one of them
        //    need not wait.
        let captured: Vec<_> = entries.into_iter().map(|entry| entry.reference).collect();
        let left_out: Vec<_> = claimed.into_iter().filter(|id| !captured.contains(id)).collect();
        self.store.end_captures(&captured).await?;
        self.store.move_claims(&left_out, Utc::now()).await?;

        // An injected error replaces only the answer: the record stays.
        injected?;
        Ok(captured)
    }
}
