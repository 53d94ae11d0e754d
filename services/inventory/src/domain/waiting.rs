//! Waits for the lock of a cart, but only while the cart has a chance.
//!
//! A refusal writes nothing, so it needs no lock. If 1,000 buyers want 100 seats, the first request that reads "no seat is free"
//! notifies the waiters of its instance, and they leave the queue.
//!
//! A cart with several events waits in the queue of each. Behind a breakpoint, which can hold one lock for minutes, it would
//! stop the sale of its other events. So while the presenter has breakpoints, such a cart waits only briefly.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::select_all;
use guard::{Entry, GuardError};
use parking_lot::{Mutex, MutexGuard};
use ticketing_types::{EventId, Strategy};
use tokio::sync::watch;

use super::Inventory;
use super::cart::{self, CartEvent};
use super::error::InventoryError;
use super::request::HoldRequest;

/// When the map has this many events, those without a waiter are forgotten.
const EVENTS_MAX: usize = 10_000;

/// How long a cart with several events waits for its locks while the presenter has breakpoints.
const WAIT_BESIDE_BREAKPOINTS: Duration = Duration::from_millis(250);

/// Returns the name of an event's lock.
pub(crate) fn lock_name(id: &EventId) -> String {
    format!("event/{id}")
}

impl Inventory {
    /// Waits for the locks of the cart's events. `None` if the hold's id is in use.
    pub(super) async fn lock(
        &self,
        request: &HoldRequest,
        deadline: Instant,
    ) -> Result<Option<Entry>, InventoryError> {
        let names: Vec<_> = request.body.items.by_event().into_keys().map(lock_name).collect();
        let enter = || {
            self.guards.enter(request.strategy, &names, deadline.saturating_duration_since(Instant::now()))
        };
        if matches!(request.strategy, Strategy::None | Strategy::Atomic | Strategy::Optimistic) {
            return Ok(Some(enter().await?));
        }
        let can_block_others = names.len() > 1 && request.context.fault.controlled.is_none();
        loop {
            // A first look without the lock, which can only refuse. The critical section reads again.
            let Some(cart) = self.read(request, None).await? else { return Ok(None) };
            cart::price_if_available(&cart)?;
            let mut entry = tokio::select! {
                biased;
                // Reads again: this request may be the retry of one that got a seat.
                () = self.waiters.sold_out(&cart) => continue,
                entry = enter() => entry?,
                () = self.breakpoints_are_set(), if can_block_others => return Err(GuardError::WaitTimeout.into()),
            };
            // A new lock has an older token than the row only if the lock cluster has lost its data. Then release it
            // and lock again: `learn_token` makes the next token higher.
            let newest = cart.iter().map(|event| event.stock.fencing_token).max().unwrap_or(0);
            let is_stale = entry.learn_token(newest);
            if !is_stale {
                return Ok(Some(entry));
            }
            if Instant::now() >= deadline {
                return Err(GuardError::WaitTimeout.into());
            }
        }
    }

    /// Completes when the presenter has breakpoints, and not before [`WAIT_BESIDE_BREAKPOINTS`].
    async fn breakpoints_are_set(&self) {
        loop {
            tokio::time::sleep(WAIT_BESIDE_BREAKPOINTS).await;
            if self.faults.has_breakpoints() {
                return;
            }
        }
    }
}

/// The requests of this instance that wait for a lock, by event. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Waiters(Arc<Mutex<HashMap<EventId, watch::Sender<()>>>>);

impl Waiters {
    pub(super) fn notify_sold_out(&self, event_id: &EventId) {
        // Dropping the sender wakes its receivers.
        self.events().remove(event_id);
    }

    /// Completes when an event of the cart has no free seat.
    async fn sold_out(&self, cart: &[CartEvent<'_>]) {
        let mut receivers: Vec<_> = cart.iter().map(|event| self.subscribe(event.id)).collect();
        _ = select_all(receivers.iter_mut().map(|receiver| Box::pin(receiver.changed()))).await;
    }

    fn subscribe(&self, event_id: &EventId) -> watch::Receiver<()> {
        let mut events = self.events();
        if events.len() >= EVENTS_MAX {
            events.retain(|_, sender| !sender.is_closed());
        }
        events.entry(event_id.clone()).or_default().subscribe()
    }

    fn events(&self) -> MutexGuard<'_, HashMap<EventId, watch::Sender<()>>> {
        self.0.lock()
    }
}
