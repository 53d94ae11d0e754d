//! Repeats a request or a scenario, but only with an excuse. Otherwise a shop that hangs now and then would
//! pass. There are two excuses:
//!
//! * **The machine has stalled**, and [`StallWatch`] has measured that. A slow answer is not enough. Each
//!   such repeat prints a line with `REPEATED`, also if the test passes.
//! * **The test has provoked the answer**, for example with a very short time limit. These repeats are
//!   expected, so they appear only in the test's own output.

use std::time::{Duration, Instant};

use reqwest::RequestBuilder;

use crate::{DEADLINE, Reply, StallWatch, send};

/// On a machine that stalls all the time, a lasting error must still show.
const TRIES_MAX: u32 = 5;
/// What the header `Retry-After` says in the shop's refusals.
pub const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The shortest time limit of a service: that for a new connection.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// Decides whether a failed try may be repeated.
pub struct Retries {
    watch: StallWatch,
    pause: Duration,
    tries: u32,
}

impl Retries {
    /// Call this just before the first try.
    pub fn start() -> Self {
        Self { watch: StallWatch::start(), pause: RETRY_AFTER, tries: 1 }
    }

    /// Whether a stall excuses the try that has just failed. If so, prints the `failure`, and gives the shop
    /// a moment to recover.
    pub async fn excuses(&mut self, failure: &str) -> bool {
        if self.tries == TRIES_MAX {
            eprintln!("not repeated, because all {TRIES_MAX} attempts failed: {failure}");
            return false;
        }
        if !self.watch.excuses(failure) {
            return false;
        }
        tokio::time::sleep(self.pause).await;
        self.tries += 1;
        self.watch.restart();
        true
    }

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

/// Runs a scenario whose premise a stall can make false, such as "two buyers meet at the last seat".
///
/// `scenario` first asserts the promises that hold in any case. Then it returns `None` if its premise was
/// false, and runs again if the machine has stalled.
///
/// # Panics
/// If the premise was false without a stall, or in each of five tries.
pub async fn repeat_until<T>(premise: &str, scenario: impl AsyncFnMut() -> Option<T>) -> T {
    Retries::start().repeat_until(premise, scenario).await
}

/// Sends a request to a service of the shop. Repeats it if a stall has made one of that service's servers
/// late. The request keeps its id or key, so another try is safe.
pub async fn send_retrying(request: RequestBuilder) -> Reply {
    send_with_retries(request, was_a_server_late).await
}

/// Sends a request. Repeats it if the machine has stalled, and `may_be_late` says that a stall can cause this
/// reply. That function also gets the time that the reply took.
pub async fn send_with_retries(request: RequestBuilder, may_be_late: fn(&Reply, Duration) -> bool) -> Reply {
    let mut retries = Retries::start();
    loop {
        let sent = Instant::now();
        let reply = send(copy_of(&request)).await;
        if !may_be_late(&reply, sent.elapsed()) || !retries.excuses(&describe(&request, &reply)).await {
            return reply;
        }
    }
}

/// Like [`send_retrying`], but also repeats the request while it gets a reply that the test has provoked.
pub async fn retry_provoked(request: RequestBuilder, is_provoked: fn(&Reply) -> bool) -> Reply {
    const PAUSE: Duration = Duration::from_millis(100);
    let began = Instant::now();
    loop {
        let reply = send_retrying(copy_of(&request)).await;
        if !is_provoked(&reply) || began.elapsed() > DEADLINE {
            return reply;
        }
        eprintln!("repeated, because the test has provoked this: {}", describe(&request, &reply));
        tokio::time::sleep(PAUSE).await;
    }
}

fn was_a_server_late(reply: &Reply, took: Duration) -> bool {
    match reply.outcome() {
        (503, "lock-unavailable" | "strategy-unavailable") => {
            took >= TIMEOUT_MIN && reply.body["permanent"] != true
        }
        (503, "lock-cluster-unavailable" | "instances-unavailable") => true,
        // A quicker refusal has another cause, such as a conflict that the service must retry itself.
        (503, "database-busy" | "contended" | "checkout-unavailable" | "inventory-unavailable") => {
            took >= TIMEOUT_MIN
        }
        _ => false,
    }
}

fn copy_of(request: &RequestBuilder) -> RequestBuilder {
    request.try_clone().expect("a body that can be sent again")
}

fn describe(request: &RequestBuilder, reply: &Reply) -> String {
    let request = copy_of(request).build().expect("it was sent before");
    format!("{} {} got {} {}", request.method(), request.url().path(), reply.status, reply.slug())
}

#[cfg(test)]
mod tests {
    use super::*;

    const STALL: Option<Duration> = Some(Duration::from_secs(2));

    /// Runs a scenario that misses its premise this often. Returns the number of its runs.
    async fn runs(stall: Option<Duration>, misses: u32) -> u32 {
        let retries = Retries { watch: StallWatch::finding(stall), pause: Duration::ZERO, tries: 1 };
        let mut runs = 0;
        let scenario = async || {
            runs += 1;
            (runs > misses).then_some(runs)
        };
        retries.repeat_until("buyers meet", scenario).await
    }

    #[tokio::test]
    async fn the_first_result_ends_the_tries() {
        assert_eq!(runs(None, 0).await, 1);
        for misses in 0..TRIES_MAX {
            assert_eq!(runs(STALL, misses).await, misses + 1);
        }
    }

    #[tokio::test]
    #[should_panic(expected = "missed its premise: buyers meet")]
    async fn without_a_stall_one_false_premise_fails_the_test() {
        runs(None, 1).await;
    }

    #[tokio::test]
    #[should_panic(expected = "missed its premise: buyers meet")]
    async fn a_premise_that_is_never_true_fails_the_test_despite_stalls() {
        runs(STALL, TRIES_MAX).await;
    }
}
