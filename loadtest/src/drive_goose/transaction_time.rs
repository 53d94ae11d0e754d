//! Reports to goose how long the transaction "buy a ticket" took.
//!
//! goose would time the whole function of a user. But the buyer of a last seat first waits for a rival, and
//! that wait would look like a slow shop. So goose's own timing is switched off, and it gets the time of the
//! purchase from here.

use std::time::Instant;

use goose::logger::GooseLog;
use goose::metrics::{GooseMetric, TransactionMetric};
use goose::prelude::*;
use serde_json::json;

/// The name of the one transaction of a sale.
pub(crate) const TRANSACTION: &str = "buy a ticket";

/// Reports a transaction that has begun at this moment, and ends now.
pub(crate) fn report(user: &GooseUser, began: Instant) {
    let took = began.elapsed();
    // goose has no public constructor for this type.
    let fields = json!({
        "elapsed": began.saturating_duration_since(user.started).as_millis() as u64,
        "scenario_index": 0,
        "transaction_index": 0,
        "name": TRANSACTION,
        "run_time": took.as_millis() as u64,
        "run_time_fraction_us": took.subsec_micros() % 1000,
        "success": true,
        "user": user.weighted_users_index,
    });
    let metric: TransactionMetric = serde_json::from_value(fields).expect("these are the fields of goose");
    // A channel is closed only if goose has ended, and then no figure is needed.
    if let Some(logger) = user.logger.as_ref()
        && user.config.transaction_log.is_some()
    {
        let _ = logger.send(Some(GooseLog::Transaction(metric.clone())));
    }
    if let Some(metrics) = &user.metrics_channel {
        let _ = metrics.send(GooseMetric::Transaction(metric));
    }
}
