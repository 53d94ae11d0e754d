//! Waits until a service reports at `/readyz` that it can do its work.

use std::time::{Duration, Instant};

use anyhow::bail;

use crate::http_client;

/// The polling interval.
const EVERY: Duration = Duration::from_millis(50);

/// Waits until the service with this base URL is ready. The error says what is missing.
pub async fn wait(url: &str, within: Duration) -> anyhow::Result<()> {
    let http = http_client();
    let until = Instant::now() + within;
    loop {
        let missing = match http.get(format!("{url}/readyz")).timeout(within).send().await {
            Ok(answer) if answer.status().is_success() => return Ok(()),
            Ok(answer) => reason(answer.text().await.unwrap_or_default()),
            Err(error) => error.to_string(),
        };
        if Instant::now() >= until {
            bail!("not ready within {} s: {missing}", within.as_secs());
        }
        tokio::time::sleep(EVERY).await;
    }
}

/// Returns the details of the failed checks in a `/readyz` response, or the whole body if there are none.
fn reason(answer: String) -> String {
    let json: serde_json::Value = serde_json::from_str(&answer).unwrap_or_default();
    let checks = json["checks"].as_object().into_iter().flatten();
    let failed: Vec<_> =
        checks.filter_map(|(name, check)| Some(format!("{name}: {}", check["detail"].as_str()?))).collect();
    if failed.is_empty() { answer } else { failed.join("; ") }
}
