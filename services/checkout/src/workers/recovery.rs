//! The recovery worker: resumes purchases whose driver has crashed or run out of time.
//!
//! A *driver* runs one purchase's steps, and holds a lease on it. This worker scans for unfinished purchases
//! with an expired lease, claims them one by one, and runs a driver for each. Several instances may find the
//! same purchase, but only one gets its lease. The steps since the last save are repeated with the same ids.
//!
//! If a step has no result, the driver stops, and the purchase is retried later with exponential backoff.

use std::time::{Duration, Instant};

use rand::seq::SliceRandom as _;
use service_core::log_rules::CONTEXT;
use ticketing_types::CallContext;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};
use tracing::Instrument as _;

use crate::domain::driver::Driver;
use crate::domain::purchase::Purchase;
use crate::domain::{Checkout, deferred_capture};

/// The most purchases that one scan reads.
const SCAN_LIMIT: u32 = 256;

/// The recovery worker of one instance.
#[derive(Debug)]
pub struct Recovery {
    checkout: Checkout,
    scan_interval: Duration,
    drivers_max: usize,
    drivers: JoinSet<()>,
}

impl Recovery {
    pub fn new(checkout: Checkout, scan_interval: Duration, drivers_max: usize) -> Self {
        Self { checkout, scan_interval, drivers_max, drivers: JoinSet::new() }
    }

    /// Runs until shutdown, then gives the running drivers a grace period to finish.
    pub async fn run(mut self) {
        let shutdown = self.checkout.shutdown.clone();
        let mut ticks = interval(self.scan_interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let scans = async {
            loop {
                ticks.tick().await;
                if let Err(error) = self.scan().await {
                    tracing::warn!(%error, "cannot look for unfinished purchases; the next look tries again");
                }
            }
        };
        shutdown.run_until_cancelled(scans).await;

        _ = tokio::time::timeout(service_kit::server::DRAIN, self.drivers.join_all()).await;
    }

    /// For tests: scans and awaits the drivers until a scan claims nothing. Returns the number of drivers
    /// that ran.
    pub async fn run_once(&mut self) -> sqlx::Result<usize> {
        let mut resumed = 0;
        loop {
            let claimed = self.scan().await?;
            while self.drivers.join_next().await.is_some() {}
            resumed += claimed;
            if claimed == 0 {
                return Ok(resumed);
            }
        }
    }

    /// Claims purchases whose lease has expired, and spawns a driver for each. Returns their number.
    async fn scan(&mut self) -> sqlx::Result<usize> {
        // Remove finished drivers, so that they do not count against the limit.
        while self.drivers.try_join_next().is_some() {}

        let mut ids = self.checkout.store.stale(SCAN_LIMIT).await?;
        // Other instances read the same list, so shuffle it to reduce contention.
        ids.shuffle(&mut rand::rng());

        let mut claimed = 0;
        for id in ids {
            if self.drivers.len() >= self.drivers_max {
                self.drivers.join_next().await;
            }
            let Some(purchase) = self.checkout.store.claim(&id).await? else { continue };
            tracing::info!(
                service.instance = self.checkout.guards.instance(),
                purchase.id = %id,
                step = ?purchase.saga.state(),
                "continues an unfinished purchase"
            );
            self.spawn_driver(purchase);
            claimed += 1;
        }
        Ok(claimed)
    }

    fn spawn_driver(&mut self, purchase: Purchase) {
        let id = &purchase.id;
        let trace_id = purchase.terms.traceparent.as_deref().and_then(service_core::trace_context::trace_id);
        let span = tracing::error_span!(target: CONTEXT, "recovery", purchase.id = %id, trace.id = trace_id);

        let checkout = self.checkout.clone();
        let drive = async move {
            // The driver gets no time for retries. A later scan retries a step that has no result.
            let deadline = Instant::now();
            let mut driver = Driver::new(&checkout, purchase, CallContext::default(), deadline);
            deferred_capture::drive(&mut driver).await;
        };
        self.drivers.spawn(drive.instrument(span));
    }
}
