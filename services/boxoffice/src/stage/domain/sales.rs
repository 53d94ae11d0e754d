//! The latest sales, for the web page: which buyer got which seat, and when the stock was read and written.
//!
//! A sale arrives with each 201 response that this box office proxies, and for a round or a room also from
//! checkout's records. It is kept once. Sales are numbered, and a reader passes the next number as a cursor.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use ticketing_types::checkout::PurchaseTimings;
use ticketing_types::id::shorten_uuids;
use ticketing_types::{Buyer, Cart, EventId, IdempotencyKey, PurchaseId, idempotency};

/// How many sales are kept: enough for both halls of the page's largest load test.
const SALES_MAX: usize = 4000;

/// A purchase that got its tickets: the fields of a `PurchaseView` that the stage needs.
#[derive(Deserialize)]
pub(crate) struct Sale {
    id: PurchaseId,
    buyer: Buyer,
    items: Cart,
    #[serde(default)]
    timings: PurchaseTimings,
}

/// A sale's tickets for one event, as the page gets them. The stream is public, and a purchase's id would
/// allow its cancellation, so ids are shortened.
#[derive(Serialize)]
struct SaleView<'a> {
    event_id: &'a EventId,
    buyer: &'a Buyer,
    /// With the event and the buyer, this identifies a sale that a page gets again after reconnecting.
    short_id: String,
    tickets: u32,
    /// The number of free seats that the purchase read, from which its seat number follows.
    available_read: Option<i64>,
    /// How long it waited for the lock.
    waited_us: i64,
    /// When it read and wrote the stock, in microseconds since the Unix epoch. If inventory's response
    /// was lost, only the read is known.
    read_us: Option<i64>,
    written_us: Option<i64>,
    /// The lock names of its idempotency key, if that is known, and of its payment.
    locks: Vec<String>,
}

impl Sale {
    fn tickets_of(&self, event_id: &EventId) -> i64 {
        let lines = self.items.lines().iter().filter(|line| line.event_id == *event_id);
        lines.map(|line| i64::from(line.quantity.get())).sum()
    }

    /// Returns how many free seats of this event the purchase read, if that is known. A purchase reports one
    /// such number: that of its event with the lowest id.
    fn available_read(&self, event_id: &EventId) -> Option<i64> {
        let reported_event = self.items.lines().iter().map(|line| &line.event_id).min()?;
        self.timings.available_read.filter(|_| reported_event == event_id)
    }

    fn views(&self, key: Option<&IdempotencyKey>) -> impl Iterator<Item = SaleView<'_>> {
        let short_id = shorten_uuids(self.id.as_str());
        let key_lock = key.map(|key| shorten_uuids(&idempotency::lock_name(&self.buyer, key.as_str())));
        let locks: Vec<_> = key_lock.into_iter().chain([format!("payment/{short_id}")]).collect();

        self.items.by_event().into_iter().map(move |(event_id, tickets)| SaleView {
            event_id,
            buyer: &self.buyer,
            short_id: short_id.clone(),
            tickets,
            available_read: self.available_read(event_id),
            waited_us: (self.timings.lock_wait_ms * 1000.0) as i64,
            read_us: self.timings.read_at.map(|at| at.unix_micros()),
            written_us: self.timings.written_at.map(|at| at.unix_micros()),
            locks: locks.clone(),
        })
    }
}

/// A ring buffer with the latest sales of all events. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Sales(Arc<Mutex<Buffer>>);

#[derive(Default)]
struct Buffer {
    /// The number of the next sale.
    next_number: u64,
    /// The number of the first sale after the stage was cleared. Earlier ones stay, to recognize replays.
    first_shown: u64,
    sales: VecDeque<Arc<(Sale, Option<IdempotencyKey>)>>,
    ids: HashSet<PurchaseId>,
}

impl Sales {
    /// Adds a sale, unless it is already there.
    pub(crate) fn add(&self, sale: Sale, key: Option<IdempotencyKey>) {
        let mut buffer = self.0.lock();
        if !buffer.ids.insert(sale.id.clone()) {
            return;
        }
        buffer.next_number += 1;
        buffer.sales.push_back(Arc::new((sale, key)));
        if buffer.sales.len() > SALES_MAX
            && let Some(oldest) = buffer.sales.pop_front()
        {
            buffer.ids.remove(&oldest.0.id);
        }
    }

    pub(crate) fn contains(&self, id: &PurchaseId) -> bool {
        self.0.lock().ids.contains(id)
    }

