//! Calls the card gateway until it answers.
//!
//! A reply that does not come within a second is usually lost, so the call is repeated. But the
//! gateway may also be slow, and then every short try would fail. So the try after a timeout waits
//! much longer.

use std::time::{Duration, Instant};

use chrono::Utc;
use serde::Serialize;
use serde::de::DeserializeOwned;
use service_kit::{Attempts, CallError};
use ticketing_types::{CallContext, PaymentId};

use super::{Payments, claim};

/// The default timeout of the first try.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout after a try has timed out. A gateway that is always slower than this sells nothing.
const SLOW_TIMEOUT: Duration = claim::LONGEST_TRY;
/// The most tries. None begins after ten seconds, so there are only two if both time out.
const CALLS_MAX: u32 = 4;

impl Payments {
    /// Posts a request for the `claimed` payments. `request` runs for each try: this is where a
    /// fresh key is made.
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
            // Extend the claim. Otherwise it would end during the long try, and another request
            // would call the gateway, too.
            if timeout > CALL_TIMEOUT
                && self.store.move_claims(claimed, Utc::now() + timeout + CALL_TIMEOUT).await.is_err()
            {
                return Err(error);
            }
            tracing::debug!(path, %error, "calls the card gateway again");
        }
    }
}
