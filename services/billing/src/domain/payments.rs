//! Executes a request for one payment: authorize, capture, void or settle. To *settle* is to repeat a call whose answer was not
//! recorded.
//!
//! Each has two parts. First it writes the payment's row, with a status that names the call to the card gateway. Then it makes
//! that call and records the answer (`calls.rs`). If this process crashes in between, the settling worker finds the row and
//! repeats the call. No transaction is open during the call.
//!
//! Only a new row needs the payment's lock (`begin.rs`). A later write is refused if the row has changed. The write before a
//! call also *claims* the row for a few seconds, so that no other request calls the gateway meanwhile.
//!
//! A payment normally has one row. Under a charge strategy that can charge twice, each request of a race may insert its own.

use std::slice;
use std::time::Duration;

use chrono::{SubsecRound as _, Utc};
use guard::{Client, fence};
use service_kit::Attempts;
use ticketing_types::{Money, PaymentId};
use uuid::Uuid;

use super::error::PaymentError;
use super::gateway::claim_end;
use super::payment::{Next, Operation, Payment, Status};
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
    pub(super) payments: Payments,
    pub(super) terms: Terms,
    pub(super) id: PaymentId,
    client: Client,
    operation: Operation,
}

impl Payments {
    /// Executes an operation in its own task. It continues if the client disconnects, so that the gateway's answer is recorded.
    /// Only a wait for the lock ends with the client.
    pub(crate) async fn run(
        &self,
        terms: Terms,
        id: PaymentId,
        operation: Operation,
    ) -> Result<Executed, PaymentError> {
        let (client, _connection) = Client::connected();
        let request = Request { payments: self.clone(), terms, id, client, operation };
        let work = async move {
            let mut result = request.execute().await;
            // If another request works on the payment, wait: its result will be the answer to this request, too.
            let mut attempts = Attempts::within(CLAIM_WAIT);
            while matches!(result, Err(PaymentError::InProgress)) && attempts.again().await {
                result = request.execute().await;
            }
            result
        };
        self.tasks.finish(work).await
    }
}

impl Request {
    async fn execute(&self) -> Result<Executed, PaymentError> {
        match self.operation {
            Operation::Authorize(_) => self.authorize().await,
            Operation::Capture => self.capture().await,
            Operation::Void | Operation::Settle { .. } => self.continue_from_saved().await,
        }
    }

    /// Saves a new payment, and reserves its money.
    async fn authorize(&self) -> Result<Executed, PaymentError> {
        match self.create_row().await? {
            Some(row) => self.call_gateway(row).await,
            // The id is in use, usually because this request is a retry.
            None => self.continue_from_saved().await,
        }
    }

    /// Claims an authorized payment, and captures its money.
    async fn capture(&self) -> Result<Executed, PaymentError> {
        self.fault_point(CRITICAL_SECTION).await?;
        let mut claimed = self.payments.store.claim_captures(slice::from_ref(&self.id), claim_end()).await?;
        match claimed.pop() {
            Some(row) => self.call_gateway(row).await,
            // The payment has another status, or a race has left several rows.
            None => self.continue_from_saved().await,
        }
    }

    /// Executes any operation on a payment in any status: a retry, a void, or the settling worker's call.
    async fn continue_from_saved(&self) -> Result<Executed, PaymentError> {
        // 1. Read the payment.
        let rows = self.payments.store.find(&self.id).await?;

        // 2. Decide, and write the decision. If another request writes first, the error is `InProgress`, and `run` retries.
        let row = match self.operation.next(&rows, Utc::now())? {
            Next::Answer(row) => return Ok(Executed::Before(row)),
            Next::Create => self.create_row().await?.ok_or(PaymentError::InProgress)?,
            Next::Write(row, status) => {
                self.fault_point(CRITICAL_SECTION).await?;
                self.update_row(Payment { status, ..row }.claimed()).await?
            }
        };

        // 3. Call the gateway. If a void finds a capture with an unknown outcome, it repeats that capture. If the money is then
        //    captured, the void fails. If the authorization has ended, the void succeeds.
        match (&self.operation, self.call_gateway(row.clone()).await) {
            (Operation::Void, Ok(Executed::Now(row))) if row.status == Status::Captured => {
                Err(PaymentError::Captured)
            }
            (Operation::Void, Err(PaymentError::Voided)) => {
                Ok(Executed::Now(Payment { status: Status::Voided, ..row }))
            }
            (_, result) => result,
        }
    }

    /// Writes the first row of the payment, in the critical section. Returns `None` if another request was first.
    async fn create_row(&self) -> Result<Option<Payment>, PaymentError> {
        match self.payments.begin(self.first_row(), &self.terms, &self.client).await {
            Ok(saved) => Ok(saved),
            // A retry needs no lock, so it gets its answer also if the lock cluster is down.
            Err(error @ PaymentError::Guard(_)) => {
                let rows = self.payments.store.find(&self.id).await?;
                if rows.is_empty() { Err(error) } else { Ok(None) }
            }
            // The section's read may have left a row in the fence. Its own task deletes it, because the database may be down.
            Err(error) => {
                let (db, id) = (self.payments.store.db.clone(), self.id.clone());
                self.payments.tasks.spawn(async move { fence::delete_unused(&db, id.as_str()).await });
                Err(error)
            }
        }
    }

    /// Returns the row of a new payment. A void of an unknown id gets one, too, so that the id can never be authorized.
    fn first_row(&self) -> Payment {
        let (status, request) = match &self.operation {
            Operation::Authorize(request) => (Status::Authorizing, Some(request)),
            _ => (Status::Voiding, None),
        };
        let amount = request.map(|request| request.amount);
        Payment {
            attempt_id: Uuid::now_v7().to_string(),
            payment_id: self.id.clone(),
            buyer: request.map(|request| request.buyer.clone()),
            card: request.map(|request| request.card),
            amount_minor: amount.map(Money::amount_minor),
            currency: amount.map(Money::currency),
            status,
            authorization_id: None,
            captured_minor: 0,
            refunded_minor: 0,
            version: 0,
            claimed_until: None,
            created_at: Utc::now().trunc_subsecs(3),
        }
    }

    /// Writes the row. Fails if another request has written it since it was read.
    pub(super) async fn update_row(&self, row: Payment) -> Result<Payment, PaymentError> {
        self.payments.store.update(row).await?.ok_or(PaymentError::InProgress)
    }

    pub(super) async fn fault_point(&self, point: &'static str) -> Result<(), PaymentError> {
        self.payments.faults.at(point, &self.terms.context).scope(self.id.as_str()).hit().await?;
        Ok(())
    }
}

impl Payment {
    /// Claims the row: from now on, this request is calling the gateway.
    pub(super) fn claimed(self) -> Self {
        Self { claimed_until: Some(claim_end()), ..self }
    }
}
