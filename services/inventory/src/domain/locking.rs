//! Acquires the locks of a cart's events: step 1 of the critical section (`last_ticket_race.rs`).
//!
//! If 1,000 buyers want 100 seats, 900 of them will be rejected. A rejection writes nothing, so it needs no
//! lock. A request therefore checks the stock before it queues for a lock, and leaves the queue when another
//! request on this instance finds the event sold out.

use std::time::Instant;

use guard::{Entry, GuardError};
use ticketing_types::EventId;

use super::Inventory;
use super::cart::{self, CartEvent};
use super::error::NotPlaced;
use super::request::HoldRequest;

pub(crate) fn lock_name(id: &EventId) -> String {
    format!("event/{id}")
}

impl Inventory {
    /// Acquires the locks. The returned [`Entry`] holds them until it is dropped.
    pub(super) async fn lock(&self, request: &HoldRequest, deadline: Instant) -> Result<Entry, NotPlaced> {
        if !request.strategy.takes_lock() {
            // A strategy without a lock has no queue, so this returns at once.
            return Ok(self.acquire(request, deadline).await?);
        }

        // Acquire again if the lock's fencing token is below the one in our database, which would reject the
        // write. That happens after the lock cluster has lost its data. `learn_token` detects it, and makes
        // the next grant's token high enough.
        loop {
            let (mut entry, cart) = self.acquire_unless_sold_out(request, deadline).await?;
            let is_token_too_low = entry.learn_token(highest_stored_token(&cart));
            if !is_token_too_low {
                if let Some(token) = entry.rule.fencing_token() {
                    request.fencing_token.get_or_init(|| token);
                }
                return Ok(entry);
            }
            if Instant::now() >= deadline {
                return Err(GuardError::WaitTimeout.into());
            }
        }
    }

    /// Waits for the locks while seats remain. Also returns the stock as it was before the wait.
    async fn acquire_unless_sold_out<'a>(
        &self,
        request: &'a HoldRequest,
        deadline: Instant,
    ) -> Result<(Entry, Vec<CartEvent<'a>>), NotPlaced> {
        loop {
            // Subscribe before reading, or one event could sell out unnoticed while the others are read.
            let sold_out = self.notifier.sold_out(&request.body.items);

            // 1. Reject a cart that cannot be held. This read takes no lock, so the critical section reads
            //    again.
            let cart = self.read_cart(request, None).await?;
            cart::price_if_available(&cart)?;

            // 2. Wait. If an event sells out meanwhile, return to step 1, which rejects the request or finds
            //    that a duplicate of it got the seats.
            let entry = tokio::select! {
                biased;
                () = sold_out => continue,
                entry = self.acquire(request, deadline) => entry?,
            };
            return Ok((entry, cart));
        }
    }

    /// Waits for the lock of each event in the cart.
    async fn acquire(&self, request: &HoldRequest, deadline: Instant) -> Result<Entry, GuardError> {
        let names: Vec<_> = request.body.items.by_event().into_keys().map(lock_name).collect();
        let timeout = deadline.saturating_duration_since(Instant::now());
        tokio::select! {
            biased;
            entry = self.guards.enter(request.strategy, &names, timeout) => entry,
            // This happens only during a demonstration, which can hold a lock for minutes (`observing.rs`).
            () = self.abort_wait_for_breakpoints(&request.context, &names) => Err(GuardError::WaitTimeout),
        }
    }
}

fn highest_stored_token(cart: &[CartEvent<'_>]) -> i64 {
    cart.iter().map(|event| event.stock.fencing_token).max().unwrap_or(0)
}
