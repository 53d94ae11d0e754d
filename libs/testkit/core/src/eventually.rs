//! Waits until a condition is true, and fails with its name if it is not true in time.

use std::time::{Duration, Instant};

/// How long a test waits for something that must happen. Only a failing test waits this long, so it can be
/// generous enough for the slowest step on a busy machine.
pub const DEADLINE: Duration = Duration::from_secs(180);
/// The first pause between two checks. Most conditions are true very soon.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// The longest pause between two checks.
const PAUSE_MAX: Duration = Duration::from_millis(100);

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
/// If nothing was found within the time. The message contains `what`.
pub async fn eventually<T>(within: Duration, what: &str, check: impl AsyncFnMut() -> Option<T>) -> T {
    match found_within(within, check).await {
        Some(found) => found,
        None => panic!("timed out after {within:?} waiting for: {what}"),
    }
}

/// Like [`eventually()`], but returns `None` on timeout.
pub async fn found_within<T>(within: Duration, mut check: impl AsyncFnMut() -> Option<T>) -> Option<T> {
    let started = Instant::now();
    let mut pause = PAUSE_MIN;
    loop {
        // `check` itself may hang.
        let left = within.saturating_sub(started.elapsed());
        match tokio::time::timeout(left, check()).await {
            Ok(Some(found)) => return Some(found),
            Ok(None) if started.elapsed() < within => {}
            Ok(None) | Err(_) => return None,
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Waits until `GET <base_url>/readyz` returns 200.
///
/// # Panics
/// If it does not within the time.
pub async fn wait_ready(within: Duration, base_url: &str) {
    let http = service_kit::http_client();
    let url = format!("{base_url}/readyz");
    eventually(within, &format!("{url} to return 200"), async || {
        let response = http.get(&url).timeout(Duration::from_secs(10)).send().await.ok()?;
        response.status().is_success().then_some(())
    })
    .await
}
