//! The idempotent purchase request: starts a new purchase's saga, or replays an earlier purchase's response.
//!
//! Each request has an *idempotency key*, which the buyer sends again with each retry. The first request with
//! a key begins a purchase, and later ones get that purchase's stored response.
//!
//! A request first passes admission control (`admission.rs`). Its purchase then runs in a separate task,
//! which the request only awaits. So the purchase continues if the buyer disconnects, or if the request must
//! respond "still in progress".

use std::time::Instant;

use futures::future::try_join_all;
use guard::{ClientConnection, fence};
use service_db::is_outcome_unknown;
use ticketing_types::checkout::{PurchaseView, QUEUE_FULL_FIELD, STOPPING_FIELD};
use ticketing_types::{Buyer, CallContext, ProblemKind, PurchaseId};
use tokio::time::timeout_at;

use super::admission::{Admitted, NotAdmitted, Permits};
use super::begin::BeginOutcome;
use super::driver::{Driver, Stop};
use super::error::CheckoutError;
use super::purchase::{Order, Purchase, Terms};
use super::rejection::Rejection;
use super::saga::State;
use super::{Checkout, deferred_capture, stepping};
use crate::store::Batching;

/// The most attempts at the critical section, for a request that keeps losing its lock.
const ATTEMPTS_MAX: u32 = 3;

/// The result of a purchase request.
#[derive(Debug)]
pub enum Bought {
    /// The purchase has a stored response. `replayed` is true if this request is a retry.
    Ended { purchase: Box<Purchase>, replayed: bool },
    /// The purchase is still running.
    InProgress(Box<PurchaseView>),
}

/// Admission control's decision about a request.
enum AdmissionDecision {
    Admitted(Admitted),
    /// A step-by-step purchase skips the queue, because it would hold its permits for minutes.
    StepByStep,
    /// The key is or may be in use. The buyer gets this error if no purchase has the key after all.
    Retry(CheckoutError),
    Rejected(CheckoutError),
}

/// The result of one attempt to save a new purchase.
enum BeginAttempt {
    Saved,
    /// The key is in use, or this request has lost its lock.
    NotSaved,
    /// Nothing was saved. The buyer gets this error, unless the request turns out to be a retry.
    Rejected(CheckoutError),
}

impl Checkout {
    /// Buys, or returns the response of an earlier request with the same key.
    pub async fn buy(&self, order: Order, context: CallContext) -> Result<Bought, CheckoutError> {
        let mut terms = Terms::of(&context, self.settings.default_strategy);
        terms.charge_strategy = self.guards.charge_strategy(terms.charge_strategy);
        let mut purchase = Purchase::new(order, terms);
        tracing::Span::current().record("strategy", purchase.terms.strategy.name());

        // The later futures are boxed, so that a queued request needs little memory.
        match self.wait_for_admission(&purchase, &context).await {
            AdmissionDecision::Admitted(Admitted { permits, response, waited }) => {
                purchase.timings.admission_wait_ms = Some(waited.as_secs_f64() * 1000.0);
                let result = Box::pin(self.run_in_task(purchase, context, permits)).await;
                response.mark_sent();
                result
            }
            AdmissionDecision::StepByStep => {
                Box::pin(self.run_in_task(purchase, context, Permits::default())).await
            }
            AdmissionDecision::Retry(fallback_error) => {
                Box::pin(self.replay_or(fallback_error, &purchase.order)).await
            }
            AdmissionDecision::Rejected(error) => Err(error),
        }
    }

    /// Waits until the purchase may begin. Writes nothing, so a buyer who disconnects leaves nothing behind.
    async fn wait_for_admission(&self, purchase: &Purchase, context: &CallContext) -> AdmissionDecision {
        if context.is_step_by_step() {
            return AdmissionDecision::StepByStep;
        }

        // If the event is known to be sold out, reject the request without queueing it.
        if let Some(rejection) = self.sold_out.cached_rejection(purchase) {
            return match self.store.is_key_in_use(&purchase.order, Batching::Immediate).await {
                Some(false) => AdmissionDecision::Rejected(CheckoutError::SoldOut(rejection)),
                // A failed lookup must not turn a ticket holder's retry into "sold out".
                Some(true) | None => AdmissionDecision::Retry(CheckoutError::SoldOut(rejection)),
            };
        }

        // A retry must get its stored response even if the queue is full or stuck, so look up the key while
        // waiting. A request that is admitted at once skips this lookup.
        let is_retry =
            || async { self.store.is_key_in_use(&purchase.order, Batching::Delayed).await == Some(true) };
        // The error applies if the earlier purchase is deleted (inventory was busy) before it is replayed.
        let retry = || AdmissionDecision::Retry(key_is_busy());
        let admitted = tokio::select! {
            biased;
            admitted = self.admission.admit(purchase, self.settings.budget) => admitted,
            true = is_retry() => return retry(),
        };

        match admitted {
            Ok(admitted) => AdmissionDecision::Admitted(admitted),
            // A duplicate of this request may have bought during the wait.
            Err(NotAdmitted::QueueFull | NotAdmitted::WaitedTooLong) if is_retry().await => retry(),
            Err(reason) => AdmissionDecision::Rejected(self.overloaded(reason)),
        }
    }

