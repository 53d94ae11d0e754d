//! Reports the duration of the "buy a ticket" transaction to goose.
//!
//! goose would time the whole transaction function. But the buyer of a last seat first waits for a second
//! buyer to compete with, which would look like a slow shop. So `loadtest sale` disables goose's own timing,
//! and this module reports only the purchase time.

use std::time::Instant;

use goose::logger::GooseLog;
use goose::metrics::{GooseMetric, TransactionMetric};
use goose::prelude::*;
use serde_json::json;

/// The name of a sale's only transaction.
pub(crate) const TRANSACTION: &str = "buy a ticket";

/// Reports a transaction that ran from `started_at` until now.
pub(crate) fn report(user: &GooseUser, started_at: Instant) {
    let duration = started_at.elapsed();
    // goose has no public constructor for this type.
    let fields = json!({
        "elapsed": started_at.saturating_duration_since(user.started).as_millis() as u64,
        "scenario_index": 0,
        "transaction_index": 0,
        "name": TRANSACTION,
        "run_time": duration.as_millis() as u64,
        "run_time_fraction_us": duration.subsec_micros() % 1000,
        "success": true,
        "user": user.weighted_users_index,
    });
    let metric: TransactionMetric =
        serde_json::from_value(fields).expect("the fields match goose's `TransactionMetric`");

    // Sending fails only after goose has stopped, when the metric is no longer needed.
    if let Some(logger) = user.logger.as_ref()
        && user.config.transaction_log.is_some()
    {
        let _ = logger.send(Some(GooseLog::Transaction(metric.clone())));
    }
    if let Some(metrics) = &user.metrics_channel {
        let _ = metrics.send(GooseMetric::Transaction(metric));
    }
}
