//! Writes one line into the log every few seconds while the entrance refuses buyers. A line for each buyer
//! would flood the log, and take time from the purchases.

use std::time::Duration;

use tokio::time::sleep;

use crate::domain::Checkout;

const REPORT_EVERY: Duration = Duration::from_secs(5);

/// Works until the shutdown.
pub(crate) async fn report(Checkout { entrance, shutdown, .. }: Checkout, instance: String) {
    let mut reported = 0;
    while shutdown.run_until_cancelled(sleep(REPORT_EVERY)).await.is_some() {
        let refused = entrance.refused() - reported;
        reported += refused;
        if refused > 0 {
            tracing::warn!(
                service.instance = %instance,
                waiting = entrance.waiting(),
                refused,
                "more buyers have come than the shop can serve; the refused ones must retry"
            );
        }
    }
}