    /// Counts a request that was not admitted, and builds its error.
    fn overloaded(&self, reason: NotAdmitted) -> CheckoutError {
        let problem = ProblemKind::Overloaded
            .problem()
            .retry_after(self.admission.reject(reason))
            .detail(format!("{reason}, so this request was not executed; send it again with the same key"))
            .with(QUEUE_FULL_FIELD, reason == NotAdmitted::QueueFull)
            .with(STOPPING_FIELD, reason == NotAdmitted::Stopping);
        CheckoutError::Busy(problem.into())
    }

    /// Spawns the purchase's task, and waits for it until the request's time budget is used up.
    async fn run_in_task(
        &self,
        purchase: Purchase,
        context: CallContext,
        permits: Permits,
    ) -> Result<Bought, CheckoutError> {
        let id = purchase.id.clone();
        let mut checkout = self.clone();
        let _keep_alive = context.is_step_by_step().then(|| stepping::extend_timeouts(&mut checkout, &id));

        // The budget excludes the time in the queue. So the request outlasts inventory's lock wait, and a
        // lock wait timeout can still delete the purchase to free its key. That is forbidden once a 202 has
        // given the buyer the purchase's id.
        let deadline = Instant::now() + checkout.settings.budget;

        // `client` signals a disconnect to the task. The task then stops only if it is still waiting for its
        // first lock, and so has done nothing.
        let client = ClientConnection::default();
        let task = self.tasks.finish({
            let client = client.clone();
            async move { checkout.begin_and_drive(purchase, context, permits, &client, deadline).await }
        });
        match client.watch_during(timeout_at(deadline.into(), task)).await {
            Ok(result) => result,
            Err(_elapsed) => self.saved_result(&id).await,
        }
    }

    /// The body of the purchase's task: saves the purchase and runs its saga, unless the request is a retry.
    async fn begin_and_drive(
        &self,
        purchase: Purchase,
        context: CallContext,
        mut permits: Permits,
        client: &ClientConnection,
        deadline: Instant,
    ) -> Result<Bought, CheckoutError> {
        if let Some(earlier) = self.begin_or_find(&purchase, &context, client).await? {
            return self.replay(earlier, &purchase.order).await;
        }

        let mut driver = Driver::new(self, purchase, context, deadline);
        driver.event_permit = permits.event.take();
        let stop = deferred_capture::drive(&mut driver).await;
        let purchase = driver.purchase;

        if stop == Stop::Unfinished {
            return self.saved_result(&purchase.id).await;
        }
        if purchase.saga.state() == State::Busy
            && let Some(rejection) = purchase.saga.rejection()
        {
            // Inventory was busy. The purchase is deleted, so the buyer can retry.
            return Err(CheckoutError::Busy(rejection.clone()));
        }
        Ok(Bought::Ended { purchase: Box::new(purchase), replayed: false })
    }

    /// Saves the new purchase and returns `None`, or returns the earlier one with its key.
    async fn begin_or_find(
        &self,
        purchase: &Purchase,
        context: &CallContext,
        client: &ClientConnection,
    ) -> Result<Option<Purchase>, CheckoutError> {
        for _ in 0..ATTEMPTS_MAX {
            let attempt = self.try_to_begin(purchase, context, client).await?;
            if let BeginAttempt::Saved = attempt {
                return Ok(None);
            }
            // Only this read can prove that the key is unused. It also lets a retry get its stored response
            // when the event is sold out or the lock cluster is down.
            if let Some(earlier) = self.store.find(&purchase.order).await? {
                return Ok(Some(earlier));
            }
            if let BeginAttempt::Rejected(rejection) = attempt {
                return Err(rejection);
            }
            // Try again: this request lost its lock, or the earlier purchase was just deleted.
        }
        Err(key_is_busy())
    }

