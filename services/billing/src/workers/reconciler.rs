//! The reconciler: repeats the gateway call for payments and refunds whose outcome has been unknown for too
//! long.
//!
//! It always derives the idempotency key from the id. If the original request used random keys (the unsafe
//! `Payment-Key: fresh`), the gateway cannot recognize the repeat, and may charge the card again.
//!
//! A failing call must not starve the others. A payment moves to the back of the queue, because each attempt
//! updates its row. A refund is rescheduled with exponential backoff.

use std::ops::Range;
use std::time::Duration;

use service_core::retries::backoff_after;
use service_kit::tasks::repeat;
use ticketing_types::{CallContext, ChargeStrategy, PaymentKey};
use timestamp::Timestamp;
use tokio_util::sync::CancellationToken;

use crate::domain::error::PaymentError;
use crate::domain::payment::Operation;
use crate::domain::{Payments, Terms};

/// The most payments, and the most refunds, that one scan reads.
const BATCH_MAX: i64 = 64;
/// The longest backoff between two attempts of a refund.
const BACKOFF_MAX: Duration = Duration::from_secs(300);

#[derive(Debug, Clone)]
pub(crate) struct Reconciler {
    pub(crate) payments: Payments,
    /// How long a row must be unchanged before the reconciler takes it over.
    pub(crate) stale_after: Duration,
    pub(crate) scan_interval: Duration,
}

impl Reconciler {
    /// Runs until `shutdown` is cancelled.
    pub(crate) async fn run(self, shutdown: CancellationToken) {
        let reconciler = &self;
        repeat(self.scan_interval, shutdown, move || reconciler.scan()).await;
    }

    async fn scan(&self) -> Result<(), PaymentError> {
        // Skip recently written rows, whose requests may still be running. The range has an upper bound
        // because a timestamp far in the future means that the clock was set back. Such a row is stale too.
        let recent = (Timestamp::now() - self.stale_after)..(Timestamp::now() + self.stale_after);

        let payments_result = self.reconcile_payments(&recent).await;
        // Reconcile the refunds even if a payment has failed.
        self.reconcile_refunds(&recent).await?;
        payments_result
    }

    /// Repeats the pending call of each stale payment.
    async fn reconcile_payments(&self, recent: &Range<Timestamp>) -> Result<(), PaymentError> {
        for row in self.payments.store.unfinished_payments(recent, BATCH_MAX).await? {
            // The row exists, so no lock is needed.
            let terms = Terms {
                context: CallContext::default(),
                charge_strategy: ChargeStrategy::Unique,
                payment_key: PaymentKey::Stable,
            };
            let operation = Operation::Reconcile { attempt_id: row.attempt_id };
            let result = self.payments.run(terms, row.payment_id, operation).await;
            // An outage of the gateway or the database would fail the remaining payments too.
            if let Err(error @ (PaymentError::Unknown | PaymentError::Database(_))) = result {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Resends each stale refund that is due. The first one that the gateway leaves unresolved is postponed,
    /// and ends the scan.
    async fn reconcile_refunds(&self, recent: &Range<Timestamp>) -> Result<(), PaymentError> {
        // Skip refunds whose next attempt is in this range. No backoff ends later than that, unless the clock
        // was set back.
        let postponed = Timestamp::now()..recent.end + BACKOFF_MAX;
        for refund in self.payments.store.pending_refunds(recent, &postponed, BATCH_MAX).await? {
            match self.payments.send_refund(&CallContext::default(), refund.clone()).await {
                Err(
                    error @ (PaymentError::Unknown
                    | PaymentError::RefundMismatch
                    | PaymentError::GatewayRefused(_)),
                ) => {
                    let failures = refund.tries.unsigned_abs() + 1;
                    let backoff = backoff_after(failures, self.stale_after, BACKOFF_MAX);
                    self.payments.store.postpone_refund(&refund, Timestamp::now() + backoff).await?;
                    return Err(error);
                }
                Err(error @ PaymentError::Database(_)) => return Err(error),
                // The refund has ended: the gateway executed it, or rejected its amount.
                _ => {}
            }
        }
        Ok(())
    }
}
