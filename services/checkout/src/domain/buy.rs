//! Executes a request to buy: begins its purchase, starts a driver, and returns what the buyer gets.
//!
//! Each request has an *idempotency key*, which the buyer sends again with each retry. The first
//! request with a key begins a purchase, and the later ones get the answer of that purchase.
//!
//! The purchase runs in its own task, and the request only waits for that task. So a purchase is not
//! left half done if the buyer disconnects, or if the request must answer "still in progress".

use std::time::{Duration, Instant};

use futures::future::try_join_all;
use guard::{ClientConnection, fence};
use service_db::is_outcome_unknown;
use ticketing_types::checkout::PurchaseView;
use ticketing_types::{Buyer, CallContext, ProblemKind, PurchaseId};
use tokio::time::{timeout, timeout_at};

use super::begin::Begun;
pub use super::begin::CRITICAL_SECTION;
use super::driver::{Driver, Stop};
pub use super::error::CheckoutError;
use super::purchase::{Order, Purchase, Terms};
use super::saga::{Rejection, State};
use super::{Checkout, handover, stepping};

/// Purchases that an instance works on at the same time.
const PURCHASES_MAX: usize = 8192;
/// How often a request enters the critical section, if it loses its lock each time.
const TRIES_MAX: u32 = 3;
/// The number of permits: how many purchases an instance begins at the same time.
pub(crate) const BEGINNING_MAX: usize = 32;
/// How long a purchase waits for a permit.
const PERMIT_WAIT: Duration = Duration::from_millis(500);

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
            let why = Rejection::of_kind(ProblemKind::Overloaded, "too many purchases are in progress");
            return Err(CheckoutError::Busy(why));
        }
        let id = purchase.id.clone();
        let mut this = self.clone();
        let _patience = context.is_step_by_step().then(|| stepping::be_patient(&mut this, &id));
        let deadline = Instant::now() + this.settings.budget;

        // `client` tells the task if the buyer disconnects. The task then stops only if it still waits
        // for its first lock, and so has done nothing.
        let client = ClientConnection::default();
        let task = self.tasks.finish({
            let client = client.clone();
            async move { this.begin_and_drive(purchase, context, &client, deadline).await }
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
        client: &ClientConnection,
        deadline: Instant,
    ) -> Result<Bought, CheckoutError> {
        if let Some(earlier) = self.begin_or_find(&purchase, &context, client).await? {
            return self.answer_retry(earlier, &purchase.order).await;
        }
        let mut driver = Driver::new(self, purchase, context, deadline);
        let stop = handover::drive(&mut driver).await;
        let purchase = driver.purchase;
        match (stop, purchase.saga.state(), purchase.saga.rejection()) {
            (Stop::Unfinished, ..) => self.answer_as_saved(&purchase.id).await,
            // Inventory was busy. The purchase is deleted, so the buyer can retry.
            (_, State::Busy, Some(why)) => Err(CheckoutError::Busy(why.clone())),
            _ => Ok(Bought::Ended { purchase: Box::new(purchase), replayed: false }),
        }
    }

    /// Saves the new purchase (`begin.rs`), or returns the earlier one with its key.
    async fn begin_or_find(
        &self,
        purchase: &Purchase,
        context: &CallContext,
        client: &ClientConnection,
    ) -> Result<Option<Purchase>, CheckoutError> {
        // Only a few purchases begin at once. So the first buyers of a burst finish early, and most others
        // find the event sold out before they lock or write anything. That only saves work, so the wait
        // is short: the requests with the permits may wait for locks that this one does not need.
        let _permit = timeout(PERMIT_WAIT, self.beginning.acquire()).await;
        for _ in 0..TRIES_MAX {
            let begun = match self.sold_out.refusal_of(purchase) {
                Some(why) => Err(CheckoutError::SoldOut(why)),
                None => self.begin(purchase, context, client).await,
            };
            if let Err(error) = &begun {
                self.clean_up_after(error, purchase).await;
            }
            let refusal = match begun {
                Ok(Begun::Saved) => return Ok(None),
                Ok(Begun::KeyInUse | Begun::WriteRefused) => None,
                // The purchase may have been saved, even if the read below would not find it yet.
                Err(CheckoutError::Unknown(Some(error))) if is_outcome_unknown(&error) => {
                    return Err(error.into());
                }
                Err(CheckoutError::Unknown(Some(error))) => Some(CheckoutError::Database(error)),
                Err(refusal) => Some(refusal),
            };
            // Only this read shows that nothing was done with the key. And a retry must get its stored
            // answer, also if the event is sold out or the lock cluster is down.
            match (self.store.find(&purchase.order).await?, refusal) {
                (Some(earlier), _) => return Ok(Some(earlier)),
                (None, Some(refusal)) => return Err(refusal),
                // This request had lost its lock, or the earlier purchase was just deleted.
                (None, None) => {}
            }
        }
        Err(CheckoutError::Busy(Rejection::of_kind(
            ProblemKind::Busy,
            "too many requests use this key; nothing was done",
        )))
    }

    /// Removes what a failed begin has left.
    async fn clean_up_after(&self, error: &CheckoutError, purchase: &Purchase) {
        // When `begin` reads the key, it stores its fencing token in a row of the table `fence`.
        let name = purchase.order.fence_name();
        match error {
            CheckoutError::Injected(_) => fence::delete_unused(&self.store.db, &name).await,
            // In the background, because the database may be down. If the purchase was saved, the first
            // step leaves it to the recovery worker. If not, the second one deletes the row.
            CheckoutError::Unknown(Some(_)) => {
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
        let purchase = self.store.get(id).await?.ok_or(CheckoutError::Unknown(None))?;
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
        if self.keep(&purchase).await? { Ok(purchase) } else { Err(CheckoutError::Unknown(None)) }
    }

    /// Makes sure that an unfinished purchase is never deleted. Returns `false` if it is already gone.
    async fn keep(&self, purchase: &Purchase) -> sqlx::Result<bool> {
        Ok(purchase.was_taken_over() || self.store.announce(&purchase.id).await?)
    }
}