    /// Runs the critical section (`begin.rs`) once. Fails only if the purchase may have been saved.
    async fn try_to_begin(
        &self,
        purchase: &Purchase,
        context: &CallContext,
        client: &ClientConnection,
    ) -> sqlx::Result<BeginAttempt> {
        // Under overload, most buyers end here, because the event sold out while they were queued.
        if let Some(rejection) = self.sold_out.cached_rejection(purchase) {
            return Ok(BeginAttempt::Rejected(CheckoutError::SoldOut(rejection)));
        }

        let error = match self.begin(purchase, context, client).await {
            Ok(BeginOutcome::Saved) => return Ok(BeginAttempt::Saved),
            Ok(BeginOutcome::KeyInUse | BeginOutcome::WriteRejected) => return Ok(BeginAttempt::NotSaved),
            Err(error) => error,
        };

        if let CheckoutError::Injected(_) = error {
            // The fault came after the read, which stored a fencing token in the table `fence`.
            fence::delete_unused(&self.store.db, &purchase.order.fence_name()).await;
        }
        let database_error = match error.into_database_error() {
            Ok(database_error) => database_error,
            Err(other) => return Ok(BeginAttempt::Rejected(other)),
        };

        self.clean_up_later(purchase);
        // The commit got no response. It may still succeed, even if a read does not find the purchase yet.
        if is_outcome_unknown(&database_error) {
            return Err(database_error);
        }
        Ok(BeginAttempt::Rejected(CheckoutError::Database(database_error)))
    }

    /// Cleans up after a database error in `begin`. Runs in the background, because the database may be down.
    fn clean_up_later(&self, purchase: &Purchase) {
        let checkout = self.clone();
        let purchase = purchase.clone();
        let fence_name = purchase.order.fence_name();
        self.tasks.spawn(async move {
            // If the purchase was saved after all, leave it to the recovery worker.
            Driver::new(&checkout, purchase, CallContext::default(), Instant::now()).give_up().await;
            // If not, delete the row of the table `fence` in which `begin` stored its fencing token.
            fence::delete_unused(&checkout.store.db, &fence_name).await;
        });
    }

    /// Replays the purchase with this order's key, or returns `rejection` if there is none.
    async fn replay_or(&self, rejection: CheckoutError, order: &Order) -> Result<Bought, CheckoutError> {
        let earlier = self.store.find(order).await?.ok_or(rejection)?;
        self.replay(earlier, order).await
    }

    /// Handles a request whose key belongs to an earlier purchase.
    async fn replay(&self, earlier: Purchase, order: &Order) -> Result<Bought, CheckoutError> {
        // The fingerprint is a hash of the buyer, the cart and the card. A true retry has the same one.
        if earlier.order.fingerprint != order.fingerprint {
            return Err(CheckoutError::KeyReused);
        }

        // Check the stored response, not the status: a purchase that is being refunded is pending again, but
        // keeps its original response.
        if earlier.has_stored_response() {
            return Ok(Bought::Ended { purchase: Box::new(earlier), replayed: true });
        }
        let unfinished = self.announce(earlier).await?;
        Err(CheckoutError::InProgress(unfinished.id))
    }

    /// Responds for a purchase that this request has not finished. Uses the saved state, because an unsaved
    /// decision may still change.
    async fn saved_result(&self, id: &PurchaseId) -> Result<Bought, CheckoutError> {
        // A missing row proves nothing, because its insert may still be in flight.
        let purchase = self.store.get(id).await?.ok_or_else(CheckoutError::purchase_missing)?;
        if purchase.has_stored_response() {
            return Ok(Bought::Ended { purchase: Box::new(purchase), replayed: false });
        }
        let unfinished = self.announce(purchase).await?;
        Ok(Bought::InProgress(Box::new(unfinished.view())))
    }

    /// Returns the newest purchases of one buyer, or of all. Skips any that were deleted meanwhile.
    pub(crate) async fn list(&self, buyer: Option<&Buyer>, limit: u32) -> sqlx::Result<Vec<Purchase>> {
        let purchases = self.store.list(buyer, limit).await?;

        // The list reveals the ids, so they must stay valid.
        let protections = purchases.into_iter().map(|purchase| async {
            let exists = purchase.has_stored_response() || self.protect_from_deletion(&purchase).await?;
            Ok::<_, sqlx::Error>(exists.then_some(purchase))
        });
        let remaining = try_join_all(protections).await?;
        Ok(remaining.into_iter().flatten().collect())
    }

    /// Protects an unfinished purchase from deletion, before the buyer learns its id.
    async fn announce(&self, purchase: Purchase) -> Result<Purchase, CheckoutError> {
        if self.protect_from_deletion(&purchase).await? {
            Ok(purchase)
        } else {
            Err(CheckoutError::purchase_missing())
        }
    }

    /// Ensures that an unfinished purchase is never deleted. Returns `false` if it is already gone. Only its
    /// first driver can delete a purchase, so one that was taken over is already safe.
    async fn protect_from_deletion(&self, purchase: &Purchase) -> sqlx::Result<bool> {
        Ok(purchase.was_taken_over() || self.store.announce(&purchase.id).await?)
    }
}

/// The error for a request that could neither save its purchase nor find an earlier one with its key.
fn key_is_busy() -> CheckoutError {
    CheckoutError::Busy(Rejection::transient(
        ProblemKind::Busy,
        "too many requests use this key; nothing was done",
    ))
}
