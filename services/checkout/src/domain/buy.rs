//! Executes a request to buy: begins its purchase, starts a driver, and returns what the buyer gets.
//!
//! Each request has an *idempotency key*, which the buyer sends again with each retry. The first
//! request with a key begins a purchase, and the later ones get the answer of that purchase.
//!
//! A request first passes admission control (`admission.rs`). Then its purchase runs in its own task, and the
//! request only waits for that task. So a purchase is not left half done if the buyer disconnects, or if the
//! request must answer "still in progress".

use std::time::Instant;

use futures::future::try_join_all;
use guard::{ClientConnection, fence};
use service_db::is_outcome_unknown;
use ticketing_types::checkout::{PurchaseView, QUEUE_FULL_FIELD, STOPPING_FIELD};
use ticketing_types::{Buyer, CallContext, ProblemKind, PurchaseId};
use tokio::time::timeout_at;

use super::admission::{Admitted, NotAdmitted, Permits};
use super::begin::Begun;
pub use super::begin::CRITICAL_SECTION;
use super::driver::{Driver, Stop};
pub use super::error::CheckoutError;
use super::purchase::{Order, Purchase, Terms};
use super::saga::{Rejection, State};
use super::{Checkout, handover, stepping};
use crate::store::Batching;

/// How often a request enters the critical section, if it loses its lock each time.
const TRIES_MAX: u32 = 3;

/// What the buyer gets.
#[derive(Debug)]
pub enum Bought {
    /// The stored answer of a purchase that has ended. `replayed` says that this request is a retry.
    Ended { purchase: Box<Purchase>, replayed: bool },
    /// The purchase continues.
    InProgress(Box<PurchaseView>),
}

/// What admission control has decided about a request.
enum Arrival {
    Admitted(Admitted),
    /// A step-by-step purchase skips the queue, because it would hold its permits for minutes.
    StepByStep,
    /// The key is, or may be, in use. The buyer gets this error if no purchase has it after all.
    Retry(CheckoutError),
    Rejected(CheckoutError),
}

/// What one try to save a new purchase has done.
enum Tried {
    Saved,
    /// The key is in use, or this request has lost its lock.
    NotSaved,
    /// Nothing was saved. The buyer gets this error, unless her request is a retry.
    Refused(CheckoutError),
}

impl Checkout {
    /// Buys, or returns the answer of an earlier request with the same key.
    pub async fn buy(&self, order: Order, context: CallContext) -> Result<Bought, CheckoutError> {
        let mut terms = Terms::of(&context, self.settings.default_strategy);
        terms.charge_strategy = self.guards.charge_strategy(terms.charge_strategy);
        let mut purchase = Purchase::new(order, terms);
        tracing::Span::current().record("strategy", purchase.terms.strategy.name());

        // The later parts are boxed, so that a queued request needs little memory.
        match self.wait_for_admission(&purchase, &context).await {
            Arrival::Admitted(Admitted { permits, response, waited }) => {
                purchase.timings.admission_wait_ms = Some(waited.as_secs_f64() * 1000.0);
                let bought = Box::pin(self.run_in_task(purchase, context, permits)).await;
                response.sent();
                bought
            }
            Arrival::StepByStep => Box::pin(self.run_in_task(purchase, context, Permits::default())).await,
            Arrival::Retry(otherwise) => Box::pin(self.answer_retry_or(otherwise, &purchase.order)).await,
            Arrival::Rejected(error) => Err(error),
        }
    }

    /// Waits until the purchase may begin. Writes nothing, so a buyer who disconnects leaves nothing behind.
    async fn wait_for_admission(&self, purchase: &Purchase, context: &CallContext) -> Arrival {
        if context.is_step_by_step() {
            return Arrival::StepByStep;
        }
        // Sold-out requests skip the queue, so that they never wait for a lock or a card.
        if let Some(why) = self.sold_out.refusal_of(purchase) {
            return match self.store.is_key_in_use(&purchase.order, Batching::Immediate).await {
                Some(false) => Arrival::Rejected(CheckoutError::SoldOut(why)),
                // A failed lookup must not turn a ticket holder's retry into "sold out".
                Some(true) | None => Arrival::Retry(CheckoutError::SoldOut(why)),
            };
        }
        // A retry must get its stored answer, also if the queue is full or stands still. So the key is read
        // during the wait. A request that is admitted at once never starts this read.
        let is_retry =
            || async { self.store.is_key_in_use(&purchase.order, Batching::Delayed).await == Some(true) };
        // If inventory was busy, the earlier purchase may be deleted before it is read.
        let retry = || Arrival::Retry(key_is_busy());
        let admitted = tokio::select! {
            biased;
            admitted = self.admission.admit(purchase, self.settings.budget) => admitted,
            true = is_retry() => return retry(),
        };
        match admitted {
            Ok(admitted) => Arrival::Admitted(admitted),
            // A copy of this request may also have bought during the wait.
            Err(NotAdmitted::QueueFull | NotAdmitted::WaitedTooLong) if is_retry().await => retry(),
            Err(why) => Arrival::Rejected(self.overloaded(why)),
        }
    }

