//! Executes a request for one payment.
//!
//! To *authorize* is to reserve money on a card. To *capture* is to take that money, and to *void* is
//! to release it. Each of them has the same three steps:
//!
//! 1. Write in the payment's row which call comes next, for example with the status `capturing`.
//! 2. Call the payment gateway (`calls.rs`). No lock or transaction is held meanwhile.
//! 3. Record the response. If a crash prevents that, the reconciler repeats the call.
//!
//! Step 1 also *claims* the row by storing a lease in it, so that duplicates wait for the result. This file
//! has the common cases, and `resume.rs` has the rest.

use std::slice;
use std::time::Duration;

use guard::ClientConnection;
use service_core::retries::Attempts;
use ticketing_types::PaymentId;

use super::begin::BeginOutcome;
use super::error::PaymentError;
use super::lease;
use super::payment::{Operation, Payment};
use super::{CRITICAL_SECTION, Payments, Terms};

/// How long a request waits for another request's lease on its payment before it fails with 503.
const LEASE_WAIT_TIMEOUT: Duration = Duration::from_secs(4);

/// The payment after a successful operation.
pub(crate) enum Executed {
    /// This request changed it.
    Now(Payment),
    /// An earlier request did the work.
    Before(Payment),
}

/// A request for one payment.
pub(super) struct Request {
    /// The instance's shared state.
    pub(super) payments: Payments,
    /// The request's context and strategies.
    pub(super) terms: Terms,
    pub(super) id: PaymentId,
    pub(super) client: ClientConnection,
    pub(super) operation: Operation,
}

impl Payments {
    /// Executes an operation in its own task, so that a client disconnect cannot keep the gateway's response
    /// from being recorded.
    pub(crate) async fn run(
        &self,
        terms: Terms,
        id: PaymentId,
        operation: Operation,
    ) -> Result<Executed, PaymentError> {
        // `client` tells the task if the caller disconnects. That stops the task only while it is still
        // waiting for the payment's lock, and so has done nothing.
        let client = ClientConnection::default();
        let request = Request { payments: self.clone(), terms, id, client: client.clone(), operation };
        let task = self.tasks.finish(async move { request.execute_with_retries().await });
        client.watch_during(task).await
    }
}

impl Request {
    /// Executes the operation, and tries again while another request works on the same payment.
    async fn execute_with_retries(&self) -> Result<Executed, PaymentError> {
        let mut result = self.execute_once().await;
        let mut attempts = Attempts::within(LEASE_WAIT_TIMEOUT);
        while matches!(result, Err(PaymentError::InProgress)) && attempts.again().await {
            result = self.execute_once().await;
        }
        result
    }

    async fn execute_once(&self) -> Result<Executed, PaymentError> {
        match self.operation {
            Operation::Authorize(_) => self.authorize().await,
            Operation::Capture => self.capture().await,
            Operation::Void | Operation::Reconcile { .. } => self.resume().await,
        }
    }

    /// Saves a new payment (`create.rs`), and reserves its money.
    async fn authorize(&self) -> Result<Executed, PaymentError> {
        match self.create_row().await? {
            BeginOutcome::Saved(row) => self.call_gateway(row).await,
            // Usually this request is a retry.
            BeginOutcome::IdInUse | BeginOutcome::WriteRejected => self.resume().await,
        }
    }

    /// Claims an authorized payment, and captures its money.
    async fn capture(&self) -> Result<Executed, PaymentError> {
        self.fault_point(CRITICAL_SECTION).await?;

        let ids = slice::from_ref(&self.id);
        let mut claimed = self.payments.store.claim_captures(ids, lease::new_expiry()).await?;
        match claimed.pop() {
            Some(row) => self.call_gateway(row).await,
            // The payment is missing, has another status, or has duplicate rows.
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
    /// Returns the row with a new lease, to be written before a gateway call.
    pub(super) fn claimed(self) -> Self {
        Self { claimed_until: Some(lease::new_expiry()), ..self }
    }
}
