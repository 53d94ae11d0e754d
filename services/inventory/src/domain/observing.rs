//! Instruments inventory's critical section for live demonstrations, the log, the metrics and the audit.
//!
//! A presenter can run a request step by step. The request then stops at a *breakpoint* after each step, and
//! can keep its lock for minutes. [`attempts_until`] and [`Inventory::abort_wait_for_breakpoints`] allow for
//! such pauses.

use std::sync::Arc;
use std::time::{Duration, Instant};

use guard::{Entry, ObservedSection, ObservedWrite, Observer, WriteRule};
use service_core::retries::Attempts;
use ticketing_types::inventory::HoldView;
use ticketing_types::log_purchase;
use ticketing_types::stepping::Step;
use ticketing_types::{CallContext, EventId};

use super::cart::CartEvent;
use super::error::{InventoryError, NotPlaced};
use super::request::HoldRequest;
use super::{CRITICAL_SECTION, Inventory};
use crate::store::{HoldWrite, statement};

/// Describes this critical section to its [`Observer`].
const SECTION: ObservedSection =
    ObservedSection { fault_point: CRITICAL_SECTION, has_breakpoints: true, write_statement: statement };

/// How often a cart that waits for several locks checks for breakpoints. If any are set, it stops waiting.
const BREAKPOINT_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How long a step-by-step request may retry a rejected write.
const STEP_BY_STEP_RETRY_TIMEOUT: Duration = Duration::from_secs(3600);

impl Inventory {
    /// Returns the observer that the critical section calls after each step.
    pub(super) fn observer<'a>(&'a self, request: &'a HoldRequest) -> Observer<'a> {
        Observer::new(SECTION, &self.faults, &request.context, request.first_event().as_str())
    }

    /// Returns a function that logs the hold. It runs after the section, so it does not prolong the lock.
    pub(super) fn hold_logger(
        &self,
        request: &Arc<HoldRequest>,
        entry: &Entry,
    ) -> impl FnOnce(&HoldView) + use<> {
        let instance = self.guards.instance().to_owned();
        let request = request.clone();
        let token = entry.fencing_token();
        move |hold| {
            log_purchase!(
                INFO,
                instance,
                request.context.trace_id(),
                buyer = request.body.buyer.as_str(),
                event = request.first_event().as_str(),
                read = hold.timings.available_read,
                strategy = request.strategy.name(),
                token,
                lock_wait_ms = request.strategy.takes_lock().then_some(hold.timings.lock_wait_ms as u64),
                "seats held"
            );
        }
    }

    /// Logs a write that was rejected because the stock changed after its read. Unlike a stale write, that is
    /// routine for strategies without a lock, so the line is rate-limited.
    pub(super) fn log_write_conflict(&self, request: &HoldRequest, entry: &Entry) {
        log_purchase!(
            INFO,
            self.guards.instance(),
            request.context.trace_id(),
            buyer = request.body.buyer.as_str(),
            // In a cart, any event's stock may have changed.
            event = (request.body.items.lines().len() == 1).then(|| request.first_event().as_str()),
            reason = "stock-changed",
            strategy = request.strategy.name(),
            token = entry.fencing_token(),
            "write rejected"
        );
    }

    /// Logs a write that was rejected after its lock was lost, counts it for the audit, and returns its
    /// error.
    pub(super) async fn reject_stale_write(&self, request: &HoldRequest, event_id: &EventId) -> NotPlaced {
        let token = request.fencing_token.get().copied();
        let (reason, newer_token) = match self.store.newer_token(event_id, token).await {
            Ok(Some(newer_token)) => ("old-token", Some(newer_token)),
            Ok(None) => ("version-changed", None),
            Err(_) => ("unknown", None),
        };
        tracing::warn!(
            service.instance = self.guards.instance(),
            buyer = request.body.buyer.as_str(),
            event = %event_id,
            reason,
            token,
            newer_token,
            "stale write rejected"
        );
        if let Err(error) = self.store.count_stale_token(event_id).await {
            tracing::error!(%error, event = %event_id, "a refused token could not be counted");
        }
        InventoryError::StaleToken(event_id.clone()).into()
    }

    /// Completes if a breakpoint is set while an ordinary request is waiting for several locks.
    ///
    /// A cart with the events A and B waits in the queues of both. If the presenter holds the lock of A,
    /// that cart would also block all later buyers of B.
    pub(super) async fn abort_wait_for_breakpoints(&self, context: &CallContext, lock_names: &[String]) {
        if lock_names.len() <= 1 || context.is_step_by_step() {
            return std::future::pending().await;
        }
        loop {
            tokio::time::sleep(BREAKPOINT_POLL_INTERVAL).await;
            if self.faults.has_breakpoints() {
                return;
            }
        }
    }
}

/// Returns the retry budget for a rejected write. A step-by-step request ignores `deadline`, because the
/// presenter can pause it for longer.
pub(super) fn attempts_until(deadline: Instant, request: &HoldRequest) -> Attempts {
    if request.context.is_step_by_step() {
        Attempts::within(STEP_BY_STEP_RETRY_TIMEOUT)
    } else {
        Attempts::within(deadline.saturating_duration_since(Instant::now()))
    }
}

/// Describes the read for a breakpoint. The presenter's page shows only the first event of a cart.
pub(super) fn describe_read(cart: &[CartEvent<'_>]) -> Step {
    let stock = &cart[0].stock;
    Step::ReadStock { available: stock.available, version: stock.version }
}

impl ObservedWrite for HoldWrite {
    fn is_refused_by_rule(&self) -> bool {
        matches!(self, Self::StaleToken(_) | Self::StockChanged)
    }

    fn step(&self, _rule: WriteRule) -> Step {
        match self {
            Self::Written => Step::Written,
            Self::StaleToken(_) => Step::RefusedToken,
            Self::IdInUse | Self::StockChanged => Step::RefusedChange,
        }
    }
}
