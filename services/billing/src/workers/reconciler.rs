//! The reconciler: repeats the gateway call for payments and refunds whose outcome has been unknown for too
//! long.
//!
//! It always uses the stable idempotency key. If the request used fresh keys, the gateway has not seen that
//! key, so the reconciler can charge the card once more.
//!
//! A failing call must not starve the others. A payment moves to the back of the queue, because each attempt
//! updates its row. A refund is rescheduled with exponential backoff.

use std::ops::Range;
use std::time::Duration;

use chrono::{DateTime, Utc};
use service_kit::pause_after;
use service_kit::repeat;
use ticketing_types::{CallContext, ChargeStrategy, PaymentKey};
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
    pub(crate) every: Duration,
}

impl Reconciler {
    /// Runs until `shutdown` is cancelled.
    pub(crate) async fn run(self, shutdown: CancellationToken) {
        let reconciler = &self;
        repeat(self.every, shutdown, move || reconciler.reconcile()).await;
    }

    async fn reconcile(&self) -> Result<(), PaymentError> {
        // A row dated after this range was written before the clock was set back, so treat it as stale.
        let recent = Utc::now() - self.stale_after..Utc::now() + self.stale_after;
        let payments = self.reconcile_payments(&recent).await;
        // Reconcile the refunds even if a payment has failed.
        self.reconcile_refunds(&recent).await.and(payments)
    }

    /// Stops early if the gateway does not respond, because the next payment would wait just as long.
    async fn reconcile_payments(&self, recent: &Range<DateTime<Utc>>) -> Result<(), PaymentError> {
        for row in self.payments.store.unfinished_payments(recent, BATCH_MAX).await? {
            // The row exists, so no lock is needed.
            let terms = Terms {
                context: CallContext::default(),
                charge_strategy: ChargeStrategy::Unique,
                payment_key: PaymentKey::Stable,
            };
            let operation = Operation::Reconcile { attempt_id: row.attempt_id };
            // Any other result concerns only this payment, so the scan continues.
            if let Err(error @ (PaymentError::Unknown | PaymentError::Database(_))) =
                self.payments.run(terms, row.payment_id, operation).await
            {
                return Err(error);
            }
        }
        Ok(())
    }

    async fn reconcile_refunds(&self, recent: &Range<DateTime<Utc>>) -> Result<(), PaymentError> {
        let postponed = Utc::now()..recent.end + BACKOFF_MAX;
        for refund in self.payments.store.pending_refunds(recent, &postponed, BATCH_MAX).await? {
            match self.payments.send_refund(&CallContext::default(), refund.clone()).await {
                Err(
                    PaymentError::Unknown | PaymentError::RefundMismatch | PaymentError::GatewayRefused(_),
                ) => {
                    let pause = pause_after(refund.tries.unsigned_abs() + 1, self.stale_after, BACKOFF_MAX);
                    self.payments.store.postpone_refund(&refund, Utc::now() + pause).await?;
                    return Err(PaymentError::Unknown);
                }
                Err(error @ PaymentError::Database(_)) => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }
}
