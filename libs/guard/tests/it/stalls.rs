//! Requests that a stall of the machine interrupts.
//!
//! A lock server counts as unavailable if it does not answer for two seconds. That also happens if the whole
//! machine stands still. A buyer then gets a 503 and retries, and so do these tests. Without a stall, the
//! same error reaches the test.

use std::pin::pin;
use std::time::{Duration, Instant};

use guard::{Entry, GuardError, Guards};
use ticketing_types::Strategy;
use tokio::time::timeout;

const CHECK_EVERY: Duration = Duration::from_millis(250);
/// A task that gets no turn for this long has stood still.
const STALL: Duration = Duration::from_secs(1);

/// Calls [`Guards::enter`], and retries if the server was unavailable during a stall.
pub(crate) async fn enter(
    guards: &Guards,
    strategy: Strategy,
    names: &[String],
    wait: Duration,
) -> Result<Entry, GuardError> {
    loop {
        let (entered, pause) = with_longest_pause(guards.enter(strategy, names, wait)).await;
        match entered {
            Err(GuardError::Unavailable { .. } | GuardError::LockUnavailable(_)) if pause >= STALL => {}
            entered => return entered,
        }
    }
}

/// Also returns the longest time for which this task got no turn during the work.
async fn with_longest_pause<T>(work: impl Future<Output = T>) -> (T, Duration) {
    let mut work = pin!(work);
    let mut longest = Duration::ZERO;
    loop {
        let began = Instant::now();
        let ended = timeout(CHECK_EVERY, &mut work).await;
        longest = longest.max(began.elapsed());
        if let Ok(result) = ended {
            return (result, longest);
        }
    }
}
