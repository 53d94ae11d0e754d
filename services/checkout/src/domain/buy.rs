//! Executes a request to buy: begins its purchase, drives it, and returns what the buyer gets.
//!
//! A buyer and a key have one purchase: the first request begins it (`begin.rs`), and the others get its answer.
//!
//! A request runs in its own task. If its client disconnects, or the purchase takes longer than the budget, the purchase
//! continues. Only a request that still waits for the lock of its key ends with its client.

use std::time::{Duration, Instant};

use guard::{Client, fence};
use ticketing_types::checkout::PurchaseView;
use ticketing_types::{CallContext, PurchaseId};
use tokio::time::{timeout, timeout_at};

use super::Checkout;
use super::purchase::{Order, Purchase, Terms};
use super::saga::{Rejection, State};

pub use super::begin::CRITICAL_SECTION;
pub use super::error::CheckoutError;

/// How often a request enters the critical section, if it loses its lock each time.
const TRIES_MAX: u32 = 3;

/// Purchases that an instance begins at the same time, under every strategy. So the first buyers of a burst finish early, and
/// most of the others find the event sold out before they lock or write anything.
pub(crate) const BEGINNING_MAX: usize = 32;
/// After this wait a purchase begins without a permit: those with the permits may be waiting for locks that it does not need.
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

/// Which purchase has the key of a request.
enum Begun {
    /// The one that this request has just saved.
    New,
    /// That of an earlier request.
    Earlier(Box<Purchase>),
}

impl Checkout {
    /// Buys, or returns the answer of an earlier request with the same key.
    pub async fn buy(&self, order: Order, context: CallContext) -> Result<Bought, CheckoutError> {
        let mut terms = Terms::of(&context, self.settings.default_strategy);
        terms.charge_strategy = self.guards.charge_strategy(terms.charge_strategy);
        let purchase = Purchase::new(order, terms);
        let id = purchase.id.clone();
        tracing::Span::current().record("strategy", purchase.terms.strategy.name());

        // 1. Refuse if too many purchases run. They continue without their clients, so the server's limit does not count them.
        if self.tasks.count() >= PURCHASES_MAX {
            let why = Rejection::new("overloaded", "too many purchases are in progress");
            return Err(CheckoutError::Busy(why));
        }

        // 2. Run the purchase in its own task. `controlled` marks one that the page runs step by step. It gets more time, and
        //    `_keeps_claim` stops the recovery worker from taking it over while it waits.
        let mut this = self.clone();
        let _keeps_claim = context.fault.controlled.is_some().then(|| this.allow_steps(&id));
        let deadline = Instant::now() + this.settings.budget;
        let (client, connection) = Client::connected();
        let task = self
            .tasks
            .finish(async move { this.begin_and_drive(purchase, context, &client, deadline).await });

        // 3. Wait for the task until the deadline. A client that disconnects meanwhile drops `connection`, which ends a wait for
        //    the lock. After the deadline the answer says that the purchase continues, so `disarm` lets that wait continue, too.
        let finished = timeout_at(deadline.into(), task).await;
        connection.disarm();
        match finished {
            Ok(bought) => bought,
            Err(_elapsed) => self.answer_as_saved(id).await,
        }
    }

    async fn begin_and_drive(
        &self,
        mut purchase: Purchase,
        context: CallContext,
        client: &Client,
        deadline: Instant,
    ) -> Result<Bought, CheckoutError> {
        if let Begun::Earlier(earlier) = self.begin_or_find(&purchase, &context, client).await? {
            return answer_retry(earlier, &purchase.order);
        }
        let is_finished = self.drive(&mut purchase, context, deadline).await;
        if !is_finished {
            return self.answer_as_saved(purchase.id).await;
        }
        match (purchase.saga.state(), purchase.saga.rejection()) {
            (State::Busy, Some(why)) => Err(CheckoutError::Busy(why.clone())),
            _ => Ok(Bought::Ended { purchase: Box::new(purchase), replayed: false }),
        }
    }

