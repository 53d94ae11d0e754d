//! [`Payments::run`]: writes the payment's row, calls the card gateway, records the answer.
//!
//! The first write creates the row, under the payment's lock (`begin.rs`). Later writes need no lock under any strategy: each
//! compares the row's version with the one that was read. A claim says until when a request is calling the gateway, so that
//! another request does not charge with its own key.
//!
//! The gateway tells a retry from a second charge by the idempotency key alone. A *stable* key is derived from the payment's id, so
//! a retry gets the first answer. A *fresh* key is new for each try, so a retry charges again: a common bug of retry loops.
//!
//! The row is written before the gateway is called. If this process crashes during the call, the settling worker finds the
//! row and repeats the call. No transaction is open during the call.

use std::slice;
use std::time::Duration;

use chrono::{DateTime, SubsecRound as _, Utc};
use guard::{Client, fence};
use service_kit::Attempts;
use service_kit::CallError;
use ticketing_types::billing::AuthorizePayment;
use ticketing_types::gateway::{Authorize, Capture, Captures, LedgerEntry, Void};
use ticketing_types::{CallContext, Money, PaymentId, PaymentKey, Strategy};
use uuid::Uuid;

use super::error::PaymentError;
use super::gateway::CLAIM;
use super::payment::{Next, Operation, Payment, Status};
use super::{AFTER_AUTHORIZE, AFTER_CAPTURE, CRITICAL_SECTION, Payments, Terms};

/// How long a request waits for another request that works on its payment, before the answer is 503.
const CLAIM_WAIT: Duration = Duration::from_secs(4);

/// The payment, and whether this request has changed it (`false`: an earlier one did).
pub(crate) type Done = Result<(Payment, bool), PaymentError>;

struct Request {
    payments: Payments,
    terms: Terms,
    client: Client,
    id: PaymentId,
    operation: Operation,
}

impl Payments {
    /// Executes an operation. It continues if the client disconnects, so that the gateway's answer is recorded. Only a wait
    /// for the lock ends with the client.
    pub(crate) async fn run(&self, terms: Terms, id: PaymentId, operation: Operation) -> Done {
        let (client, _connection) = Client::connected();
        let request = Request { payments: self.clone(), terms, client, id, operation };
        let work = async move {
            let mut attempts = None;
            loop {
                match request.execute().await {
                    // The result of the other request will be the answer to this one, too.
                    Err(PaymentError::InProgress)
                        if attempts.get_or_insert_with(|| Attempts::within(CLAIM_WAIT)).again().await => {}
                    done => return done,
                }
            }
        };
        self.tasks.finish(work).await
    }

    /// Captures the authorized ones of these payments with one call to the gateway, and returns them. A request for a single
    /// payment repeats what fails here.
    pub(crate) async fn capture_many(
        &self,
        context: CallContext,
        default_strategy: Strategy,
        ids: Vec<PaymentId>,
    ) -> Result<Vec<PaymentId>, PaymentError> {
        let this = self.clone();
        let payment_key = context.payment_key_or(context.strategy_or(default_strategy));
        let work = async move {
            let scopes = || ids.iter().map(PaymentId::as_str);
            this.faults.hit_all(CRITICAL_SECTION, &context, scopes()).await?;
            let rows = this.store.claim_captures(&ids, claim()).await?;
            if rows.is_empty() {
                return Ok(Vec::new());
            }
            let calls =
                || Captures { captures: rows.iter().filter_map(|row| row.capture(payment_key)).collect() };
            let mut claimed: Vec<_> = rows.iter().map(|row| row.payment_id.clone()).collect();
            let captured: Result<Vec<LedgerEntry>, _> =
                this.post("/v1/captures/many", &context, &claimed, calls).await;
            let injected = this.faults.hit_all(AFTER_CAPTURE, &context, scopes()).await;
            let captured = captured.map_err(|_| PaymentError::Unknown)?;
            let captured: Vec<_> = captured.into_iter().map(|entry| entry.reference).collect();
            this.store.end_captures(&captured).await?;
            // The gateway has refused the others. A request for each of them can find out why at once.
            claimed.retain(|id| !captured.contains(id));
            this.store.move_claims(&claimed, Utc::now()).await?;
            injected?;
            Ok(captured)
        };
        self.tasks.finish(work).await
    }
}

