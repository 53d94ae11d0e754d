//! Sends one call to the card gateway, and repeats it a few times if it fails.
//!
//! The first try waits one second, because a reply that takes longer is usually lost. But the gateway
//! may also be slow, and then every short try would fail. So after a timeout, each try waits 15 seconds.
//!
//! Meanwhile, the caller's claim keeps other requests away from the payment. A claim lasts 6 seconds
//! (`lease.rs`), which is enough for the short tries. Before a long try, it is extended.

use std::time::{Duration, Instant};

use chrono::Utc;
use serde::Serialize;
use serde::de::DeserializeOwned;
use service_kit::{Attempts, CallError};
use ticketing_types::gateway::LedgerEntry;
use ticketing_types::{CallContext, PaymentId, ProblemKind};

use super::error::PaymentError;
use super::{Payments, lease};

/// The timeout of a short try. Tests can set another one, in `Payments::gateway_timeout`.
pub(crate) const SHORT_TRY: Duration = Duration::from_secs(1);
/// The timeout of a long try. A gateway that is always slower than this sells nothing.
const LONG_TRY: Duration = lease::LONGEST_TRY;
/// How long an extended claim outlasts its try, so that the answer can be recorded.
const TIME_TO_RECORD: Duration = Duration::from_secs(1);
/// The most tries. [`Attempts::few`] also has a time limit, so no try follows a long one that timed out.
const TRIES_MAX: u32 = 4;

/// Why a call to the gateway has not succeeded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Failure {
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
    /// A refusal for which billing has no rule, with the gateway's own words.
    #[error("{0}")]
    Refused(String),
    /// No answer. The gateway may have executed the call.
    #[error("no answer")]
    Unknown,
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        let CallError::Refused { problem, .. } = error else { return Self::Unknown };
        match ProblemKind::of(&problem) {
            Some(ProblemKind::CardDeclined) => Self::Declined,
            Some(ProblemKind::KeyReused) => Self::KeyReused,
            Some(ProblemKind::ReferenceClosed) => Self::ReferenceClosed,
            Some(ProblemKind::AuthorizationVoided) => Self::AuthorizationVoided,
            Some(ProblemKind::AlreadyCaptured) => Self::AlreadyCaptured,
            Some(ProblemKind::OverRefund) => Self::OverRefund,
            _ => Self::Refused(problem.to_string()),
        }
    }
}

impl Failure {
    /// Returns the error for a failure that decides nothing, so that the call is repeated later. The caller
    /// learns of a refusal, because it may last until a person acts: for example, the gateway has lost its
    /// authorization.
    pub(super) fn undecided(self, id: &PaymentId) -> PaymentError {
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
    /// Returns the gateway's ledger entries of a payment.
    pub(super) async fn ledger_of(&self, id: &PaymentId) -> Result<Vec<LedgerEntry>, Failure> {
        Ok(self.gateway.get(format!("/v1/ledger/{id}")).timeout(LONG_TRY).send().await?.body)
    }

    /// Posts a request for the `claimed` payments. `request` runs for each try: this is where a
    /// fresh key is made.
    pub(super) async fn post<B: Serialize, A: DeserializeOwned>(
        &self,
        path: &str,
        context: &CallContext,
        claimed: &[PaymentId],
        request: impl Fn() -> B,
    ) -> Result<A, Failure> {
        let mut attempts = Attempts::few(TRIES_MAX);
        let mut timeout = self.gateway_timeout;
        loop {
            // 1. Try. A refusal, such as a declined card, is an answer and is not repeated.
            let sent = Instant::now();
            let call = self.gateway.post(path).context(context).json(&request()).timeout(timeout);
            let error = match call.send().await {
                Ok(answer) => return Ok(answer.body),
                Err(error @ CallError::Refused { .. }) => return Err(error.into()),
                Err(error) => error,
            };
            let has_timed_out = sent.elapsed() >= timeout;

            // 2. Pause, or give up.
            if !attempts.again().await {
                tracing::warn!(path, %error, "the payment gateway is not responding");
                return Err(Failure::Unknown);
            }

            // 3. Prepare the next try. It must not run without a claim.
            if has_timed_out {
                timeout = LONG_TRY;
            }
            if self.extend_claims_for(timeout, claimed).await.is_err() {
                return Err(Failure::Unknown);
            }
            tracing::debug!(path, %error, "retrying the payment gateway call");
        }
    }

    /// Makes the claims last through a try with this timeout. For a short try, they already do.
    async fn extend_claims_for(&self, timeout: Duration, claimed: &[PaymentId]) -> sqlx::Result<()> {
        if timeout > SHORT_TRY {
            self.store.extend_claims(claimed, Utc::now() + timeout + TIME_TO_RECORD).await?;
        }
        Ok(())
    }
}
