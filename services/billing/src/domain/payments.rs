//! Executes a request for one payment.
//!
//! To *authorize* is to reserve money on a card. To *capture* is to take that money, and to *void* is
//! to release it. Each of them has the same three steps:
//!
//! 1. Write in the payment's row which call comes next, for example with the status `capturing`.
//! 2. Call the card gateway (`calls.rs`). No lock or transaction is held meanwhile.
//! 3. Record the answer. If a crash prevents that, a worker *settles* the payment: it repeats the call.
//!
//! Step 1 also writes a *claim*: a note that a task works on this row, and until when. Other requests
//! then wait for its result. This file has the usual cases, and `resume.rs` has all others.

use std::slice;
use std::time::Duration;

use guard::ClientConnection;
use service_kit::Attempts;
use ticketing_types::PaymentId;

use super::begin::Begun;
use super::error::PaymentError;
use super::lease;
use super::payment::{Operation, Payment};
use super::{CRITICAL_SECTION, Payments, Terms};

/// How long a request waits for another request that works on its payment, before the answer is 503.
const CLAIM_WAIT: Duration = Duration::from_secs(4);

/// The payment after an operation that has succeeded.
pub(crate) enum Executed {
    /// This request has changed it.
    Now(Payment),
    /// An earlier request has done the work.
    Before(Payment),
}

/// A request for one payment.
pub(super) struct Request {
    /// This instance of billing.
    pub(super) payments: Payments,
    /// The headers and the strategy of the request.
    pub(super) terms: Terms,
    pub(super) id: PaymentId,
    pub(super) client: ClientConnection,
    pub(super) operation: Operation,
}

impl Payments {
    /// Executes an operation in its own task, so that the gateway's answer is always recorded.
    pub(crate) async fn run(
        &self,
        terms: Terms,
        id: PaymentId,
        operation: Operation,
    ) -> Result<Executed, PaymentError> {
        // `client` tells the task if the caller disconnects. The task then stops only if it still waits
        // for the payment's lock, and so has done nothing.
        let client = ClientConnection::default();
        let request = Request { payments: self.clone(), terms, id, client: client.clone(), operation };
        let task = self.tasks.finish(async move { request.execute_when_free().await });
        client.watch_during(task).await
    }
}

impl Request {
    /// Executes the operation, and tries again while another request works on the same payment.
    async fn execute_when_free(&self) -> Result<Executed, PaymentError> {
        let mut result = self.execute().await;
        let mut attempts = Attempts::within(CLAIM_WAIT);
        while matches!(result, Err(PaymentError::InProgress)) && attempts.again().await {
            result = self.execute().await;
        }
        result
    }

    async fn execute(&self) -> Result<Executed, PaymentError> {
        match self.operation {
            Operation::Authorize(_) => self.authorize().await,
            Operation::Capture => self.capture().await,
            Operation::Void | Operation::Settle { .. } => self.resume().await,
        }
    }

    /// Saves a new payment (`create.rs`), and reserves its money.
    async fn authorize(&self) -> Result<Executed, PaymentError> {
        match self.create_row().await? {
            Begun::Saved(row) => self.call_gateway(row).await,
            // Usually this request is a retry.
            Begun::IdInUse | Begun::WriteRefused => self.resume().await,
        }
    }

    /// Claims an authorized payment, and captures its money.
    async fn capture(&self) -> Result<Executed, PaymentError> {
        self.fault_point(CRITICAL_SECTION).await?;
        let mut claimed =
            self.payments.store.claim_captures(slice::from_ref(&self.id), lease::new_end()).await?;
        match claimed.pop() {
            Some(row) => self.call_gateway(row).await,
            // The payment is not simply `authorized`. For example, it is already captured.
            None => self.resume().await,
        }
    }

    /// Writes the row. Fails if another request has written it since it was read.
    pub(super) async fn update_row(&self, row: Payment) -> Result<Payment, PaymentError> {
        self.payments.store.update(row).await?.ok_or(PaymentError::InProgress)
    }

    /// Does nothing, unless an experiment injects a delay, an error or a crash at this point.
    pub(super) async fn fault_point(&self, point: &'static str) -> Result<(), PaymentError> {
        self.payments.faults.at(point, &self.terms.context).scope(self.id.as_str()).hit().await?;
        Ok(())
    }
}

impl Payment {
    /// Returns the row with a new claim, for the write before a call to the gateway.
    pub(super) fn claimed(self) -> Self {
        Self { claimed_until: Some(lease::new_end()), ..self }
    }
}