impl Request {
    async fn execute(&self) -> Done {
        if let Some(row) = self.write_first().await? {
            return self.call_gateway(row).await;
        }
        let rows = self.payments.store.find(&self.id).await?;
        let (found, status) = match self.operation.next(&rows, Utc::now())? {
            Next::Answer(row) => return Ok((row, false)),
            Next::Write(found, status) => (found, status),
        };
        let row = match found {
            Some(row) => {
                self.fault_point(CRITICAL_SECTION).await?;
                self.write(Payment { status, ..row }.claimed()).await?
            }
            None => self.begin().await?.ok_or(PaymentError::InProgress)?,
        };
        match (&self.operation, self.call_gateway(row.clone()).await) {
            // The outcome of a capture was unknown. Now it is known, and answers the void.
            (Operation::Void, Ok((row, _))) if row.status == Status::Captured => Err(PaymentError::Captured),
            (Operation::Void, Err(PaymentError::Voided)) => {
                Ok((Payment { status: Status::Voided, ..row }, true))
            }
            (_, done) => done,
        }
    }

    /// Tries first what most purchases need: the first row, or the claim of an authorized payment. `None` if the
    /// payment has another status.
    async fn write_first(&self) -> Result<Option<Payment>, PaymentError> {
        match self.operation {
            Operation::Authorize(_) => self.begin().await,
            Operation::Capture => {
                self.fault_point(CRITICAL_SECTION).await?;
                let claimed = self.payments.store.claim_captures(slice::from_ref(&self.id), claim()).await?;
                Ok(claimed.into_iter().next())
            }
            Operation::Void | Operation::Settle { .. } => Ok(None),
        }
    }

    /// Makes the call that the row's status stands for, and records the answer.
    async fn call_gateway(&self, row: Payment) -> Done {
        let (payments, context) = (&self.payments, &self.terms.context);
        let reference = &self.id;
        let key = |step: &str| gateway_key(reference, step, self.terms.payment_key);
        let claimed = slice::from_ref(reference);
        let (answer, injected) = match (row.status, row.request()) {
            (Status::Authorizing, Some(AuthorizePayment { card, amount, .. })) => {
                let call = || Authorize { key: key("authorize"), reference: reference.clone(), card, amount };
                let answer = payments.post("/v1/authorizations", context, claimed, call).await;
                (answer, self.fault_point(AFTER_AUTHORIZE).await)
            }
            (Status::Capturing, Some(_)) => {
                let call = || row.capture(self.terms.payment_key);
                let answer = payments.post("/v1/captures", context, claimed, call).await;
                (answer, self.fault_point(AFTER_CAPTURE).await)
            }
            (Status::Voiding, _) => {
                let call = || Void { key: key("void"), reference: reference.clone(), authorization_id: None };
                (payments.post("/v1/voids", context, claimed, call).await, Ok(()))
            }
            _ => return Ok((row, false)),
        };
        injected.and(self.record(row, answer).await)
    }

    /// Writes what the gateway has answered, and ends the claim.
    async fn record(&self, row: Payment, answer: Result<LedgerEntry, CallError>) -> Done {
        let row = Payment { claimed_until: None, ..row };
        let (row, refusal) = match (row.status, answer.as_ref().map_err(|error| error.slug())) {
            (Status::Authorizing, Ok(entry)) => {
                let authorization_id = Some(entry.id.clone());
                (Payment { status: Status::Authorized, authorization_id, ..row }, None)
            }
            (Status::Authorizing, Err("card-declined")) => {
                (Payment { status: Status::Declined, ..row }, Some(PaymentError::Declined))
            }
            // Another row of this payment was authorized with another body, so this one never will be.
            (Status::Authorizing, Err("key-reused")) => {
                (Payment { status: Status::Declined, ..row }, Some(PaymentError::Mismatch))
            }
            (Status::Capturing, Ok(entry)) => {
                let captured_minor = entry.amount.amount_minor();
                (Payment { status: Status::Captured, captured_minor, ..row }, None)
            }
            (Status::Authorizing, Err("reference-closed"))
            | (Status::Capturing, Err("authorization-voided" | "authorization-not-found")) => {
                (Payment { status: Status::Voided, ..row }, Some(PaymentError::Voided))
            }
            (_, Ok(_)) => (Payment { status: Status::Voided, ..row }, None),
            (Status::Voiding, Err("already-captured")) => {
                // A race has left several rows, and another request has captured the money. That request may have
                // crashed before it could record the capture, so the settling worker has to repeat it.
                let status = if row.authorization_id.is_some() { Status::Capturing } else { Status::Voided };
                self.payments.store.update(Payment { status, ..row }).await?;
                return Err(PaymentError::Captured);
            }
            // The status says that the outcome is unknown, and stays.
            (_, Err(_)) => (row, Some(PaymentError::Unknown)),
        };
        let row = self.write(row).await?;
        refusal.map_or(Ok((row, true)), Err)
    }

