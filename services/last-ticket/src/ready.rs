//! Waits until a purchase would succeed: all instances are ready, and the lock cluster has a leader. Refuses
//! a strategy with which none would.

use std::time::Duration;

use service_kit::Attempts;
pub use service_kit::ready::wait;

use crate::ShopConfig;

/// How long the server of the default strategy may take to grant a lock. It may have been started together
/// with the shop.
const SERVER_WITHIN: Duration = Duration::from_secs(5);

/// Checks that the shop has the server of its default strategy, and that this server answers. Creates no
/// data.
pub(crate) async fn check_strategy(config: &ShopConfig) -> anyhow::Result<()> {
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
