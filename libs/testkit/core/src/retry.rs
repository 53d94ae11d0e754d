//! Retries a request or a scenario. Blind retries would hide a shop that hangs intermittently, so only two
//! reasons are allowed:
//!
//! * **The machine stalled**, as measured by [`StallWatch`]. A slow response is not enough. Each such retry
//!   prints a `REPEATED` line, even if the test passes.
//! * **The test provoked the response**, for example with a very short timeout. These retries are expected,
//!   so they appear only in the test's captured output.

use std::time::{Duration, Instant};

use reqwest::RequestBuilder;

use crate::{DEADLINE, Reply, StallWatch, send};

/// Ensures that a persistent error still fails the test on a machine that stalls constantly.
const ATTEMPTS_MAX: u32 = 5;
/// The usual `Retry-After` in the shop's rejections.
pub const RETRY_AFTER: Duration = Duration::from_secs(1);
const PROVOKED_RETRY_DELAY: Duration = Duration::from_millis(100);
/// A service's shortest timeout.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Decides whether a failed attempt may be retried.
pub struct Retries {
    stall_watch: StallWatch,
    retry_delay: Duration,
    /// The number of attempts so far, including the current one.
    attempts: u32,
}

impl Retries {
    /// Call this just before the first attempt.
    pub fn start() -> Self {
        Self { stall_watch: StallWatch::start(), retry_delay: RETRY_AFTER, attempts: 1 }
    }

    /// Whether a stall justifies retrying the attempt that just failed. If so, prints the `failure`, and
    /// gives the shop a moment to recover.
    pub async fn excuses(&mut self, failure: &str) -> bool {
        if self.attempts == ATTEMPTS_MAX {
            eprintln!("not repeated, because all {ATTEMPTS_MAX} attempts failed: {failure}");
            return false;
        }
        if !self.stall_watch.excuses(failure) {
            return false;
        }

        tokio::time::sleep(self.retry_delay).await;
        self.attempts += 1;
        self.stall_watch.restart();
        true
    }

    /// Implements [`repeat_until()`]. It is a method so that the tests below can simulate stalls.
    async fn repeat_until<T>(mut self, premise: &str, mut scenario: impl AsyncFnMut() -> Option<T>) -> T {
        let failure = format!("the test has missed its premise: {premise}");
        loop {
            if let Some(result) = scenario().await {
                return result;
            }
            assert!(self.excuses(&failure).await, "{failure}");
        }
    }
}

/// Runs a scenario with a precondition (`premise`) that a stall can break, such as "two buyers meet at the
/// last seat".
///
/// `scenario` first asserts the invariants that must always hold. It returns `None` if its precondition was
/// not met, and is then rerun if the machine stalled.
///
/// # Panics
/// If the premise was false without a stall, or in each of five attempts.
pub async fn repeat_until<T>(premise: &str, scenario: impl AsyncFnMut() -> Option<T>) -> T {
    Retries::start().repeat_until(premise, scenario).await
}

/// Sends a request to a shop service, and retries if a stall made one of its dependencies time out. The
/// request keeps its id or key, so retrying is safe.
pub async fn send_retrying(request: RequestBuilder) -> Reply {
    send_with_retries(request, is_dependency_timeout).await
}

/// Sends a request, and retries it if the machine has stalled and `stall_could_cause` returns true for the
/// reply and its latency.
pub async fn send_with_retries(
    request: RequestBuilder,
    stall_could_cause: fn(&Reply, Duration) -> bool,
) -> Reply {
    let mut retries = Retries::start();
    loop {
        let sent_at = Instant::now();
        let reply = send(clone_request(&request)).await;
        if !stall_could_cause(&reply, sent_at.elapsed()) {
            return reply;
        }

        let may_retry = retries.excuses(&describe(&request, &reply)).await;
        if !may_retry {
            return reply;
        }
    }
}

/// Like [`send_retrying`], but also repeats the request while it gets a reply that the test has provoked.
pub async fn retry_provoked(request: RequestBuilder, is_provoked: fn(&Reply) -> bool) -> Reply {
    let started = Instant::now();
    loop {
        let reply = send_retrying(clone_request(&request)).await;
        if !is_provoked(&reply) || started.elapsed() > DEADLINE {
            return reply;
        }
        eprintln!("repeated, because the test has provoked this: {}", describe(&request, &reply));
        tokio::time::sleep(PROVOKED_RETRY_DELAY).await;
    }
}

/// Whether a reply may mean that the service timed out waiting for a lock, a database or another service.
fn is_dependency_timeout(reply: &Reply, latency: Duration) -> bool {
    // A quicker rejection has another cause, such as a conflict that the service must retry itself.
    let was_slow = latency >= CONNECT_TIMEOUT;
    let is_permanent = reply.body["permanent"] == true;

    match reply.outcome() {
        (503, "lock-unavailable" | "strategy-unavailable") => was_slow && !is_permanent,
        (503, "database-busy" | "contended" | "checkout-unavailable" | "inventory-unavailable") => was_slow,
        (503, "lock-cluster-unavailable" | "instances-unavailable") => true,
        _ => false,
    }
}

fn clone_request(request: &RequestBuilder) -> RequestBuilder {
    request.try_clone().expect("a body that can be sent again")
}

/// Describes an attempt for the test output, such as `POST /v1/purchases got 503 busy`.
fn describe(request: &RequestBuilder, reply: &Reply) -> String {
    let request = clone_request(request).build().expect("a request that was already sent is valid");
    format!("{} {} got {} {}", request.method(), request.url().path(), reply.status, reply.slug())
}

#[cfg(test)]
mod tests {
    use super::*;

    const STALL: Option<Duration> = Some(Duration::from_secs(2));
    const NO_STALL: Option<Duration> = None;

    /// Runs a scenario whose premise is false the first `misses` times. Returns how often it ran.
    async fn count_runs(stall: Option<Duration>, misses: u32) -> u32 {
        let retries =
            Retries { stall_watch: StallWatch::simulated(stall), retry_delay: Duration::ZERO, attempts: 1 };
        let mut runs = 0;
        let scenario = async || {
            runs += 1;
            (runs > misses).then_some(runs)
        };
        retries.repeat_until("buyers meet", scenario).await
    }

    #[tokio::test]
    async fn retries_stop_at_the_first_result() {
        assert_eq!(count_runs(NO_STALL, 0).await, 1);
        for misses in 0..ATTEMPTS_MAX {
            assert_eq!(count_runs(STALL, misses).await, misses + 1);
        }
    }

    #[tokio::test]
    #[should_panic(expected = "missed its premise: buyers meet")]
    async fn without_a_stall_one_false_premise_fails_the_test() {
        count_runs(NO_STALL, 1).await;
    }

    #[tokio::test]
    #[should_panic(expected = "missed its premise: buyers meet")]
    async fn a_premise_that_is_never_true_fails_the_test_despite_stalls() {
        count_runs(STALL, ATTEMPTS_MAX).await;
    }
}
