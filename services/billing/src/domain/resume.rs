//! Continues a payment from its saved status. The first authorization and capture normally bypass this.
//!
//! Retries, voids and the reconciler do not know the payment's status. So they read it, and
//! [`Operation::next`] decides what to do.

use timestamp::Timestamp;

use super::CRITICAL_SECTION;
use super::begin::BeginOutcome;
use super::error::PaymentError;
use super::payment::{Next, Operation, Payment, Status};
use super::payments::{Executed, Request};

impl Request {
    /// Executes any operation on a payment in any status. Fails with `InProgress` if another request holds
    /// the lease or writes first; the caller then tries again.
    pub(super) async fn resume(&self) -> Result<Executed, PaymentError> {
        // 1. Read the payment. It has one row, unless a race without a lock has inserted several.
        let rows = self.payments.store.find(&self.id).await?;

        // 2. Decide, and write the decision.
        let row = match self.operation.next(&rows, Timestamp::now())? {
            Next::Respond(row) => return Ok(Executed::Before(row)),
            Next::Create => match self.create_row().await? {
                BeginOutcome::Saved(row) => row,
                BeginOutcome::IdInUse | BeginOutcome::WriteRejected => return Err(PaymentError::InProgress),
            },
            Next::Write(row, status) => {
                self.fault_point(CRITICAL_SECTION).await?;
                self.update_row(Payment { status, ..row }.claimed()).await?
            }
        };

        // 3. Call the gateway.
        match (&self.operation, row.status) {
            (Operation::Void, Status::Capturing) => self.void_during_capture(row).await,
            _ => self.call_gateway(row).await,
        }
    }

    /// Handles a void for a payment whose capture has an unknown outcome.
    ///
    /// Captured money cannot be voided, so billing first repeats the capture. Its response decides the void's
    /// result.
    async fn void_during_capture(&self, row: Payment) -> Result<Executed, PaymentError> {
        match self.call_gateway(row.clone()).await {
            // The money is taken, so the void comes too late.
            Ok(Executed::Now(_captured)) => Err(PaymentError::Captured),
            // The gateway has already released the money, which is what the void wanted.
            Err(PaymentError::Voided) => Ok(Executed::Now(Payment { status: Status::Voided, ..row })),
            other => other,
        }
    }
}
