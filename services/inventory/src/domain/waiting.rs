//! Waits for the locks of a cart's events: step 1 of the critical section (`last_ticket_race.rs`).
//!
//! If 1,000 buyers want 100 seats, 900 of them will be refused. A refusal writes nothing, so it needs
//! no lock. A request therefore looks at the stock before it joins the queue of a lock, and it leaves
//! the queue when another request of this instance has seen that no seat is left.

use std::time::Instant;

use guard::{Entry, GuardError};
use ticketing_types::EventId;

use super::Inventory;
use super::cart::{self, CartEvent};
use super::error::NotPlaced;
use super::request::HoldRequest;

/// Returns the name of an event's lock.
pub(crate) fn lock_name(id: &EventId) -> String {
    format!("event/{id}")
}

impl Inventory {
    /// Returns the permission to enter the critical section. Its fencing token, if any, is not outdated.
    pub(super) async fn lock(&self, request: &HoldRequest, deadline: Instant) -> Result<Entry, NotPlaced> {
        if !request.strategy.takes_lock() {
            // There is no queue, so this returns at once.
            return Ok(self.enter(request, deadline).await?);
        }
        // This loop repeats only if the lock cluster has lost its data. Its tokens then begin again
        // below those in our database, which would refuse the write. `learn_token` notices that, and
        // makes the token of the next lock high enough.
        loop {
            let (mut entry, cart) = self.enter_unless_sold_out(request, deadline).await?;
            let is_token_too_low = entry.learn_token(highest_stored_token(&cart));
            if !is_token_too_low {
                return Ok(entry);
            }
            if Instant::now() >= deadline {
                return Err(GuardError::WaitTimeout.into());
            }
        }
    }

    /// Waits for the locks as long as the seats are free. Also returns what it read before the wait.
    async fn enter_unless_sold_out<'a>(
        &self,
        request: &'a HoldRequest,
        deadline: Instant,
    ) -> Result<(Entry, Vec<CartEvent<'a>>), NotPlaced> {
        loop {
            // Before the read, or an event could sell out unnoticed while the others are read.
            let sold_out = self.waiters.sold_out(&request.body.items);

            // 1. Refuse a cart that cannot be held. This read has no lock, so the section reads again.
            let cart = self.read_cart(request, None).await?;
            cart::price_if_available(&cart)?;

            // 2. Wait. If an event sells out meanwhile, go back to step 1. It refuses the request, or
            //    finds that an earlier copy of this request got the seats.
            let entry = tokio::select! {
                biased;
                () = sold_out => continue,
                entry = self.enter(request, deadline) => entry?,
            };
            return Ok((entry, cart));
        }
    }

    /// Waits in the queue of each event of the cart.
    async fn enter(&self, request: &HoldRequest, deadline: Instant) -> Result<Entry, GuardError> {
        let names: Vec<_> = request.body.items.by_event().into_keys().map(lock_name).collect();
        let wait = deadline.saturating_duration_since(Instant::now());
        tokio::select! {
            biased;
            entry = self.guards.enter(request.strategy, &names, wait) => entry,
            // Only during a demonstration, in which a lock can be held for minutes (`observing.rs`).
            () = self.must_give_way_to_presenter(&request.context, &names) => Err(GuardError::WaitTimeout),
        }
    }
}

/// Returns the highest fencing token that has written one of these events.
fn highest_stored_token(cart: &[CartEvent<'_>]) -> i64 {
    cart.iter().map(|event| event.stock.fencing_token).max().unwrap_or(0)
}
