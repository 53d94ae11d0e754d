//! [`Attempts`]: retries with exponential backoff and jitter.
//!
//! If a thousand requests read the same version, one of them can write, and 999 have to read again. If all
//! did so at once, the next round would be the same. So each waits for a random time below a bound that
//! doubles with every failure ("full jitter"), until a deadline or for a number of attempts.
//!
//! The caller owns the retry loop. `peer.rs` has the one for calls to other services.

use std::time::{Duration, Instant};

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};

/// The upper bound of the backoff after each failure.
const BOUNDS: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(20))
    .with_max_delay(Duration::from_millis(500));

/// The retry state of one operation.
#[derive(Debug)]
pub struct Attempts {
    bounds: ExponentialBackoff,
    deadline: Instant,
}

impl Attempts {
    /// Retries until `wait` has elapsed. Suits operations that fail often, such as contended writes.
    pub fn within(wait: Duration) -> Self {
        Self { bounds: BOUNDS.without_max_times().build(), deadline: Instant::now() + wait }
    }

    /// Allows `tries_max` attempts, for transient failures such as a lost connection. No attempt starts after
    /// ten seconds.
    pub fn few(tries_max: u32) -> Self {
        let bounds = BOUNDS.with_max_times(tries_max.saturating_sub(1) as usize).build();
        Self { bounds, deadline: Instant::now() + Duration::from_secs(10) }
    }

    /// Backs off after a failed attempt. Returns `false` if no attempts are left.
    #[must_use = "`false` means to give up"]
    pub async fn again(&mut self) -> bool {
        let Some(bound) = self.bounds.next() else { return false };
        let pause = rand::random_range(Duration::ZERO..=bound);
        if Instant::now() + pause >= self.deadline {
            return false;
        }
        tokio::time::sleep(pause).await;
        true
    }
}

/// Returns the backoff after this number of failures: `first`, then twice as long each time, up to `longest`.
pub fn pause_after(failures: u32, first: Duration, longest: Duration) -> Duration {
    first.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1))).min(longest)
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
        let pause =
            |failures| pause_after(failures, Duration::from_secs(5), Duration::from_secs(300)).as_secs();
        assert_eq!([1, 2, 3, 6, 7, u32::MAX].map(pause), [5, 10, 20, 160, 300, 300]);
    }
}
