//! Startup checks: waits until all instances are ready and the lock cluster has a leader, and rejects a
//! default strategy that cannot work.

use std::time::Duration;

use service_core::retries::Attempts;

use crate::ShopConfig;

/// How long to wait for the default strategy's server to grant a lock. It may still be starting up.
const SERVER_TIMEOUT: Duration = Duration::from_secs(5);

/// Checks that the default locking strategy has the settings it needs, and that its external server, such as
/// Redis, responds. Creates no data.
pub(crate) async fn check_strategy(config: &ShopConfig) -> anyhow::Result<()> {
    let inventory::Config { service, guard, .. } = config.inventory(0);
    guard.check(&service.database_url)?;
    let Some(probe) = guard.server_probe("start")? else { return Ok(()) };

    let mut attempts = Attempts::within(SERVER_TIMEOUT);
    loop {
        let result = probe.clone().run().await;
        if result.is_ok() || !attempts.again().await {
            return result;
        }
    }
}
