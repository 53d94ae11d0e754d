//! Requests that a stall of the machine interrupts.
//!
//! A lock server counts as unavailable if it does not answer for two seconds. That also happens if the whole
//! machine stands still. A buyer then gets a 503 and retries, and so do these tests. Without a stall, the
//! same error reaches the test.

use std::time::Duration;

use guard::{Entry, GuardError, Guards};
use testkit::StallWatch;
use ticketing_types::Strategy;

/// Calls [`Guards::enter`], and retries if the server was unavailable during a stall.
pub(crate) async fn enter(
    guards: &Guards,
    strategy: Strategy,
    names: &[String],
    wait: Duration,
) -> Result<Entry, GuardError> {
    loop {
        let watch = StallWatch::start();
        let entered = guards.enter(strategy, names, wait).await;
        let is_unavailable =
            matches!(entered, Err(GuardError::Unavailable { .. } | GuardError::LockUnavailable(_)));
        if !is_unavailable || !watch.has_seen_a_stall() {
            return entered;
        }
    }
}
