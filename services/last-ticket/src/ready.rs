//! Waits until a purchase would succeed: all instances are ready, and the lock cluster has a leader. Refuses a
//! strategy with which none would.

use std::time::{Duration, Instant};

use anyhow::bail;
use service_kit::Attempts;

use crate::SuiteConfig;

/// Pause between two questions to the front door.
const EVERY: Duration = Duration::from_millis(50);

/// How long the server of the default strategy may take to grant a lock. It may have been started together with the shop.
const SERVER_WITHIN: Duration = Duration::from_secs(5);

/// Checks that the shop has the server of its default strategy, and that this server answers. Creates no data.
pub(crate) async fn check_strategy(config: &SuiteConfig) -> anyhow::Result<()> {
    let inventory::Config { service, guard, .. } = config.inventory(0);
    guard.check(&service.database_url)?;
    let Some(probe) = guard.server_probe("start")? else { return Ok(()) };
    let mut attempts = Attempts::within(SERVER_WITHIN);
    loop {
        let probed = probe.clone().run().await;
        if probed.is_ok() || !attempts.again().await {
            return probed;
        }
    }
}

/// Waits until the front door, or another part, is ready. The error says what is missing.
pub async fn wait(front_door: &str, within: Duration) -> anyhow::Result<()> {
    let http = service_kit::http_client();
    let until = Instant::now() + within;
    loop {
        let missing = match http.get(format!("{front_door}/readyz")).timeout(within).send().await {
            Ok(answer) if answer.status().is_success() => return Ok(()),
            Ok(answer) => answer.text().await.unwrap_or_default(),
            Err(error) => error.to_string(),
        };
        if Instant::now() >= until {
            bail!("not ready within {} s: {missing}", within.as_secs());
        }
        tokio::time::sleep(EVERY).await;
    }
}
