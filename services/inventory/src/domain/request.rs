//! A request for a hold. A *hold* reserves the seats of a cart for a short time, while the buyer pays.

use std::sync::OnceLock;
use std::time::Duration;

use ticketing_types::inventory::{HoldView, PlaceHold};
use ticketing_types::{CallContext, EventId, HoldId, Money, SectionTimings, Strategy};
use timestamp::Timestamp;

#[derive(Debug)]
pub(crate) struct HoldRequest {
    /// Chosen by the client. A retry has the same id.
    pub(crate) id: HoldId,
    /// The buyer, the cart and an optional TTL.
    pub(crate) body: PlaceHold,
    /// How the seats are protected from other requests.
    pub(crate) strategy: Strategy,
    /// The headers that are propagated between services.
    pub(crate) context: CallContext,
    /// The fencing token that the write carries, if any, for the log. It is set once the lock is granted.
    pub(crate) fencing_token: OnceLock<i64>,
}

impl HoldRequest {
    /// Returns the event with the lowest id, which represents the cart wherever only one event fits,
    /// as in a log line.
    pub(super) fn first_event(&self) -> &EventId {
        self.body.items.by_event().into_keys().next().expect("a cart has at least one line")
    }

    pub(super) fn ttl(&self) -> Option<Duration> {
        self.body.ttl_ms.map(|ttl| Duration::from_millis(ttl.get().into()))
    }

    pub(super) fn hold(&self, amount: Money, expires_at: Timestamp, timings: SectionTimings) -> HoldView {
        HoldView { id: self.id.clone(), items: self.body.items.clone(), amount, expires_at, timings }
    }
}
