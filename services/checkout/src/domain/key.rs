//! Finds out which purchase has the idempotency key of a request: a new one, or an earlier one.
//!
//! The critical section (`begin.rs`) decides that. This file does what is needed around it. It skips
//! the section if the event is known to be sold out, repeats it after a lost lock, and cleans up
//! after an error.

use std::time::Duration;

use guard::{ClientConnection, fence};
use ticketing_types::CallContext;
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;

use super::Checkout;
use super::begin::Begun;
use super::error::CheckoutError;
use super::purchase::Purchase;
use super::saga::Rejection;

/// How often a request enters the critical section, if it loses its lock each time.
const TRIES_MAX: u32 = 3;
/// The number of permits: how many purchases an instance begins at the same time.
pub(crate) const BEGINNING_MAX: usize = 32;
/// How long a purchase waits for a permit.
const PERMIT_WAIT: Duration = Duration::from_millis(500);

/// Which purchase has the key of a request.
pub(super) enum KeyOwner {
    /// The one that this request has just saved.
    New,
    /// That of an earlier request.
    Earlier(Box<Purchase>),
}

impl Checkout {
    /// Begins the purchase, or finds the earlier one with its key.
    pub(super) async fn begin_or_find(
        &self,
        purchase: &Purchase,
        context: &CallContext,
        client: &ClientConnection,
    ) -> Result<KeyOwner, CheckoutError> {
        let _permit = self.slow_down_burst().await;
        for _ in 0..TRIES_MAX {
            if let Some(why) = self.known_sold_out(purchase) {
                return self.find_or_fail(purchase, CheckoutError::SoldOut(why)).await;
            }
            match self.begin(purchase, context, client).await {
                Ok(Begun::Saved) => return Ok(KeyOwner::New),
                Ok(Begun::KeyInUse | Begun::WriteRefused) => match self.store.find(&purchase.order).await? {
                    Some(earlier) => return Ok(KeyOwner::Earlier(Box::new(earlier))),
                    // This request had lost its lock, or the earlier purchase was just deleted.
                    None => continue,
                },
                Err(error @ CheckoutError::Database(_)) => {
                    self.leave_to_recovery(purchase.clone());
                    return Err(error);
                }
                Err(error) => return self.find_or_fail(purchase, error).await,
            }
        }
        Err(CheckoutError::Busy(Rejection::new("busy", "too many requests use this key; nothing was done")))
    }

    /// Waits for a permit, so that only a few purchases begin at once. The first buyers of a burst then
    /// finish early, and most others find the event sold out before they lock or write anything.
    ///
    /// A permit only saves work. If none is free in time, the purchase begins without one, because the
    /// requests with the permits may be waiting for locks that this one does not need.
    async fn slow_down_burst(&self) -> Option<SemaphorePermit<'_>> {
        match timeout(PERMIT_WAIT, self.beginning.acquire()).await {
            Ok(permit) => permit.ok(),
            Err(_elapsed) => None,
        }
    }

    /// Returns the refusal of a cart whose events are known to be sold out. Not under a strategy
    /// that can oversell: its writes overwrite each other, so a sold-out event may have seats
    /// again.
    fn known_sold_out(&self, purchase: &Purchase) -> Option<Rejection> {
        if purchase.terms.strategy.never_oversells() {
            self.sold_out.refuse(&purchase.order.items)
        } else {
            None
        }
    }

    /// Fails with `error`, unless an earlier purchase has the key. So a retry gets its stored
    /// answer, also if the event is sold out or the lock cluster is down.
    async fn find_or_fail(
        &self,
        purchase: &Purchase,
        error: CheckoutError,
    ) -> Result<KeyOwner, CheckoutError> {
        if let Some(earlier) = self.store.find(&purchase.order).await? {
            return Ok(KeyOwner::Earlier(Box::new(earlier)));
        }
        // When `begin` reads the key, it stores its fencing token in a row of the table `fence`. An
        // injected error can come after that read, and would leave a row that no purchase uses.
        if matches!(error, CheckoutError::Injected(_)) {
            fence::delete_unused(&self.store.db, &purchase.order.fence_name()).await;
        }
        Err(error)
    }

    /// Cleans up after an error of the database, which leaves unknown whether the purchase was
    /// saved. So both cases are handled: `give_up` leaves a saved purchase to the recovery worker, and
    /// `delete_unused` deletes the fence's row of an unsaved one. Each does nothing in the other case.
    fn leave_to_recovery(&self, purchase: Purchase) {
        let store = self.store.clone();
        self.tasks.spawn(async move {
            store.give_up(&purchase).await;
            fence::delete_unused(&store.db, &purchase.order.fence_name()).await;
        });
    }
}
