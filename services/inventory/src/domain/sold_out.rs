//! Notifies the requests that are waiting for an event's lock when the event sells out.
//!
//! They can then leave the queue, instead of acquiring the lock only to find no seats (`locking.rs`).

use std::collections::HashMap;
use std::sync::Arc;

use futures::future::select_all;
use parking_lot::Mutex;
use ticketing_types::{Cart, EventId};
use tokio::sync::watch;

/// At this size, events without subscribers are evicted from the map.
const EVICTION_THRESHOLD: usize = 10_000;

/// One channel per event, for this instance's waiting requests. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct SoldOutNotifier {
    senders: Arc<Mutex<HashMap<EventId, watch::Sender<()>>>>,
}

impl SoldOutNotifier {
    pub(super) fn notify_sold_out(&self, event_id: &EventId) {
        // Dropping the sender wakes its receivers.
        self.senders.lock().remove(event_id);
    }

    /// Completes at the next notification for any of the cart's events. It subscribes immediately, so a
    /// notification before the first poll is not missed.
    pub(super) fn sold_out(&self, cart: &Cart) -> impl Future<Output = ()> + use<> {
        let mut receivers: Vec<_> = cart.lines().iter().map(|line| self.subscribe(&line.event_id)).collect();
        async move {
            let first_change = select_all(receivers.iter_mut().map(|receiver| Box::pin(receiver.changed())));
            // Nothing is ever sent, so the result is always the error for a dropped sender.
            _ = first_change.await;
        }
    }

    fn subscribe(&self, event_id: &EventId) -> watch::Receiver<()> {
        let mut senders = self.senders.lock();
        if senders.len() >= EVICTION_THRESHOLD {
            senders.retain(|_, sender| !sender.is_closed());
        }
        senders.entry(event_id.clone()).or_default().subscribe()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_request_that_is_still_reading_does_not_miss_the_last_seat() {
        let json = r#"[{"event_id": "a", "quantity": 1}, {"event_id": "b", "quantity": 1}]"#;
        let cart: Cart = serde_json::from_str(json).expect("a cart");
        let notifier = SoldOutNotifier::default();

        // The event sells out before the future is first polled.
        let sold_out = notifier.sold_out(&cart);
        notifier.notify_sold_out(&EventId::parse("b").expect("an id"));
        assert_eq!(sold_out.now_or_never(), Some(()));

        // A later subscriber does not see that notification.
        assert_eq!(notifier.sold_out(&cart).now_or_never(), None);
    }
}
