//! Buying and cancelling.
//!
//! A buyer and a key have one purchase: the first request begins it (`begin.rs`), and the others get its answer.
//!
//! A request runs in its own task. If its client disconnects, or the purchase takes longer than the budget, the purchase
//! continues. Only a request that still waits for the lock of its key ends with its client.

use std::time::{Duration, Instant};

use guard::{Client, fence};
use ticketing_types::checkout::{PurchaseStatus, PurchaseView};
use ticketing_types::{CallContext, PurchaseId};
use tokio::time::{timeout, timeout_at};

use super::Checkout;
use super::purchase::{Order, Purchase, Terms};
use super::saga::{Rejection, State};

pub use super::begin::CRITICAL_SECTION;
pub use super::error::CheckoutError;

/// How often a request enters the critical section, if its write is refused and there is no other purchase.
const TRIES_MAX: u32 = 3;

/// Purchases that an instance begins at the same time, under every strategy. So the first buyers of a burst finish early, and
/// most of the others find the event sold out before they lock or write anything.
pub(crate) const BEGINNING_MAX: usize = 32;
/// After this wait a purchase begins all the same: those before it may wait for locks that it does not need.
const BEGIN_WITHIN: Duration = Duration::from_millis(500);

/// Purchases that an instance works on at the same time.
const PURCHASES_MAX: usize = 8192;

/// What the buyer gets.
#[derive(Debug)]
pub enum Bought {
    /// The stored answer of a purchase that has ended.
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
        // Purchases continue without their clients, so the limit of requests in progress does not limit them.
        if self.tasks.count() >= PURCHASES_MAX {
            return Err(CheckoutError::Busy(Rejection::new(
                "overloaded",
                "too many purchases are in progress",
            )));
        }
        let (id, mut this) = (purchase.id.clone(), self.clone());
        let _claim = context.fault.controlled.is_some().then(|| this.allow_steps(&id));
        let deadline = Instant::now() + this.settings.budget;
        let (client, connection) = Client::connected();
        let bought = self
            .tasks
            .finish(async move { this.begin_and_drive(purchase, context, &client, deadline).await });
        let bought = timeout_at(deadline.into(), bought).await;
        // The client gets an answer, which may say that the purchase continues.
        connection.disarm();
        match bought {
            Ok(bought) => bought,
            Err(_) => self.unfinished(id).await,
        }
    }

    /// Returns a purchase that its request has not finished, as it is saved: a decision that could not be saved may change.
    async fn unfinished(&self, id: PurchaseId) -> Result<Bought, CheckoutError> {
        match self.store.get(&id).await {
            Ok(Some(purchase)) if purchase.answer_status.is_some() => {
                Ok(Bought::Ended { purchase: Box::new(purchase), replayed: false })
            }
            Ok(Some(purchase)) => Ok(Bought::InProgress(Box::new(purchase.view()))),
            // Not inserted yet, deleted, or unknown: the same request finds out.
            Ok(None) | Err(_) => Err(CheckoutError::InProgress(id)),
        }
    }

    async fn begin_and_drive(
        &self,
        mut purchase: Purchase,
        context: CallContext,
        client: &Client,
        deadline: Instant,
    ) -> Result<Bought, CheckoutError> {
        if let Some(earlier) = self.begin_or_find(&purchase, &context, client).await? {
            return repeat(earlier, &purchase.order);
        }
        let is_over = self.drive(&mut purchase, context, deadline).await;
        match purchase.saga.rejection() {
            _ if !is_over => self.unfinished(purchase.id.clone()).await,
            Some(why) if purchase.saga.state() == State::Busy => Err(CheckoutError::Busy(why.clone())),
            _ => Ok(Bought::Ended { purchase: Box::new(purchase), replayed: false }),
        }
    }

    /// Begins the purchase, or returns the earlier one with its key.
    async fn begin_or_find(
        &self,
        purchase: &Purchase,
        context: &CallContext,
        client: &Client,
    ) -> Result<Option<Purchase>, CheckoutError> {
        let Purchase { order, terms, .. } = purchase;
        let _turn = timeout(BEGIN_WITHIN, self.beginning.acquire()).await;
        for _ in 0..TRIES_MAX {
            // Under the other strategies a sold-out event may have seats again: their writes overwrite each other.
            let begun = match self.sold_out.refuse(&order.items).filter(|_| terms.strategy.promises()) {
                Some(why) => Err(CheckoutError::SoldOut(why)),
                None => self.begin(purchase, context, client).await,
            };
            match begun {
                Ok(true) => return Ok(None),
                Err(error @ CheckoutError::Database(_)) => {
                    // The purchase may exist, and has no driver: the recovery worker continues it.
                    let (store, purchase) = (self.store.clone(), purchase.clone());
                    self.tasks.spawn(async move {
                        store.give_up(&purchase).await;
                        fence::delete_unused(&store.db, &purchase.order.fence_name()).await;
                    });
                    return Err(error);
                }
                // A retry gets its stored answer, also if the event is sold out or the lock cluster is down.
                refused => {
                    if let Some(earlier) = self.store.find(order).await? {
                        return Ok(Some(earlier));
                    }
                    if matches!(refused, Err(CheckoutError::Injected(_))) {
                        fence::delete_unused(&self.store.db, &order.fence_name()).await;
                    }
                    refused?;
                }
            }
        }
        Err(CheckoutError::Busy(Rejection::new("busy", "too many requests use this key; nothing was done")))
    }

    /// Cancels a purchase. `pending` means that it is still being undone or refunded.
    ///
    /// The cancellation is written to the row, and this request takes the purchase over from its driver. Before the pivot the
    /// purchase is undone, a completed one is refunded. Whether its seats are sold again is a setting of each event
    /// (decision 0010).
    pub async fn cancel(&self, id: PurchaseId, context: CallContext) -> Result<PurchaseView, CheckoutError> {
        let (this, purchase_id, deadline) = (self.clone(), id.clone(), Instant::now() + self.settings.budget);
        let cancelled = self.tasks.finish(async move {
            if let Some(mut purchase) = this.store.cancel(&purchase_id).await? {
                this.drive(&mut purchase, context, deadline).await;
            }
            Ok::<_, sqlx::Error>(())
        });
        if let Ok(result) = timeout_at(deadline.into(), cancelled).await {
            result?;
        }
        let purchase = self.store.get(&id).await?.ok_or(CheckoutError::NotFound)?;
        let mut view = purchase.view();
        if purchase.cancel_requested && view.status == PurchaseStatus::Completed {
            view.status = PurchaseStatus::Pending;
        }
        Ok(view)
    }
}

/// What an earlier purchase with the same key means for this order.
fn repeat(earlier: Purchase, order: &Order) -> Result<Bought, CheckoutError> {
    if earlier.order.fingerprint != order.fingerprint {
        return Err(CheckoutError::KeyReused);
    }
    // A completed purchase that is being refunded is in progress again, and its first answer is still the answer.
    match earlier.answer_status {
        Some(_) => Ok(Bought::Ended { purchase: Box::new(earlier), replayed: true }),
        None => Err(CheckoutError::InProgress(earlier.id)),
    }
}
