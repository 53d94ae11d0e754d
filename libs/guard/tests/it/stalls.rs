//! A test helper that retries lock requests after a machine stall.
//!
//! A lock server counts as unavailable if it does not respond for two seconds. That also happens if the whole
//! machine stalls. A buyer then gets a 503 and retries, and so do these tests. Without a stall, the same
//! error reaches the test.

use std::time::Duration;

use guard::{Entry, GuardError, Guards};
use testkit::Retries;
use ticketing_types::Strategy;

/// Calls [`Guards::enter`], and retries if the server was unavailable during a stall.
pub(crate) async fn enter_retrying(
    guards: &Guards,
    strategy: Strategy,
    names: &[String],
    wait: Duration,
) -> Result<Entry, GuardError> {
    let mut retries = Retries::start();
    loop {
        let result = guards.enter(strategy, names, wait).await;
        let is_unavailable =
            matches!(result, Err(GuardError::Unavailable { .. } | GuardError::LockUnavailable(_)));
        if !is_unavailable {
            return result;
        }

        let may_retry = retries.excuses(&format!("{strategy} was unavailable")).await;
        if !may_retry {
            return result;
        }
    }
}
