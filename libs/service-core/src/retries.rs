//! [`Attempts`]: retries with exponential backoff and jitter.
//!
//! If a thousand requests try an optimistic write on one row, one succeeds and 999 must retry. If all did so
//! at once, they would collide again. So each waits for a random time ("full jitter") below a bound that
//! doubles with every failure, up to a cap. Retries end at a deadline, or after a number of attempts.
//!
//! The caller owns the retry loop. `service-kit`'s `peer.rs` has the one for calls to other services.

use std::time::{Duration, Instant};

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};

/// The upper bound of the backoff after each failure.
const BACKOFF_BOUNDS: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(20))
    .with_max_delay(Duration::from_millis(500));

/// The time after which [`Attempts::few`] starts no further attempt.
const FEW_ATTEMPTS_TIMEOUT: Duration = Duration::from_secs(10);

/// The retry state of one operation.
#[derive(Debug)]
pub struct Attempts {
    /// Yields the longest backoff for each retry, and ends when no retries are left.
    bounds: ExponentialBackoff,
    deadline: Instant,
}

impl Attempts {
    /// Retries until `timeout` has elapsed. Suits operations that fail often, such as contended writes.
    pub fn within(timeout: Duration) -> Self {
        Self { bounds: BACKOFF_BOUNDS.without_max_times().build(), deadline: Instant::now() + timeout }
    }

    /// Allows `attempts_max` attempts, for transient failures such as a lost connection. No attempt starts
    /// after ten seconds.
    pub fn few(attempts_max: u32) -> Self {
        let retries_max = attempts_max.saturating_sub(1) as usize;
        let bounds = BACKOFF_BOUNDS.with_max_times(retries_max).build();
        Self { bounds, deadline: Instant::now() + FEW_ATTEMPTS_TIMEOUT }
    }

    /// Backs off after a failed attempt. Returns `false` if the attempts or the time have run out.
    #[must_use = "`false` means to give up"]
    pub async fn again(&mut self) -> bool {
        let Some(bound) = self.bounds.next() else { return false };
        let backoff = rand::random_range(Duration::ZERO..=bound);
        if Instant::now() + backoff >= self.deadline {
            return false;
        }
        tokio::time::sleep(backoff).await;
        true
    }
}

/// Returns the backoff after this number of failures: `first`, then twice as long each time, up to `longest`.
pub fn backoff_after(failures: u32, first: Duration, longest: Duration) -> Duration {
    let doublings = failures.saturating_sub(1);
    let factor = 2_u32.saturating_pow(doublings);
    first.saturating_mul(factor).min(longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn tries_are_bounded_in_number() {
        let mut attempts = Attempts::few(4);
        let mut tries = 1;
        while attempts.again().await {
            tries += 1;
        }
        assert_eq!(tries, 4);
    }

    #[tokio::test]
    async fn no_try_begins_after_the_deadline() {
        let mut attempts = Attempts::within(Duration::ZERO);
        assert!(!attempts.again().await);
    }

    #[test]
    fn the_backoff_doubles_up_to_its_cap() {
        let backoff =
            |failures| backoff_after(failures, Duration::from_secs(5), Duration::from_secs(300)).as_secs();
        assert_eq!([1, 2, 3, 6, 7, u32::MAX].map(backoff), [5, 10, 20, 160, 300, 300]);
    }
}
