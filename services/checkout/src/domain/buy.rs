//! Executes a request to buy: begins its purchase, runs its steps, and returns what the buyer gets.
//!
//! Each request has an *idempotency key*, which the buyer sends again with each retry. The first
//! request with a key begins a purchase, and the later ones get the answer of that purchase.
//!
//! The purchase runs in its own task, and the request only waits for that task. So a purchase is not
//! left half done if the buyer disconnects, or if the request must answer "still in progress".

use std::time::Instant;

use guard::ClientConnection;
use ticketing_types::checkout::PurchaseView;
use ticketing_types::{CallContext, PurchaseId};
use tokio::time::timeout_at;

use super::Checkout;
use super::driver::Driven;
use super::key::KeyOwner;
use super::purchase::{Order, Purchase, Terms};
use super::saga::{Rejection, State};

pub use super::begin::CRITICAL_SECTION;
pub use super::error::CheckoutError;

/// Purchases that an instance works on at the same time.
const PURCHASES_MAX: usize = 8192;

/// What the buyer gets.
#[derive(Debug)]
pub enum Bought {
    /// The stored answer of a purchase that has ended. `replayed` says that this request is a retry.
    Ended { purchase: Box<Purchase>, replayed: bool },
    /// The purchase continues.
    InProgress(Box<PurchaseView>),
}

impl Checkout {
    /// Buys, or returns the answer of an earlier request with the same key.
    pub async fn buy(&self, order: Order, context: CallContext) -> Result<Bought, CheckoutError> {
        let mut terms = Terms::of(&context, self.settings.default_strategy);
        terms.charge_strategy = self.guards.charge_strategy(terms.charge_strategy);
        let purchase = Purchase::new(order, terms);
        tracing::Span::current().record("strategy", purchase.terms.strategy.name());

        // The server limits only open requests. Purchases outlive them, so they need their own limit.
        if self.tasks.count() >= PURCHASES_MAX {
            let why = Rejection::new("overloaded", "too many purchases are in progress");
            return Err(CheckoutError::Busy(why));
        }

        if context.is_step_by_step() {
            // Boxed, so that the future of an ordinary request does not grow.
            return Box::pin(self.run_for_presenter(purchase, context)).await;
        }
        self.run_in_task(purchase, context).await
    }

    /// Starts the task of the purchase, and waits for it as long as the request's time budget allows.
    async fn run_in_task(&self, purchase: Purchase, context: CallContext) -> Result<Bought, CheckoutError> {
        let id = purchase.id.clone();
        let deadline = Instant::now() + self.settings.budget;

        // `client` tells the task if the buyer disconnects. The task then stops only if it still waits
        // for its first lock, and so has done nothing.
        let client = ClientConnection::default();
        let task = self.tasks.finish({
            let (this, client) = (self.clone(), client.clone());
            async move { this.begin_and_drive(purchase, context, &client, deadline).await }
        });
        match client.watch_during(timeout_at(deadline.into(), task)).await {
            Ok(bought) => bought,
            Err(_elapsed) => self.answer_as_saved(id).await,
        }
    }

    /// Does the work of the task.
    async fn begin_and_drive(
        &self,
        mut purchase: Purchase,
        context: CallContext,
        client: &ClientConnection,
        deadline: Instant,
    ) -> Result<Bought, CheckoutError> {
        // 1. Save the new purchase, unless an earlier one has its key (`key.rs`).
        if let KeyOwner::Earlier(earlier) = self.begin_or_find(&purchase, &context, client).await? {
            return answer_retry(earlier, &purchase.order);
        }

        // 2. Hold the seats, reserve the money, and make the tickets (`driver.rs`).
        match self.drive_purchase(&mut purchase, context, deadline).await {
            Driven::Finished => answer_finished(purchase),
            Driven::Unfinished => self.answer_as_saved(purchase.id).await,
        }
    }

    /// Answers a request that has not finished its purchase. Uses the saved state, because an
    /// unsaved decision may still change.
    async fn answer_as_saved(&self, id: PurchaseId) -> Result<Bought, CheckoutError> {
        match self.store.get(&id).await {
            Ok(Some(purchase)) if purchase.answer_status.is_some() => {
                Ok(Bought::Ended { purchase: Box::new(purchase), replayed: false })
            }
            Ok(Some(purchase)) => Ok(Bought::InProgress(Box::new(purchase.view()))),
            // The purchase is not inserted yet, is deleted, or cannot be read. A retry of the
            // request finds out.
            Ok(None) | Err(_) => Err(CheckoutError::InProgress(id)),
        }
    }

    /// Runs a purchase that the presenter shows step by step. It may wait for minutes, so it gets more
    /// time, and the recovery worker must not mistake it for an abandoned one (`stepping.rs`).
    async fn run_for_presenter(
        &self,
        purchase: Purchase,
        context: CallContext,
    ) -> Result<Bought, CheckoutError> {
        let keep_alive = self.keep_from_recovery(&purchase.id);
        let bought = self.with_long_timeouts().run_in_task(purchase, context).await;
        drop(keep_alive);
        bought
    }
}

/// Answers the request that has finished its own purchase.
fn answer_finished(purchase: Purchase) -> Result<Bought, CheckoutError> {
    match (purchase.saga.state(), purchase.saga.rejection()) {
        // Inventory was busy, and nothing was done. No answer is stored, so the buyer can retry.
        (State::Busy, Some(why)) => Err(CheckoutError::Busy(why.clone())),
        _ => Ok(Bought::Ended { purchase: Box::new(purchase), replayed: false }),
    }
}

/// Answers a request whose key an earlier purchase has.
fn answer_retry(earlier: Box<Purchase>, order: &Order) -> Result<Bought, CheckoutError> {
    // The fingerprint is a hash of the buyer, the cart and the card. A true retry has the same one.
    if earlier.order.fingerprint != order.fingerprint {
        return Err(CheckoutError::KeyReused);
    }
    // The stored answer decides, not the status: a purchase that is being refunded is pending
    // again, and keeps its first answer.
    match earlier.answer_status {
        Some(_) => Ok(Bought::Ended { purchase: earlier, replayed: true }),
        None => Err(CheckoutError::InProgress(earlier.id)),
    }
}
