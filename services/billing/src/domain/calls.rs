//! Sends a payment's pending call (authorize, capture or void) to the payment gateway, and records the result
//! in the payment's row.
//!
//! Only the idempotency key lets the gateway tell a retry from a second charge. A *stable* key is derived
//! from the payment's id, so a retry gets the first response. A *fresh* key is new for each attempt, so a
//! retry charges again, which is a common bug in retry loops.
//!
//! Any error that is not handled here leaves the outcome unknown. The row then keeps its status, so the call
//! is retried later.

use std::slice;
use std::sync::atomic::{AtomicU32, Ordering};

use serde::Serialize;
use ticketing_types::billing::AuthorizePayment;
use ticketing_types::gateway::{Authorize, Capture, LedgerEntry, Void};
use ticketing_types::{PaymentId, PaymentKey};
use uuid::Uuid;

use super::error::PaymentError;
use super::gateway::GatewayError;
use super::payment::{Payment, Status};
use super::payments::{Executed, Request};
use super::{AFTER_AUTHORIZE, AFTER_CAPTURE};

impl Request {
    /// Makes the pending call for a row whose lease this request holds.
    pub(super) async fn call_gateway(&self, row: Payment) -> Result<Executed, PaymentError> {
        let recorded = match (row.status, row.request()) {
            (Status::Authorizing, Some(request)) => self.send_authorize(row, request).await?,
            (Status::Capturing, Some(_)) => self.send_capture(row).await?,
            (Status::Voiding, _) => self.send_void(row).await?,
            // No other status has a pending call.
            _ => return Ok(Executed::Before(row)),
        };
        Ok(Executed::Now(recorded))
    }

    /// Asks the gateway to reserve the amount on the card.
    async fn send_authorize(&self, row: Payment, request: AuthorizePayment) -> Result<Payment, PaymentError> {
        let AuthorizePayment { card, amount, .. } = request;

        // The attempts are counted only for the log.
        let attempts = AtomicU32::new(0);
        let build_body = || {
            attempts.fetch_add(1, Ordering::Relaxed);
            Authorize { key: self.key_for("authorize"), reference: self.id.clone(), card, amount }
        };
        let response = self.post("/v1/authorizations", build_body).await;
        let injected_fault = self.fault_point(AFTER_AUTHORIZE).await;

        let recorded = match response {
            Ok(entry) => {
                self.log_decision(&request, attempts.into_inner(), "payment authorized");
                let authorization_id = Some(entry.id);
                self.record(Payment { authorization_id, ..row }, Status::Authorized).await
            }
            Err(GatewayError::Declined) => {
                self.log_decision(&request, attempts.into_inner(), "payment declined");
                self.record_failure(row, Status::Declined, PaymentError::Declined).await
            }
            // A race condition has left two rows for this payment. The other was authorized with a different
            // request body, so the gateway will never authorize this one.
            Err(GatewayError::KeyReused) => {
                self.record_failure(row, Status::Declined, PaymentError::Mismatch).await
            }
            Err(GatewayError::ReferenceClosed) => {
                self.record_failure(row, Status::Voided, PaymentError::Voided).await
            }
            Err(other) => self.record_failure(row, Status::Authorizing, other.into_retryable(&self.id)).await,
        };

        // An injected error replaces only the response. The recorded result stays.
        injected_fault?;
        recorded
    }

    /// Asks the gateway to take the reserved money.
    async fn send_capture(&self, row: Payment) -> Result<Payment, PaymentError> {
        // A row with the status `capturing` has an authorization, so the body is never `None` here.
        let response = self.post("/v1/captures", || capture_body(&row, self.terms.payment_key)).await;
        let injected_fault = self.fault_point(AFTER_CAPTURE).await;

        let recorded = match response {
            Ok(entry) => {
                let captured_minor = entry.amount.amount_minor();
                self.record(Payment { captured_minor, ..row }, Status::Captured).await
            }
            Err(GatewayError::AuthorizationVoided) => {
                self.record_failure(row, Status::Voided, PaymentError::Voided).await
            }
            // Retry even if the gateway does not find the authorization. Its database may only be lagging,
            // and giving up would revoke sold tickets.
            Err(other) => self.record_failure(row, Status::Capturing, other.into_retryable(&self.id)).await,
        };
        injected_fault?;
        recorded
    }

    /// Asks the gateway to release any reserved money, and to reject later authorizations of this payment.
    async fn send_void(&self, row: Payment) -> Result<Payment, PaymentError> {
        let build_body =
            || Void { key: self.key_for("void"), reference: self.id.clone(), authorization_id: None };
        let response = self.post("/v1/voids", build_body).await;

        match response {
            Ok(_) => self.record(row, Status::Voided).await,
            Err(GatewayError::AlreadyCaptured) => {
                // After a race, another request has captured the money, and may have crashed before recording
                // that. The status `Capturing` makes the reconciler repeat the capture and record it. A row
                // without an authorization has nothing to capture, so it ends as voided.
                let status = if row.authorization_id.is_some() { Status::Capturing } else { Status::Voided };
                // `record` would fail with `InProgress` if the row has changed, and hide the error below.
                self.payments.store.update(Payment { status, claimed_until: None, ..row }).await?;
                Err(PaymentError::Captured)
            }
            Err(other) => self.record_failure(row, Status::Voiding, other.into_retryable(&self.id)).await,
        }
    }

    /// Writes the status, and releases the lease.
    async fn record(&self, row: Payment, status: Status) -> Result<Payment, PaymentError> {
        self.update_row(Payment { status, claimed_until: None, ..row }).await
    }

    /// Writes the status, releases the lease, and fails with `error`.
    async fn record_failure(
        &self,
        row: Payment,
        status: Status,
        error: PaymentError,
    ) -> Result<Payment, PaymentError> {
        self.record(row, status).await?;
        Err(error)
    }

    /// Posts with retries. `build_body` runs once per attempt, so that each attempt can have a fresh key.
    async fn post<B: Serialize>(
        &self,
        path: &str,
        build_body: impl Fn() -> B,
    ) -> Result<LedgerEntry, GatewayError> {
        self.payments.post(path, &self.terms.context, slice::from_ref(&self.id), build_body).await
    }

    fn key_for(&self, step: &str) -> String {
        idempotency_key(&self.id, step, self.terms.payment_key)
    }
}

/// Returns the request that captures the money of a row; `None` if the row has no authorization.
pub(super) fn capture_body(row: &Payment, payment_key: PaymentKey) -> Option<Capture> {
    Some(Capture {
        key: idempotency_key(&row.payment_id, "capture", payment_key),
        reference: row.payment_id.clone(),
        authorization_id: row.authorization_id.clone()?,
        amount: row.request()?.amount,
    })
}

fn idempotency_key(payment_id: &PaymentId, step: &str, payment_key: PaymentKey) -> String {
    match payment_key {
        PaymentKey::Stable => format!("{payment_id}:{step}"),
        PaymentKey::Fresh => format!("{payment_id}:{step}:{}", Uuid::now_v7()),
    }
}
