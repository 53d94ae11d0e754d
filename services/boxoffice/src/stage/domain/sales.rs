//! The latest sales, for the web page: which buyer got which seat, and when the stock was read and written.
//!
//! These are the sales that this front door has proxied, whether for a load test, a phone or curl.
//! Sales are numbered. A reader passes the next number as a cursor, and so gets no sale twice.

use std::collections::VecDeque;

use chrono::{DateTime, Utc};
use parking_lot::Mutex;
use serde::Serialize;
use ticketing_types::checkout::PurchaseView;
use ticketing_types::id::shorten_uuids;
use ticketing_types::{Buyer, EventId, IdempotencyKey, idempotency};

/// How many sales are kept: one for each buyer of the page's largest load test.
const SALES_MAX: usize = 2000;

/// One sale, as the page gets it.
#[derive(Serialize)]
struct Sale<'a> {
    event_id: &'a EventId,
    buyer: &'a Buyer,
    tickets: usize,
    /// The number of free seats that the purchase read, from which its seat number follows.
    available_read: Option<i64>,
    /// How long it waited for the lock.
    waited_us: i64,
    /// When it finished reading and writing the stock, in microseconds since the Unix epoch.
    read_us: Option<i64>,
    written_us: Option<i64>,
    /// The lock names of its idempotency key and its payment, with the secret ids shortened.
    locks: Vec<String>,
}

impl<'a> Sale<'a> {
    fn new(purchase: &'a PurchaseView, key: Option<&IdempotencyKey>) -> Self {
        let timings = &purchase.timings;
        let micros = |at: Option<DateTime<Utc>>| at.map(|at| at.timestamp_micros());
        let key_lock = key.map(|key| idempotency::lock_name(&purchase.buyer, key.as_str()));
        let payment_lock = format!("payment/{}", purchase.id);
        let locks = key_lock.into_iter().chain([payment_lock]);

        Self {
            event_id: &purchase.items.lines()[0].event_id,
            buyer: &purchase.buyer,
            tickets: purchase.tickets.len(),
            available_read: timings.available_read,
            waited_us: (timings.lock_wait_ms * 1000.0) as i64,
            read_us: micros(timings.read_at),
            written_us: micros(timings.written_at),
            locks: locks.map(|name| shorten_uuids(&name)).collect(),
        }
    }
}

/// A ring buffer with the latest sales of all events.
#[derive(Default)]
pub(crate) struct Sales {
    buffer: Mutex<Buffer>,
}

#[derive(Default)]
struct Buffer {
    /// The number of the next sale.
    next_number: u64,
    /// Stored as JSON, so that each sale is serialized once for all pages.
    sales: VecDeque<String>,
}

impl Sales {
    /// Adds a completed purchase.
    pub(crate) fn add(&self, purchase: &PurchaseView, key: Option<&IdempotencyKey>) {
        let json = serde_json::to_string(&Sale::new(purchase, key)).expect("plain data");

        let mut buffer = self.buffer.lock();
        buffer.next_number += 1;
        buffer.sales.push_back(json);
        if buffer.sales.len() > SALES_MAX {
            buffer.sales.pop_front();
        }
    }

    /// Forgets all sales. Their numbers are not used again.
    pub(crate) fn clear(&self) {
        self.buffer.lock().sales.clear();
    }

    /// Returns the sales from this number on as a JSON array, if there are any, and the number of the next
    /// sale.
    pub(crate) fn since(&self, number: u64) -> (Option<String>, u64) {
        let buffer = self.buffer.lock();
        let unseen = usize::try_from(buffer.next_number - number).unwrap_or(usize::MAX);
        // Some of the unseen sales may have left the buffer already.
        let start = buffer.sales.len().saturating_sub(unseen);
        let sales: Vec<_> = buffer.sales.range(start..).map(String::as_str).collect();

        let json = if sales.is_empty() { None } else { Some(format!("[{}]", sales.join(","))) };
        (json, buffer.next_number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_sale_is_sent_once_and_the_oldest_are_forgotten() {
        let sales = Sales::default();
        let purchase = serde_json::json!({
            "id": "p",
            "status": "completed",
            "buyer": "ana",
            "items": [{"event_id": "gala", "quantity": 1}],
            "tickets": [{"id": "t", "event_id": "gala"}],
            "timings": {
                "total_ms": 1.0,
                "lock_wait_ms": 0.5,
                "section_ms": 1.0,
                "payment_ms": 1.0,
                "available_read": 3
            }
        });
        let purchase: PurchaseView = serde_json::from_value(purchase).expect("a purchase");
        assert_eq!(sales.since(0), (None, 0));

        sales.add(&purchase, None);
        let (sent, next) = sales.since(0);
        let sent: serde_json::Value = serde_json::from_str(&sent.expect("one sale")).expect("JSON");
        assert_eq!(sent[0]["available_read"], 3);
        assert_eq!(sent[0]["waited_us"], 500);
        assert_eq!(sales.since(next), (None, 1));

        // The buffer overflows by one sale.
        for _ in 0..SALES_MAX {
            sales.add(&purchase, None);
        }
        let (sent, next) = sales.since(0);
        assert_eq!(sent.map(|sent| sent.matches("ana").count()), Some(SALES_MAX));
        assert_eq!(next, SALES_MAX as u64 + 1);
    }
}
