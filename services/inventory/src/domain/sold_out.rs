//! Tells the requests that wait for the lock of an event that its last seat is gone.

use std::collections::HashMap;
use std::sync::Arc;

use futures::future::select_all;
use parking_lot::Mutex;
use ticketing_types::{Cart, EventId};
use tokio::sync::watch;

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

    /// Completes when an event of the cart sells out after this call, also before the first poll.
    pub(super) fn sold_out(&self, cart: &Cart) -> impl Future<Output = ()> + use<> {
        let mut receivers: Vec<_> = cart.lines().iter().map(|line| self.subscribe(&line.event_id)).collect();
        async move { _ = select_all(receivers.iter_mut().map(|receiver| Box::pin(receiver.changed()))).await }
    }

    fn subscribe(&self, event_id: &EventId) -> watch::Receiver<()> {
        let mut events = self.0.lock();
        if events.len() >= EVENTS_MAX {
            events.retain(|_, sender| !sender.is_closed());
        }
        events.entry(event_id.clone()).or_default().subscribe()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_request_that_is_still_reading_does_not_miss_the_last_seat() {
        let cart =
            serde_json::from_str(r#"[{"event_id": "a", "quantity": 1}, {"event_id": "b", "quantity": 1}]"#);
        let (waiters, cart) = (Waiters::default(), cart.expect("a cart"));
        let sold_out = waiters.sold_out(&cart);
        waiters.notify_sold_out(&EventId::parse("b").expect("an id"));
        assert_eq!((sold_out.now_or_never(), waiters.sold_out(&cart).now_or_never()), (Some(()), None));
    }
}
