//! Notifies the requests that are waiting for an event's lock when the event sells out.

use std::collections::HashMap;
use std::sync::Arc;

use futures::future::select_all;
use parking_lot::Mutex;
use ticketing_types::{Cart, EventId};
use tokio::sync::watch;

/// At this size, events without subscribers are evicted from the map.
const EVENTS_MAX: usize = 10_000;

/// One channel per event, for this instance's waiting requests. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct SoldOutNotifier(Arc<Mutex<HashMap<EventId, watch::Sender<()>>>>);

impl SoldOutNotifier {
    pub(super) fn notify_sold_out(&self, event_id: &EventId) {
        // Dropping the sender wakes its receivers.
        self.0.lock().remove(event_id);
    }

    /// Completes when one of the cart's events sells out after this call, even before the future is first
    /// polled.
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
        let (notifier, cart) = (SoldOutNotifier::default(), cart.expect("a cart"));
        let sold_out = notifier.sold_out(&cart);
        notifier.notify_sold_out(&EventId::parse("b").expect("an id"));
        assert_eq!(sold_out.now_or_never(), Some(()));
        assert_eq!(notifier.sold_out(&cart).now_or_never(), None);
    }
}
