//! Caches sold-out events, so that their buyers are rejected without a call to inventory or a write.
//!
//! An event is sold out if no seat is free, and no hold or cancellation can return one (decision 0010). That
//! is permanent, but entries still expire after a second, in case inventory's database was replaced.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::json;
use service_kit::peer::CallError;
use ticketing_types::inventory::ShortLine;
use ticketing_types::{Cart, EventId, ProblemKind};

use super::purchase::Purchase;
use super::rejection::Rejection;

const TTL: Duration = Duration::from_secs(1);
/// The cache's capacity. A full cache is cleared before the next insert.
const EVENTS_MAX: usize = 1_000;

/// A cache of sold-out events, with each entry's expiry. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct SoldOut(Arc<Mutex<BTreeMap<EventId, Instant>>>);

impl SoldOut {
    /// Caches the permanently sold-out events that inventory's rejection lists.
    pub(super) fn record_rejection(&self, rejection: &CallError) {
        let lines: Option<Vec<ShortLine>> = rejection.problem().and_then(|problem| problem.member("lines"));
        self.insert(&lines.unwrap_or_default());
    }

    /// Caches the events of those cart lines for which no seat is free or can become free.
    fn insert(&self, lines: &[ShortLine]) {
        let now = Instant::now();
        let mut events = self.0.lock();
        for line in lines.iter().filter(|line| line.available == 0 && !line.may_return) {
            if events.len() >= EVENTS_MAX {
                events.clear();
            }
            events.insert(line.event_id.clone(), now + TTL);
        }
    }

    /// Returns the cached rejection for a purchase. Strategies that can oversell bypass the cache, because a
    /// lost update can make seats available again.
    pub(super) fn cached_rejection(&self, purchase: &Purchase) -> Option<Rejection> {
        if purchase.terms.strategy.never_oversells() { self.lookup(&purchase.order.items) } else { None }
    }

    /// Returns the rejection that inventory would send, if all of the cart's events are cached as sold out.
    fn lookup(&self, cart: &Cart) -> Option<Rejection> {
        let now = Instant::now();
        let events = self.0.lock();
        let mut lines = Vec::new();
        for (event_id, requested) in cart.by_event() {
            let is_cached = events.get(event_id).is_some_and(|expires_at| *expires_at > now);
            if !is_cached {
                return None;
            }
            lines.push(ShortLine { event_id: event_id.clone(), requested, available: 0, may_return: false });
        }

        let mut rejection = Rejection::of_kind(ProblemKind::SoldOut, "not enough seats are free");
        rejection.members.insert("lines".to_owned(), json!(lines));
        Some(rejection)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sold_out_line(event: &str) -> ShortLine {
        let event_id = EventId::parse(event).expect("an id");
        ShortLine { event_id, requested: 2, available: 0, may_return: false }
    }

    #[test]
    fn a_cart_is_rejected_only_if_all_its_events_are_permanently_sold_out() {
        let sold_out = SoldOut::default();
        let gone = sold_out_line("gone");
        let held = ShortLine { may_return: true, ..sold_out_line("held") };
        let one_left = ShortLine { available: 1, ..sold_out_line("one-left") };
        sold_out.insert(&[gone.clone(), held, one_left]);
        let lookup = |events: &[&str]| {
            let lines = events.iter().map(|event| json!({ "event_id": event, "quantity": 2 }));
            let cart = serde_json::from_value(lines.collect()).expect("a cart");
            sold_out.lookup(&cart).map(|rejection| rejection.members["lines"].clone())
        };

        assert_eq!(lookup(&["gone"]), Some(json!([gone])));
        for cart in [&["held"][..], &["one-left"], &["unknown"], &["gone", "held"]] {
            assert_eq!(lookup(cart), None, "{cart:?}");
        }
    }
}