    /// Writes the first row of the payment. `None` if another request was first.
    async fn begin(&self) -> Result<Option<Payment>, PaymentError> {
        let request = match &self.operation {
            Operation::Authorize(request) => Some(request),
            _ => None,
        };
        match self.payments.begin(Payment::new(self.id.clone(), request), &self.terms, &self.client).await {
            // A retry gets its answer, also if the lock cluster is down.
            Err(PaymentError::Guard(_)) if !self.payments.store.find(&self.id).await?.is_empty() => Ok(None),
            Err(error @ (PaymentError::Injected(_) | PaymentError::Database(_))) => {
                let (db, id) = (self.payments.store.db.clone(), self.id.clone());
                // In its own task, because the database may be what has failed.
                self.payments.tasks.spawn(async move { fence::delete_unused(&db, id.as_str()).await });
                Err(error)
            }
            begun => begun,
        }
    }

    /// Writes the row. Fails if another request has written since the row was read.
    async fn write(&self, row: Payment) -> Result<Payment, PaymentError> {
        self.payments.store.update(row).await?.ok_or(PaymentError::InProgress)
    }

    async fn fault_point(&self, point: &'static str) -> Result<(), PaymentError> {
        self.payments.faults.at(point, &self.terms.context).scope(self.id.as_str()).hit().await?;
        Ok(())
    }
}

impl Payment {
    /// Returns the first row of a payment. Without a request it is a void, which closes the id.
    fn new(payment_id: PaymentId, request: Option<&AuthorizePayment>) -> Self {
        let amount = request.map(|request| request.amount);
        Self {
            attempt_id: Uuid::now_v7().to_string(),
            payment_id,
            buyer: request.map(|request| request.buyer.clone()),
            card: request.map(|request| request.card),
            amount_minor: amount.map(Money::amount_minor),
            currency: amount.map(Money::currency),
            status: if request.is_some() { Status::Authorizing } else { Status::Voiding },
            authorization_id: None,
            captured_minor: 0,
            refunded_minor: 0,
            version: 0,
            claimed_until: None,
            created_at: Utc::now().trunc_subsecs(3),
        }
    }

    /// Marks the row: from now on, this request is calling the gateway.
    pub(super) fn claimed(self) -> Self {
        Self { claimed_until: claim(), ..self }
    }

    /// The call that captures the money of this row.
    fn capture(&self, payment_key: PaymentKey) -> Option<Capture> {
        Some(Capture {
            key: gateway_key(&self.payment_id, "capture", payment_key),
            reference: self.payment_id.clone(),
            authorization_id: self.authorization_id.clone()?,
            amount: self.request()?.amount,
        })
    }
}

/// The idempotency key of a call to the gateway.
fn gateway_key(payment_id: &PaymentId, step: &str, payment_key: PaymentKey) -> String {
    match payment_key {
        PaymentKey::Stable => format!("{payment_id}:{step}"),
        PaymentKey::Fresh => format!("{payment_id}:{step}:{}", Uuid::now_v7()),
    }
}

/// The end of a claim that begins now.
fn claim() -> Option<DateTime<Utc>> {
    Some(Utc::now() + CLAIM)
}
