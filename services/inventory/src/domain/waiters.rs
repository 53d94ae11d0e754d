//! Tells the requests that wait for the lock of an event that its last seat is gone.

use std::collections::HashMap;
use std::sync::Arc;

use futures::future::select_all;
use parking_lot::Mutex;
use ticketing_types::EventId;
use tokio::sync::watch;

use super::cart::CartEvent;

/// When the map has this many events, those without a waiter are forgotten.
const EVENTS_MAX: usize = 10_000;

/// The requests of this instance that wait for a lock, by event. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Waiters(Arc<Mutex<HashMap<EventId, watch::Sender<()>>>>);

impl Waiters {
    pub(super) fn notify_sold_out(&self, event_id: &EventId) {
        // Dropping the sender wakes its receivers.
        self.0.lock().remove(event_id);
    }

    /// Completes when an event of the cart has no free seat.
    pub(super) async fn sold_out(&self, cart: &[CartEvent<'_>]) {
        let mut receivers: Vec<_> = cart.iter().map(|event| self.subscribe(event.id)).collect();
        _ = select_all(receivers.iter_mut().map(|receiver| Box::pin(receiver.changed()))).await;
    }

    fn subscribe(&self, event_id: &EventId) -> watch::Receiver<()> {
        let mut events = self.0.lock();
        if events.len() >= EVENTS_MAX {
            events.retain(|_, sender| !sender.is_closed());
        }
        events.entry(event_id.clone()).or_default().subscribe()
    }
}