    fn overloaded(&self, why: NotAdmitted) -> CheckoutError {
        let problem = ProblemKind::Overloaded
            .problem()
            .retry_after(self.admission.reject(why))
            .detail(format!("{why}, so this request was not executed; send it again with the same key"))
            .with(QUEUE_FULL_FIELD, why == NotAdmitted::QueueFull)
            .with(STOPPING_FIELD, why == NotAdmitted::Stopping);
        CheckoutError::Busy(problem.into())
    }

    /// Starts the task of a purchase, and waits for it until the budget of the request is used up.
    async fn run_in_task(
        &self,
        purchase: Purchase,
        context: CallContext,
        permits: Permits,
    ) -> Result<Bought, CheckoutError> {
        let id = purchase.id.clone();
        let mut this = self.clone();
        let _patience = context.is_step_by_step().then(|| stepping::be_patient(&mut this, &id));
        // The time in the queue does not count. A request that ended before inventory's lock wait would
        // get 202, and a lock wait timeout could then no longer free its key for a retry.
        let deadline = Instant::now() + this.settings.budget;

        // `client` tells the task if the buyer disconnects. The task then stops only if it still waits
        // for its first lock, and so has done nothing.
        let client = ClientConnection::default();
        let task = self.tasks.finish({
            let client = client.clone();
            async move { this.begin_and_drive(purchase, context, permits, &client, deadline).await }
        });
        match client.watch_during(timeout_at(deadline.into(), task)).await {
            Ok(bought) => bought,
            Err(_elapsed) => self.answer_as_saved(&id).await,
        }
    }

    async fn begin_and_drive(
        &self,
        purchase: Purchase,
        context: CallContext,
        mut permits: Permits,
        client: &ClientConnection,
        deadline: Instant,
    ) -> Result<Bought, CheckoutError> {
        if let Some(earlier) = self.begin_or_find(&purchase, &context, client).await? {
            return self.answer_retry(earlier, &purchase.order).await;
        }
        let mut driver = Driver::new(self, purchase, context, deadline);
        driver.event_permit = permits.event.take();
        let stop = handover::drive(&mut driver).await;
        let purchase = driver.purchase;
        match (stop, purchase.saga.state(), purchase.saga.rejection()) {
            (Stop::Unfinished, ..) => self.answer_as_saved(&purchase.id).await,
            // Inventory was busy. The purchase is deleted, so the buyer can retry.
            (_, State::Busy, Some(why)) => Err(CheckoutError::Busy(why.clone())),
            _ => Ok(Bought::Ended { purchase: Box::new(purchase), replayed: false }),
        }
    }

    /// Saves the new purchase, or returns the earlier one with its key.
    async fn begin_or_find(
        &self,
        purchase: &Purchase,
        context: &CallContext,
        client: &ClientConnection,
    ) -> Result<Option<Purchase>, CheckoutError> {
        for _ in 0..TRIES_MAX {
            let tried = self.try_to_begin(purchase, context, client).await?;
            if let Tried::Saved = tried {
                return Ok(None);
            }
            // Only this read shows that nothing was done with the key. And a retry must get its stored
            // answer, also if the event is sold out or the lock cluster is down.
            if let Some(earlier) = self.store.find(&purchase.order).await? {
                return Ok(Some(earlier));
            }
            if let Tried::Refused(refusal) = tried {
                return Err(refusal);
            }
            // This request had lost its lock, or the earlier purchase was just deleted.
        }
        Err(key_is_busy())
    }

