//! Builds a payment's first row, and saves it in the critical section (`begin.rs`).
//!
//! This file also handles the errors of that section, so that the section shows only the race.

use guard::fence;
use service_db::is_outcome_unknown;
use ticketing_types::Money;
use timestamp::Timestamp;
use uuid::Uuid;

use super::begin::BeginOutcome;
use super::error::PaymentError;
use super::payment::{Operation, Payment, Status};
use super::payments::Request;

impl Request {
    /// Writes the first row of the payment, unless another request was first.
    pub(super) async fn create_row(&self) -> Result<BeginOutcome, PaymentError> {
        match self.payments.begin(self.first_row(), &self.terms, &self.client).await {
            Ok(outcome) => Ok(outcome),
            Err(error) => self.handle_begin_error(error).await,
        }
    }

    /// Cleans up after a failed critical section. If a lock or database error left nothing written, but the
    /// payment exists anyway, returns `IdInUse` instead of the error.
    async fn handle_begin_error(&self, error: PaymentError) -> Result<BeginOutcome, PaymentError> {
        let is_lock_error = matches!(error, PaymentError::Guard(_));
        if !is_lock_error {
            // The section's read may have stored a fencing token that no payment will use. Delete that row in
            // the background, because the database may be down and the response should not wait.
            let db = self.payments.store.db.clone();
            let id = self.id.clone();
            self.payments.tasks.spawn(async move { fence::delete_unused(&db, id.as_str()).await });
        }

        let error_if_no_payment = match error {
            PaymentError::Database(error) if !is_outcome_unknown(&error) => PaymentError::NothingDone(error),
            PaymentError::Guard(_) => error,
            _ => return Err(error),
        };

        // Only creating a payment needs the lock, so a retry can continue with the existing one.
        let rows = self.payments.store.find(&self.id).await?;
        if rows.is_empty() { Err(error_if_no_payment) } else { Ok(BeginOutcome::IdInUse) }
    }

    /// Builds a new payment's row. A void can overtake the authorization that it cancels. The void then
    /// creates the row without an amount, so that the late authorization is rejected.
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
            created_at: Timestamp::now().truncate_to_millisecond(),
        }
    }
}