    /// Begins the purchase, or finds the earlier one with its key.
    async fn begin_or_find(
        &self,
        purchase: &Purchase,
        context: &CallContext,
        client: &Client,
    ) -> Result<Begun, CheckoutError> {
        let _permit = timeout(BEGIN_WITHIN, self.beginning.acquire()).await;
        for _ in 0..TRIES_MAX {
            if let Some(why) = self.known_sold_out(purchase) {
                return self.find_or_fail(purchase, CheckoutError::SoldOut(why)).await;
            }
            let is_saved = match self.begin(purchase, context, client).await {
                Ok(is_saved) => is_saved,
                Err(error @ CheckoutError::Database(_)) => {
                    self.leave_to_recovery(purchase.clone());
                    return Err(error);
                }
                Err(error) => return self.find_or_fail(purchase, error).await,
            };
            if is_saved {
                return Ok(Begun::New);
            }
            if let Some(earlier) = self.store.find(&purchase.order).await? {
                return Ok(Begun::Earlier(Box::new(earlier)));
            }
            // No purchase has the key: this request had lost its lock, or the earlier purchase was just deleted. Try again.
        }
        Err(CheckoutError::Busy(Rejection::new("busy", "too many requests use this key; nothing was done")))
    }

    /// Returns the refusal of a cart whose events are known to be sold out. Not under a strategy that can oversell: its writes
    /// overwrite each other, so a sold-out event may have seats again.
    fn known_sold_out(&self, purchase: &Purchase) -> Option<Rejection> {
        if purchase.terms.strategy.promises() { self.sold_out.refuse(&purchase.order.items) } else { None }
    }

    /// Fails with `error`, unless an earlier purchase has the key. So a retry gets its stored answer, also if the event is sold
    /// out or the lock cluster is down.
    async fn find_or_fail(&self, purchase: &Purchase, error: CheckoutError) -> Result<Begun, CheckoutError> {
        if let Some(earlier) = self.store.find(&purchase.order).await? {
            return Ok(Begun::Earlier(Box::new(earlier)));
        }
        // Before an injected error, `begin` may have added a row for this key to the table `fence`. No purchase will use it.
        if matches!(error, CheckoutError::Injected(_)) {
            fence::delete_unused(&self.store.db, &purchase.order.fence_name()).await;
        }
        Err(error)
    }

    /// Cleans up after an error of the database, which leaves unknown whether the purchase was saved. If it was, the recovery
    /// worker continues it. If not, its row in the fence is deleted.
    fn leave_to_recovery(&self, purchase: Purchase) {
        let store = self.store.clone();
        self.tasks.spawn(async move {
            store.give_up(&purchase).await;
            fence::delete_unused(&store.db, &purchase.order.fence_name()).await;
        });
    }

    /// Answers a request that has not finished its purchase. Uses the saved state, because an unsaved decision may still change.
    async fn answer_as_saved(&self, id: PurchaseId) -> Result<Bought, CheckoutError> {
        match self.store.get(&id).await {
            Ok(Some(purchase)) if purchase.answer_status.is_some() => {
                Ok(Bought::Ended { purchase: Box::new(purchase), replayed: false })
            }
            Ok(Some(purchase)) => Ok(Bought::InProgress(Box::new(purchase.view()))),
            // The purchase is not inserted yet, is deleted, or cannot be read. A retry of the request finds out.
            Ok(None) | Err(_) => Err(CheckoutError::InProgress(id)),
        }
    }
}

/// Answers a request whose key an earlier purchase has.
fn answer_retry(earlier: Box<Purchase>, order: &Order) -> Result<Bought, CheckoutError> {
    if earlier.order.fingerprint != order.fingerprint {
        return Err(CheckoutError::KeyReused);
    }
    // The stored answer decides, not the status: a purchase that is being refunded is pending again, and keeps its first answer.
    match earlier.answer_status {
        Some(_) => Ok(Bought::Ended { purchase: earlier, replayed: true }),
        None => Err(CheckoutError::InProgress(earlier.id)),
    }
}
