//! Waits until a service reports at `/readyz` that it can do its work.

use std::time::{Duration, Instant};

use anyhow::anyhow;
use backon::{ConstantBuilder, Retryable as _};

use crate::connecting::client::http_client;
use crate::connecting::response_body;

const POLLING: ConstantBuilder =
    ConstantBuilder::new().with_delay(Duration::from_millis(50)).without_max_times();

/// Waits until the service with this base URL is ready. The error says what is missing.
pub async fn wait(url: &str, timeout: Duration) -> anyhow::Result<()> {
    let http = http_client();
    let deadline = Instant::now() + timeout;
    let attempt = || check(&http, url, timeout);
    let result = attempt.retry(POLLING).when(|_| Instant::now() < deadline).await;
    result.map_err(|reason| anyhow!("not ready within {} s: {reason}", timeout.as_secs()))
}

/// Asks the service with this base URL once whether it is ready. The error says what is missing.
pub async fn check(http: &reqwest::Client, url: &str, timeout: Duration) -> Result<(), String> {
    match http.get(format!("{url}/readyz")).timeout(timeout).send().await {
        Ok(response) if response.status().is_success() => Ok(()),
        Ok(response) => {
            Err(response_body::text(response).await.map_or_else(|error| error.to_string(), failure_details))
        }
        Err(error) => Err(crate::connecting::client::causes(&error)),
    }
}

/// Returns the details of the failed checks in a `/readyz` response, or the whole body if there are none.
fn failure_details(body: String) -> String {
    let json: serde_json::Value = serde_json::from_str(&body).unwrap_or_default();
    let Some(checks) = json["checks"].as_object() else { return body };

    let mut failures = Vec::new();
    for (name, check) in checks {
        // Only a failed check has a detail.
        if let Some(detail) = check["detail"].as_str() {
            failures.push(format!("{name}: {detail}"));
        }
    }
    if failures.is_empty() { body } else { failures.join("; ") }
}
