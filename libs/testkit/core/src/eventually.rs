//! Polls for a condition, so that tests need no fixed sleeps, which are either slow or flaky.

use std::time::{Duration, Instant};

/// How long a test waits for something that must happen. Only a failing test waits this long, so it can be
/// generous enough for the slowest step on a busy machine.
pub const DEADLINE: Duration = Duration::from_secs(180);
/// The initial polling interval. It is short, because most conditions become true very soon.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(5);
/// The interval doubles after each check, up to this limit.
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(100);

/// Polls `check` until it returns `Some`, and returns that value.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")] async fn main() {
/// let n = testkit_core::eventually(testkit_core::DEADLINE, "a number", async || Some(7)).await;
/// assert_eq!(n, 7);
/// # }
/// ```
///
/// # Panics
/// On timeout, with a message that contains `description`.
pub async fn eventually<T>(timeout: Duration, description: &str, check: impl AsyncFnMut() -> Option<T>) -> T {
    match found_within(timeout, check).await {
        Some(value) => value,
        None => panic!("timed out after {timeout:?} waiting for: {description}"),
    }
}

/// Like [`eventually()`], but returns `None` on timeout.
pub async fn found_within<T>(timeout: Duration, mut check: impl AsyncFnMut() -> Option<T>) -> Option<T> {
    let started = Instant::now();
    let mut interval = POLL_INTERVAL_MIN;
    loop {
        // `check` itself may hang, so it gets only the remaining time.
        let remaining = timeout.saturating_sub(started.elapsed());
        match tokio::time::timeout(remaining, check()).await {
            Ok(Some(value)) => return Some(value),
            Ok(None) if started.elapsed() < timeout => {}
            Ok(None) | Err(_) => return None,
        }

        tokio::time::sleep(interval).await;
        interval = (interval * 2).min(POLL_INTERVAL_MAX);
    }
}

/// Waits until `GET <base_url>/readyz` returns 200.
///
/// # Panics
/// On timeout.
pub async fn wait_ready(timeout: Duration, base_url: &str) {
    let http = service_kit::client::http_client();
    let url = format!("{base_url}/readyz");
    eventually(timeout, &format!("{url} to return 200"), async || {
        let response = http.get(&url).timeout(Duration::from_secs(10)).send().await.ok()?;
        response.status().is_success().then_some(())
    })
    .await
}
