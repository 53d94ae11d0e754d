//! Batched capture: a background worker that captures the payments of sold purchases, many per call to
//! billing.
//!
//! A capture takes the money that is reserved on a card. The buyers already have their responses by then. If
//! a capture fails here, the recovery worker retries it individually.

use std::time::Duration;

use futures::future::join_all;
use ticketing_types::{CallContext, PaymentId, PaymentKey};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::domain::driver::Driver;
use crate::domain::purchase::Purchase;
use crate::domain::{Checkout, steps};

/// The queue's capacity. If the queue is full, each request captures its own payment.
pub const QUEUE_MAX: usize = 1000;

const BATCH_MAX: usize = 100;

/// The most concurrent calls. With only one, overload would fill the queue, and single captures cost far
/// more.
const CALLS_MAX: usize = 4;

/// The minimum wait for more purchases when a batch is not full.
const BATCHING_DELAY: Duration = Duration::from_millis(20);

/// The minimum interval between batches, unless the next one is full. A call costs five SQL statements,
/// however small its batch.
const CALL_INTERVAL: Duration = Duration::from_millis(100);

/// Runs until shutdown, and then drains the queue.
pub async fn run(checkout: Checkout, mut queue: mpsc::Receiver<Purchase>) {
    let mut batch = Vec::new();
    let mut calls = JoinSet::new();
    let mut next_call_at = Instant::now();
    loop {
        // 1. Wait for purchases.
        let received = tokio::select! {
            count = queue.recv_many(&mut batch, BATCH_MAX) => count,
            // A closed queue accepts no more purchases, but still yields those that it has.
            () = checkout.shutdown.cancelled(), if !queue.is_closed() => {
                queue.close();
                continue;
            }
        };
        // The queue is closed and empty.
        if received == 0 {
            return;
        }

        // 2. Let the batch fill up.
        if batch.len() < BATCH_MAX {
            sleep_until(next_call_at.max(Instant::now() + BATCHING_DELAY)).await;
        }
        next_call_at = Instant::now() + CALL_INTERVAL;
        while batch.len() < BATCH_MAX
            && let Ok(purchase) = queue.try_recv()
        {
            batch.push(purchase);
        }

        // 3. Call billing. If the next batch is already full, this worker is falling behind, so it lets
        //    calls overlap.
        let overlapping_max = if queue.len() >= BATCH_MAX { CALLS_MAX - 1 } else { 0 };
        calls.spawn(capture_batch(checkout.clone(), std::mem::take(&mut batch)));
        while calls.len() > overlapping_max {
            if let Some(Err(error)) = calls.join_next().await
                && let Ok(panic) = error.try_into_panic()
            {
                std::panic::resume_unwind(panic);
            }
        }
    }
}

async fn capture_batch(checkout: Checkout, mut batch: Vec<Purchase>) {
    // A call has only one `Payment-Key` header, so split the batch by that setting.
    for &payment_key in PaymentKey::ALL {
        let purchases = batch.extract_if(.., |purchase| purchase.terms.payment_key == payment_key).collect();
        capture(&checkout, payment_key, purchases).await;
    }
}

/// Captures these purchases' payments in one call. Leaves any that fail to the recovery worker.
async fn capture(checkout: &Checkout, payment_key: PaymentKey, purchases: Vec<Purchase>) {
    if purchases.is_empty() {
        return;
    }

    let context = &CallContext { payment_key: Some(payment_key), ..CallContext::default() };
    let payment_ids = purchases.iter().map(|purchase| purchase.id.payment()).collect();
    let captured_ids = match steps::upstream(checkout, context).capture_all(payment_ids).await {
        Ok(response) => response.payment_ids,
        // When the whole shop stops, billing may be gone first.
        Err(error) if checkout.shutdown.is_cancelled() => {
            tracing::info!(%error, "stopping with uncaptured payments; a worker will capture them");
            Vec::new()
        }
        Err(error) => {
            let trace_ids = join_trace_ids(&purchases);
            tracing::warn!(%error, trace.ids = trace_ids, "payments are captured one by one");
            Vec::new()
        }
    };

    let saves = purchases.into_iter().map(|purchase| save_result(checkout, purchase, &captured_ids));
    join_all(saves).await;
}

/// Completes the purchase if its payment was captured. Otherwise releases it to the recovery worker.
async fn save_result(checkout: &Checkout, purchase: Purchase, captured_ids: &[PaymentId]) {
    let mut driver = Driver::new(checkout, purchase, CallContext::default(), Instant::now().into());
    if captured_ids.contains(&driver.purchase.id.payment()) {
        driver.purchase.saga.record(steps::done(None));
        // No step is left, so this only saves the purchase.
        driver.run().await;
    } else {
        driver.give_up().await;
    }
}

/// Returns the purchases' trace ids, separated by spaces.
fn join_trace_ids(purchases: &[Purchase]) -> String {
    let traceparents = purchases.iter().filter_map(|purchase| purchase.terms.traceparent.as_deref());
    let trace_ids: Vec<_> = traceparents.filter_map(service_core::trace_context::trace_id).collect();
    trace_ids.join(" ")
}
