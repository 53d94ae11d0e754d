//! What inventory does only for the presenter, who can run a request step by step.
//!
//! Such a request stops at a *breakpoint* after each step of the critical section, and reports what it
//! has done. It keeps its lock meanwhile, possibly for minutes.

use std::time::{Duration, Instant};

use ticketing_types::CallContext;
use ticketing_types::stepping::Step;

use super::Inventory;
use super::cart::Stock;
use crate::store::HoldWrite;

/// How long a cart with several events waits for its locks while the presenter has breakpoints.
const WAIT_BESIDE_BREAKPOINTS: Duration = Duration::from_millis(250);

/// How long a request that runs step by step may repeat a refused write.
const RETRY_STEP_BY_STEP: Duration = Duration::from_secs(3600);

impl Inventory {
    /// Completes when a request must stop waiting for these locks. Without breakpoints, it never does.
    ///
    /// A cart with the events A and B waits in the queues of both. If the presenter holds the lock of A,
    /// that cart would also block all later buyers of B.
    pub(super) async fn must_give_way_to_presenter(&self, context: &CallContext, lock_names: &[String]) {
        if lock_names.len() <= 1 || context.is_step_by_step() {
            return std::future::pending().await;
        }
        loop {
            tokio::time::sleep(WAIT_BESIDE_BREAKPOINTS).await;
            if self.faults.has_breakpoints() {
                return;
            }
        }
    }
}

/// Returns how long a request may repeat a refused write. A presenter can talk for longer than its `deadline`.
pub(super) fn time_to_retry(context: &CallContext, deadline: Instant) -> Duration {
    if context.is_step_by_step() {
        RETRY_STEP_BY_STEP
    } else {
        deadline.saturating_duration_since(Instant::now())
    }
}

/// Describes the read of the critical section for a breakpoint.
pub(super) fn step_of_read(stock: &Stock) -> Step {
    Step::ReadStock { available: stock.available, version: stock.version }
}

/// Describes the write of the critical section for a breakpoint.
pub(super) fn step_of_write(write: &HoldWrite) -> Step {
    match write {
        HoldWrite::Written => Step::Written,
        HoldWrite::StaleToken(_) => Step::RefusedToken,
        HoldWrite::IdInUse | HoldWrite::StockChanged => Step::RefusedChange,
    }
}
