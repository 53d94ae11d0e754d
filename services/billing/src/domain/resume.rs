//! Continues a payment from its saved status. A purchase that succeeds at once does not come here.
//!
//! This is the path of a retry, of a void, and of the worker that repeats unanswered calls. They cannot
//! know how far the payment has come. So they read it, and [`Operation::next`] decides what to do.

use chrono::Utc;

use super::CRITICAL_SECTION;
use super::begin::Begun;
use super::error::PaymentError;
use super::payment::{Next, Operation, Payment, Status};
use super::payments::{Executed, Request};

impl Request {
    /// Executes any operation on a payment in any status. Fails with `InProgress` if another request
    /// writes first; the caller then tries again.
    pub(super) async fn resume(&self) -> Result<Executed, PaymentError> {
        // 1. Read the payment. It has one row, unless a race without a lock has inserted several.
        let rows = self.payments.store.find(&self.id).await?;

        // 2. Decide, and write the decision.
        let row = match self.operation.next(&rows, Utc::now())? {
            Next::Answer(row) => return Ok(Executed::Before(row)),
            Next::Create => match self.create_row().await? {
                Begun::Saved(row) => row,
                Begun::IdInUse | Begun::WriteRefused => return Err(PaymentError::InProgress),
            },
            Next::Write(row, status) => {
                self.fault_point(CRITICAL_SECTION).await?;
                self.update_row(Payment { status, ..row }.claimed()).await?
            }
        };

        // 3. Call the card gateway.
        match (&self.operation, row.status) {
            (Operation::Void, Status::Capturing) => self.void_during_capture(row).await,
            _ => self.call_gateway(row).await,
        }
    }

    /// Handles a void for a payment whose capture was sent, but got no answer.
    ///
    /// Money that is captured cannot be voided, so billing must learn what has happened. It sends the
    /// capture again, and the answer decides the result of the void.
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
