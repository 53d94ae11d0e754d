//! Continues purchases whose driver has crashed or run out of time.
//!
//! The worker looks for unfinished purchases whose claim has run out, claims them one by one, and drives each
//! as its request would have. The workers of all instances may find the same purchases; the claim decides.
//! The steps since the last save are repeated, with the same ids.
//!
//! A step without an answer ends the drive. The purchase is then left alone, each time twice as long.

use std::time::{Duration, Instant};
use ticketing_types::CallContext;

use rand::seq::SliceRandom as _;
use service_kit::{telemetry::CONTEXT, traces};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};
use tracing::Instrument as _;

use crate::domain::driver::Driver;
use crate::domain::{Checkout, deferred_capture};

/// Purchases that one look reads.
const LOOK_LIMIT: u32 = 256;

#[derive(Debug)]
pub struct Recovery {
    checkout: Checkout,
    every: Duration,
    /// How many purchases it drives at once.
    parallel: usize,
    drives: JoinSet<()>,
}

impl Recovery {
    pub fn new(checkout: Checkout, every: Duration, parallel: usize) -> Self {
        Self { checkout, every, parallel, drives: JoinSet::new() }
    }

    /// Works until the shutdown, and then waits for the drives in progress.
    pub async fn run(mut self) {
        let shutdown = self.checkout.shutdown.clone();
        let mut ticks = interval(self.every);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let looks = async {
            loop {
                ticks.tick().await;
                if let Err(error) = self.look().await {
                    tracing::warn!(%error, "cannot look for unfinished purchases; the next look tries again");
                }
            }
        };
        shutdown.run_until_cancelled(looks).await;
        _ = tokio::time::timeout(service_kit::server::DRAIN, self.drives.join_all()).await;
    }

    /// Looks until nothing is left to continue, and waits for the drives. Returns how many there were. For
    /// tests.
    pub async fn run_once(&mut self) -> sqlx::Result<usize> {
        let mut continued = 0;
        loop {
            let now = self.look().await?;
            while self.drives.join_next().await.is_some() {}
            continued += now;
            if now == 0 {
                return Ok(continued);
            }
        }
    }

    async fn look(&mut self) -> sqlx::Result<usize> {
        while self.drives.try_join_next().is_some() {}
        let mut ids = self.checkout.store.stale(LOOK_LIMIT).await?;
        // The other instances look at the same list, and should begin with other purchases.
        ids.shuffle(&mut rand::rng());
        let mut continued = 0;
        for id in ids {
            if self.drives.len() >= self.parallel {
                self.drives.join_next().await;
            }
            let Some(purchase) = self.checkout.store.claim(&id).await? else { continue };
            tracing::info!(
                purchase.id = %id,
                step = ?purchase.saga.state(),
                "continues an unfinished purchase"
            );
            let checkout = self.checkout.clone();
            let trace_id = purchase.terms.traceparent.as_deref().and_then(traces::trace_id);
            let span =
                tracing::error_span!(target: CONTEXT, "recovery", purchase.id = %id, trace.id = trace_id);
            let drive = async move {
                let mut driver = Driver::new(&checkout, purchase, CallContext::default(), Instant::now());
                deferred_capture::drive(&mut driver).await;
            };
            self.drives.spawn(drive.instrument(span));
            continued += 1;
        }
        Ok(continued)
    }
}
