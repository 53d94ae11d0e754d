//! The payment gateway client: sends a call with timeouts and a few retries.
//!
//! The first attempt times out after one second, because a response that has not arrived by then is usually
//! lost. But the gateway may just be slow, and then every short attempt would fail. So after a timeout, each
//! attempt gets 15 seconds.
//!
//! Meanwhile, the caller's lease keeps other requests from repeating the call. It lasts 6 seconds
//! (`lease.rs`), which covers the short attempts, and is extended before a long one.

use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::DeserializeOwned;
use service_core::retries::Attempts;
use service_kit::peer::CallError;
use ticketing_types::gateway::LedgerEntry;
use ticketing_types::{CallContext, PaymentId, ProblemKind};
use timestamp::Timestamp;

use super::error::PaymentError;
use super::{Payments, lease};

/// The initial timeout. Tests can override it with `Payments::gateway_timeout`.
pub(crate) const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout after an attempt has timed out. If the gateway is always slower, no call succeeds.
const LONG_TIMEOUT: Duration = lease::ATTEMPT_TIMEOUT_MAX;
/// How long an extended lease outlasts its attempt, so that the response can be recorded.
const LEASE_MARGIN: Duration = Duration::from_secs(1);
/// The most attempts per call. [`Attempts::few`] also has a time limit, so a long attempt that times out is
/// the last one.
const ATTEMPTS_MAX: u32 = 4;

/// Why a gateway call failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum GatewayError {
    #[error("the card was declined")]
    Declined,
    #[error("its key was used for another request")]
    KeyReused,
    #[error("the payment was voided")]
    ReferenceClosed,
    #[error("the authorization was voided")]
    AuthorizationVoided,
    #[error("the money was already captured")]
    AlreadyCaptured,
    #[error("less money is left")]
    OverRefund,
    /// A rejection that billing has no rule for, with the gateway's message.
    #[error("{0}")]
    Rejected(String),
    /// No definite response. The gateway may have executed the call.
    #[error("no response")]
    Unknown,
}

impl From<CallError> for GatewayError {
    fn from(error: CallError) -> Self {
        let CallError::Rejected { problem, .. } = error else { return Self::Unknown };
        match ProblemKind::of(&problem) {
            Some(ProblemKind::CardDeclined) => Self::Declined,
            Some(ProblemKind::KeyReused) => Self::KeyReused,
            Some(ProblemKind::ReferenceClosed) => Self::ReferenceClosed,
            Some(ProblemKind::AuthorizationVoided) => Self::AuthorizationVoided,
            Some(ProblemKind::AlreadyCaptured) => Self::AlreadyCaptured,
            Some(ProblemKind::OverRefund) => Self::OverRefund,
            _ => Self::Rejected(problem.to_string()),
        }
    }
}

impl GatewayError {
    /// Converts a failure that is not final, so the call will be retried later. A rejection is reported to
    /// the client because it may need an operator, for example if the gateway has lost the authorization.
    pub(super) fn into_retryable(self, id: &PaymentId) -> PaymentError {
        match self {
            Self::Unknown => PaymentError::Unknown,
            refusal => {
                tracing::warn!(
                    payment.id = %id,
                    %refusal,
                    "the payment gateway rejected a call, which will be retried"
                );
                PaymentError::GatewayRefused(refusal.to_string())
            }
        }
    }
}

impl Payments {
    pub(super) async fn fetch_ledger(&self, id: &PaymentId) -> Result<Vec<LedgerEntry>, GatewayError> {
        let response = self.gateway.get(format!("/v1/ledger/{id}")).timeout(LONG_TIMEOUT).send().await?;
        Ok(response.body)
    }

    /// Posts with retries, and extends the leases on `leased_ids` as needed. `build_body` runs once per
    /// attempt, so that each attempt can have a fresh idempotency key.
    pub(super) async fn post<B: Serialize, R: DeserializeOwned>(
        &self,
        path: &str,
        context: &CallContext,
        leased_ids: &[PaymentId],
        build_body: impl Fn() -> B,
    ) -> Result<R, GatewayError> {
        let mut attempts = Attempts::few(ATTEMPTS_MAX);
        let mut timeout = self.gateway_timeout;
        loop {
            // 1. Send. A rejection, such as a declined card, is not retried here.
            let sent_at = Instant::now();
            let call = self.gateway.post(path).context(context).json(&build_body()).timeout(timeout);
            let error = match call.send().await {
                Ok(response) => return Ok(response.body),
                Err(error @ CallError::Rejected { .. }) => return Err(error.into()),
                Err(error) => error,
            };
            let has_timed_out = sent_at.elapsed() >= timeout;

            // 2. Back off, or give up.
            if !attempts.again().await {
                tracing::warn!(path, %error, "the payment gateway is not responding");
                return Err(GatewayError::Unknown);
            }

            // 3. Prepare the next attempt, which must not outlast the lease.
            if has_timed_out {
                timeout = LONG_TIMEOUT;
            }
            if self.extend_leases_for(timeout, leased_ids).await.is_err() {
                return Err(GatewayError::Unknown);
            }
            tracing::debug!(path, %error, "retrying the payment gateway call");
        }
    }

    /// Extends the leases to cover an attempt with this timeout. They already cover a short one.
    async fn extend_leases_for(&self, timeout: Duration, leased_ids: &[PaymentId]) -> sqlx::Result<()> {
        if timeout > SHORT_TIMEOUT {
            self.store.extend_leases(leased_ids, Timestamp::now() + timeout + LEASE_MARGIN).await?;
        }
        Ok(())
    }
}
