//! Settles payments and refunds whose outcome has been unknown for too long: repeats the call to the card
//! gateway.
//!
//! The worker always uses the stable payment key. After fresh keys this is one more new key to the gateway,
//! so a payment can be charged once more: the bug of fresh keys does not end with the request.
//!
//! A call without an answer must not delay the others. A payment moves to the end of the queue, because its
//! row is written again. A refund gets a time for its next try, each time twice as far away.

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

/// Payments, and refunds, that one round reads.
const BATCH_MAX: i64 = 64;
/// The longest pause between two tries of a refund.
const PAUSE_MAX: Duration = Duration::from_secs(300);

#[derive(Debug, Clone)]
pub(crate) struct Settler {
    pub(crate) payments: Payments,
    /// The age at which an unknown outcome is settled here.
    pub(crate) stale_after: Duration,
    pub(crate) every: Duration,
}

impl Settler {
    /// Runs until `shutdown` is cancelled.
    pub(crate) async fn run(self, shutdown: CancellationToken) {
        let settler = &self;
        repeat(self.every, shutdown, move || settler.settle()).await;
    }

    async fn settle(&self) -> Result<(), PaymentError> {
        // A row with a later time was written before the clock was set back, and its age is unknown.
        let recent = Utc::now() - self.stale_after..Utc::now() + self.stale_after;
        let payments = self.settle_payments(&recent).await;
        // A payment without an answer must not keep the refunds waiting.
        self.settle_refunds(&recent).await.and(payments)
    }

    /// Ends early if the gateway does not answer: the next payment would wait just as long.
    async fn settle_payments(&self, recent: &Range<DateTime<Utc>>) -> Result<(), PaymentError> {
        for row in self.payments.store.unfinished_payments(recent, BATCH_MAX).await? {
            // The row exists, so settling it needs no lock.
            let terms = Terms {
                context: CallContext::default(),
                charge_strategy: ChargeStrategy::Unique,
                payment_key: PaymentKey::Stable,
            };
            let operation = Operation::Settle { attempt_id: row.attempt_id };
            // Otherwise it is settled, or another request works on it.
            if let Err(error @ (PaymentError::Unknown | PaymentError::Database(_))) =
                self.payments.run(terms, row.payment_id, operation).await
            {
                return Err(error);
            }
        }
        Ok(())
    }

    async fn settle_refunds(&self, recent: &Range<DateTime<Utc>>) -> Result<(), PaymentError> {
        let postponed = Utc::now()..recent.end + PAUSE_MAX;
        for refund in self.payments.store.pending_refunds(recent, &postponed, BATCH_MAX).await? {
            match self.payments.settle_refund(&CallContext::default(), refund.clone()).await {
                Err(
                    PaymentError::Unknown | PaymentError::RefundMismatch | PaymentError::GatewayRefused(_),
                ) => {
                    let pause = pause_after(refund.tries.unsigned_abs() + 1, self.stale_after, PAUSE_MAX);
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