    /// Runs the critical section (`begin.rs`) once. Fails only if the purchase may have been saved.
    async fn try_to_begin(
        &self,
        purchase: &Purchase,
        context: &CallContext,
        client: &ClientConnection,
    ) -> sqlx::Result<Tried> {
        // Most buyers of a burst end here, because the event has sold out while they waited.
        if let Some(why) = self.sold_out.refusal_of(purchase) {
            return Ok(Tried::Refused(CheckoutError::SoldOut(why)));
        }
        let error = match self.begin(purchase, context, client).await {
            Ok(Begun::Saved) => return Ok(Tried::Saved),
            Ok(Begun::KeyInUse | Begun::WriteRefused) => return Ok(Tried::NotSaved),
            Err(error) => error,
        };
        self.clean_up_after(&error, purchase).await;
        let CheckoutError::Unknown(Some(database_error)) = error else { return Ok(Tried::Refused(error)) };
        // The commit got no answer. It may still succeed, even if a read does not find the purchase yet.
        if is_outcome_unknown(&database_error) {
            return Err(database_error);
        }
        Ok(Tried::Refused(CheckoutError::Database(database_error)))
    }

    /// Removes what a failed begin has left.
    async fn clean_up_after(&self, error: &CheckoutError, purchase: &Purchase) {
        // When `begin` reads the key, it stores its fencing token in a row of the table `fence`.
        let name = purchase.order.fence_name();
        match error {
            CheckoutError::Injected(_) => fence::delete_unused(&self.store.db, &name).await,
            // In the background, because the database may be down. If the purchase was saved, the first
            // step leaves it to the recovery worker. If not, the second one deletes the row.
            CheckoutError::Unknown(Some(_database_error)) => {
                let this = self.clone();
                let purchase = purchase.clone();
                self.tasks.spawn(async move {
                    Driver::new(&this, purchase, CallContext::default(), Instant::now()).give_up().await;
                    fence::delete_unused(&this.store.db, &name).await;
                });
            }
            _ => {}
        }
    }

    /// Answers a request that begins nothing. It gets the refusal, unless an earlier purchase has its key.
    async fn answer_retry_or(&self, refusal: CheckoutError, order: &Order) -> Result<Bought, CheckoutError> {
        let earlier = self.store.find(order).await?.ok_or(refusal)?;
        self.answer_retry(earlier, order).await
    }

    /// Answers a request whose key an earlier purchase has.
    async fn answer_retry(&self, earlier: Purchase, order: &Order) -> Result<Bought, CheckoutError> {
        // The fingerprint is a hash of the buyer, the cart and the card. A true retry has the same one.
        if earlier.order.fingerprint != order.fingerprint {
            return Err(CheckoutError::KeyReused);
        }
        // The stored answer decides, not the status: a purchase that is being refunded is pending
        // again, and keeps its first answer.
        match earlier.answer_status {
            Some(_) => Ok(Bought::Ended { purchase: Box::new(earlier), replayed: true }),
            None => Err(CheckoutError::InProgress(self.announce(earlier).await?.id)),
        }
    }

    /// Answers a request that has not finished its purchase. Uses the saved state, because an
    /// unsaved decision may still change.
    async fn answer_as_saved(&self, id: &PurchaseId) -> Result<Bought, CheckoutError> {
        // A purchase that is missing may still be inserted.
        let purchase = self.store.get(id).await?.ok_or_else(CheckoutError::purchase_missing)?;
        Ok(match purchase.answer_status {
            Some(_) => Bought::Ended { purchase: Box::new(purchase), replayed: false },
            None => Bought::InProgress(Box::new(self.announce(purchase).await?.view())),
        })
    }

    /// Returns the newest purchases, of one buyer or of all. Leaves out one that was deleted meanwhile.
    pub(crate) async fn list(&self, buyer: Option<&Buyer>, limit: u32) -> sqlx::Result<Vec<Purchase>> {
        let listed = self.store.list(buyer, limit).await?.into_iter().map(|purchase| async {
            let stays = purchase.answer_status.is_some() || self.keep(&purchase).await?;
            Ok::<_, sqlx::Error>(stays.then_some(purchase))
        });
        Ok(try_join_all(listed).await?.into_iter().flatten().collect())
    }

    /// Keeps an unfinished purchase, before the buyer gets its id.
    async fn announce(&self, purchase: Purchase) -> Result<Purchase, CheckoutError> {
        if self.keep(&purchase).await? { Ok(purchase) } else { Err(CheckoutError::purchase_missing()) }
    }

    /// Makes sure that an unfinished purchase is never deleted. Returns `false` if it is already gone.
    async fn keep(&self, purchase: &Purchase) -> sqlx::Result<bool> {
        Ok(purchase.was_taken_over() || self.store.announce(&purchase.id).await?)
    }
}

fn key_is_busy() -> CheckoutError {
    CheckoutError::Busy(Rejection::for_now(
        ProblemKind::Busy,
        "too many requests use this key; nothing was done",
    ))
}