    pub(crate) fn tickets_of(&self, event_id: &EventId) -> i64 {
        self.0.lock().sales.iter().map(|entry| entry.0.tickets_of(event_id)).sum()
    }

    /// Returns each sale of this event: its number of tickets, and the free seats that it read, if known.
    pub(crate) fn of_event(&self, event_id: &EventId) -> Vec<(i64, Option<i64>)> {
        let buffer = self.0.lock();
        let all = buffer.sales.iter().map(|entry| &entry.0);
        let with_tickets = all.filter(|sale| sale.tickets_of(event_id) > 0);
        with_tickets.map(|sale| (sale.tickets_of(event_id), sale.available_read(event_id))).collect()
    }

    /// Hides the sales so far from all readers.
    pub(crate) fn clear(&self) {
        let mut buffer = self.0.lock();
        buffer.first_shown = buffer.next_number;
    }

    /// Returns the sales from this number on as a JSON array, if there are any, and the number of the next
    /// sale.
    pub(crate) fn since(&self, number: u64) -> (Option<String>, u64) {
        let buffer = self.0.lock();
        let next_number = buffer.next_number;
        let unseen = usize::try_from(next_number - number.max(buffer.first_shown)).unwrap_or(usize::MAX);
        // Some of the unseen sales may have left the buffer already.
        let start = buffer.sales.len().saturating_sub(unseen);
        let sales: Vec<_> = buffer.sales.range(start..).cloned().collect();
        // Purchases must not wait for the serialization.
        drop(buffer);

        let views: Vec<_> = sales.iter().flat_map(|entry| entry.0.views(entry.1.as_ref())).collect();
        let json = (!views.is_empty()).then(|| serde_json::to_string(&views).expect("plain data"));
        (json, next_number)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn sale(id: &str, events: &[&str]) -> Sale {
        let items: Vec<_> = events.iter().map(|id| json!({"event_id": id, "quantity": 1})).collect();
        let timings = json!({
            "total_ms": 1.0,
            "lock_wait_ms": 0.5,
            "section_ms": 1.0,
            "payment_ms": 1.0,
            "available_read": 3
        });
        serde_json::from_value(json!({"id": id, "buyer": "ana", "items": items, "timings": timings})).unwrap()
    }

    fn read(sales: &Sales, number: u64) -> (Vec<Value>, u64) {
        let (json, next) = sales.since(number);
        (json.map_or_default(|json| serde_json::from_str(&json).unwrap()), next)
    }

    #[test]
    fn each_sale_is_sent_once_and_the_oldest_are_forgotten() {
        let sales = Sales::default();
        assert_eq!(sales.since(0), (None, 0));

        sales.add(sale("p", &["gala"]), None);
        let (sent, next) = read(&sales, 0);
        assert_eq!(sent[0]["available_read"], 3);
        assert_eq!(sent[0]["waited_us"], 500);
        sales.add(sale("p", &["gala"]), None);
        assert_eq!(sales.since(next), (None, 1));

        sales.clear();
        sales.add(sale("p", &["gala"]), None);
        assert_eq!(sales.since(0), (None, 1), "a replay does not bring back a cleared sale");

        // The buffer overflows by one sale.
        for number in 0..=SALES_MAX {
            sales.add(sale(&format!("p{number}"), &["gala"]), None);
        }
        let (sent, next) = read(&sales, 0);
        assert_eq!((sent.len(), next), (SALES_MAX, SALES_MAX as u64 + 2));
        assert_eq!(sales.0.lock().ids.len(), SALES_MAX);
    }

    #[test]
    fn each_event_of_a_cart_gets_its_own_tickets_but_not_the_id() {
        let sales = Sales::default();
        let id = "0198c5a2-7b1e-7c3d-9f00-1234567890ab";
        sales.add(sale(id, &["opera", "gala", "opera"]), IdempotencyKey::parse("key").ok());

        let (sent, _) = read(&sales, 0);
        let seats = sent.iter().map(|it| json!([it["event_id"], it["tickets"], it["available_read"]]));
        assert_eq!(Value::from_iter(seats), json!([["gala", 1, 3], ["opera", 2, null]]));
        assert_eq!(sent[0]["short_id"], "…7890ab");
        // The page finds the buyer by the names in the members' logs, which are shortened too.
        assert!(sent[0]["locks"][0].as_str().unwrap().starts_with("purchase/…"));
        assert_eq!(sent[0]["locks"][1], "payment/…7890ab");
        assert!(!json!(sent).to_string().contains(&id[..8]));
    }
}
