//! Remembers which events are sold out, so that their buyers are refused without a call to
//! inventory and without a write.
//!
//! An event is sold out if no seat is free and none can return, from a hold or from a cancelled
//! purchase (decision 0010). That never changes. It is forgotten after a second all the same, in
//! case inventory's database was replaced.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::json;
use service_kit::CallError;
use ticketing_types::inventory::ShortLine;
use ticketing_types::{Cart, EventId, ProblemKind};

use super::purchase::Purchase;
use super::saga::Rejection;

const REMEMBERED: Duration = Duration::from_secs(1);
const EVENTS_MAX: usize = 1_000;

/// The events, and until when they are remembered. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct SoldOut(Arc<Mutex<BTreeMap<EventId, Instant>>>);

// Programs may use this type in `catch_unwind`, and parking_lot's mutex lacks these markers.
impl std::panic::UnwindSafe for SoldOut {}
impl std::panic::RefUnwindSafe for SoldOut {}

impl SoldOut {
    /// Learns from inventory's refusal of a cart.
    pub(super) fn learn(&self, refusal: &CallError) {
        let lines: Option<Vec<ShortLine>> = refusal.problem().and_then(|problem| problem.member("lines"));
        self.remember(&lines.unwrap_or_default());
    }

    fn remember(&self, lines: &[ShortLine]) {
        let now = Instant::now();
        let mut events = self.0.lock();
        for line in lines.iter().filter(|line| line.available == 0 && !line.may_return) {
            if events.len() >= EVENTS_MAX {
                events.clear();
            }
            events.insert(line.event_id.clone(), now + REMEMBERED);
        }
    }

    /// Not under a strategy that can oversell: its writes overwrite each other, so seats can come back.
    pub(super) fn refusal_of(&self, purchase: &Purchase) -> Option<Rejection> {
        if purchase.terms.strategy.never_oversells() { self.refuse(&purchase.order.items) } else { None }
    }

    /// Returns why inventory would refuse this cart; `None` unless all of its events are sold out.
    fn refuse(&self, cart: &Cart) -> Option<Rejection> {
        let now = Instant::now();
        let events = self.0.lock();
        let lines = cart.by_event().into_iter().map(|(event_id, requested)| {
            events.get(event_id).filter(|until| **until > now)?;
            Some(ShortLine { event_id: event_id.clone(), requested, available: 0, may_return: false })
        });
        let mut why = Rejection::of_kind(ProblemKind::SoldOut, "not enough seats are free");
        why.members.insert("lines".to_owned(), json!(lines.collect::<Option<Vec<_>>>()?));
        Some(why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn short(event: &str, available: i64, may_return: bool) -> ShortLine {
        let event_id = EventId::parse(event).expect("an id");
        ShortLine { event_id, requested: 2, available, may_return }
    }

    #[test]
    fn only_a_cart_without_any_chance_is_refused() {
        let sold_out = SoldOut::default();
        let gone = short("gone", 0, false);
        sold_out.remember(&[gone.clone(), short("held", 0, true), short("one-left", 1, false)]);
        let refuse = |events: &[&str]| {
            let lines = events.iter().map(|event| json!({ "event_id": event, "quantity": 2 }));
            let cart = serde_json::from_value(lines.collect()).expect("a cart");
            sold_out.refuse(&cart).map(|why| why.members["lines"].clone())
        };
        assert_eq!(refuse(&["gone"]), Some(json!([gone])));
        for cart in [&["held"][..], &["one-left"], &["unknown"], &["gone", "held"]] {
            assert_eq!(refuse(cart), None, "{cart:?}");
        }
    }
}
