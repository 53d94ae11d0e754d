//! Calls the card gateway until it answers.
//!
//! A reply that does not come within a second is usually lost, so the call is repeated. But the gateway may also be slow, and
//! then every short try would fail. So the try after a timeout waits much longer.

use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use serde::Serialize;
use serde::de::DeserializeOwned;
use service_kit::{Attempts, CallError};
use ticketing_types::{CallContext, PaymentId};

use super::Payments;

/// The default timeout of the first try.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout after a try has timed out. A gateway that is always slower than this sells nothing.
const SLOW_TIMEOUT: Duration = Duration::from_secs(15);
const CALLS_MAX: u32 = 4;
/// How long a payment is left to the request that calls the gateway: longer than all short tries together.
const CLAIM: Duration = Duration::from_secs(6);
/// Longer than any claim. A claim that ends later than this was made before the clock was set back.
pub(super) const CLAIM_MAX: Duration = Duration::from_secs(SLOW_TIMEOUT.as_secs() + CLAIM.as_secs());

impl Payments {
    /// Posts a request for the `claimed` payments. `request` runs for each try: this is where a fresh key is made.
    ///
    /// The caller must treat each error that it does not recognize as an unknown outcome.
    pub(super) async fn post<B: Serialize, A: DeserializeOwned>(
        &self,
        path: &str,
        context: &CallContext,
        claimed: &[PaymentId],
        request: impl Fn() -> B,
    ) -> Result<A, CallError> {
        let (mut attempts, mut timeout) = (Attempts::few(CALLS_MAX), self.gateway_timeout);
        loop {
            let sent = Instant::now();
            let error =
                match self.gateway.post(path).context(context).json(&request()).timeout(timeout).send().await
                {
                    Ok(answer) => return Ok(answer.body),
                    Err(error @ CallError::Refused { .. }) => return Err(error),
                    Err(error) => error,
                };
            if sent.elapsed() >= timeout {
                timeout = SLOW_TIMEOUT;
            }
            if !attempts.again().await {
                tracing::warn!(path, %error, "the card gateway does not answer");
                return Err(error);
            }
            // Extend the claim. Otherwise it would end during the long try, and another request would call the gateway, too.
            if timeout > CALL_TIMEOUT
                && self.store.move_claims(claimed, Utc::now() + timeout + CALL_TIMEOUT).await.is_err()
            {
                return Err(error);
            }
            tracing::debug!(path, %error, "calls the card gateway again");
        }
    }
}

/// Returns the end of a claim that begins now.
pub(super) fn claim_end() -> DateTime<Utc> {
    Utc::now() + CLAIM
}
