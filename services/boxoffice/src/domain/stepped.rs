//! Keeps other purchases away from those that the presenter runs step by step.
//!
//! A purchase at a breakpoint holds the lock of its event for minutes. A cart with this event and another one would wait in the
//! queues of both, and all later buyers of the other event would wait behind it. So the front door refuses such a cart.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use service_kit::Problem;
use ticketing_types::{Cart, EventId};

const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The carts of the requests with breakpoints that are in progress.
#[derive(Debug, Default)]
pub(crate) struct Stepped(Mutex<Vec<Cart>>);

/// Keeps a cart in [`Stepped`] until it is dropped.
pub(crate) struct Stepping<'a>(&'a Stepped, Cart);

impl Stepped {
    pub(crate) fn add(&self, cart: Cart) -> Stepping<'_> {
        self.carts().push(cart.clone());
        Stepping(self, cart)
    }

    /// Refuses a cart that could queue for two locks behind a breakpoint. Also refuses each cart with the event of the scene,
    /// whose seats are for its own two purchases.
    pub(crate) fn admit(&self, cart: &Cart, scene: Option<&EventId>) -> Result<(), Problem> {
        let (events, carts) = (cart.by_event(), self.carts());
        let stepped =
            carts.iter().flat_map(Cart::lines).map(|line| &line.event_id).filter(|_| events.len() > 1);
        match stepped.chain(scene).find(|event_id| events.contains_key(event_id)) {
            None => Ok(()),
            Some(event_id) => Err(Problem::busy("event-on-stage", RETRY_AFTER)
                .detail(format!("the presenter sells {event_id} step by step; nothing was done"))
                .with("event_id", event_id)),
        }
    }

    fn carts(&self) -> MutexGuard<'_, Vec<Cart>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Stepping<'_> {
    fn drop(&mut self) {
        let mut carts = self.0.carts();
        if let Some(at) = carts.iter().position(|cart| *cart == self.1) {
            carts.swap_remove(at);
        }
    }
}
