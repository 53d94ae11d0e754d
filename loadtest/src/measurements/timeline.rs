//! Records when each sale in a round read and wrote the stock, and which sales used a stale value.
//!
//! The HTML report of `loadtest compare` draws each sale as a line from its read to its write.

use std::collections::BTreeMap;

use buyers::Record;
use serde::Serialize;
use ticketing_types::Strategy;
use timestamp::Timestamp;

/// When the sales of one round read and wrote the stock.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Timeline {
    /// The strategy.
    pub strategy: Strategy,
    /// The sales, ordered by read time.
    pub sales: Vec<Sale>,
}

/// One sale. Times are in milliseconds after the first read.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct Sale {
    /// When it read the stock.
    pub read_ms: f64,
    /// When it wrote the stock.
    pub written_ms: f64,
    /// Whether it used a stale value: an earlier sale of the event had read the same stock, and had not
    /// written yet.
    pub collides: bool,
}

/// One sale's read and write, as the shop reported them. Sorts by read time first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct StockAccess<'a> {
    read_at: Timestamp,
    written_at: Timestamp,
    event_id: &'a str,
    /// The number of free seats that the sale read.
    available: Option<i64>,
}

impl<'a> StockAccess<'a> {
    /// Returns `None` if the response has no ticket or no timings.
    fn from_record(record: &'a Record) -> Option<Self> {
        let timings = record.response.timings?;
        let ticket = record.response.tickets.first()?;
        Some(Self {
            read_at: timings.read_at?,
            written_at: timings.written_at?,
            event_id: ticket.event_id.as_str(),
            available: timings.available_read,
        })
    }
}

impl Timeline {
    /// Builds the timeline from a burst's responses.
    pub(crate) fn of(strategy: Strategy, records: &[Record]) -> Self {
        let mut accesses: Vec<_> = records.iter().filter_map(StockAccess::from_record).collect();
        accesses.sort();
        let first_read = accesses.first().map_or(Timestamp::UNIX_EPOCH, |access| access.read_at);
        let offset_ms = |time: Timestamp| (time - first_read).as_seconds_f64() * 1000.0;

        // For each event and stock value, the latest write among the sales so far that read this value.
        let mut last_writes = BTreeMap::new();
        let mut sales = Vec::new();
        for StockAccess { read_at, written_at, event_id, available } in accesses {
            let last_write = last_writes.entry((event_id, available)).or_insert(first_read);
            // A conditional update reports no stock value, because its write does not depend on the read.
            let collides = available.is_some() && read_at < *last_write;
            *last_write = written_at.max(*last_write);
            sales.push(Sale { read_ms: offset_ms(read_at), written_ms: offset_ms(written_at), collides });
        }
        Self { strategy, sales }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use buyers::{Plan, PurchaseResponse, RunId};

    use super::*;

    #[test]
    fn only_sales_that_use_the_same_number_of_one_event_at_the_same_time_collide() {
        let plan = Plan::new(RunId::named("test"), Strategy::None);
        let record = |(event, available, read, written): (&str, Option<i64>, i64, i64)| {
            let timestamp = |ms| Timestamp::from_unix_micros(ms * 1000).expect("a time");
            let body = serde_json::json!({ "tickets": [{"id": "t-1", "event_id": event}], "timings": {
                "total_ms": 1.0, "lock_wait_ms": 0.0, "section_ms": 1.0, "payment_ms": 0.0,
                "read_at": timestamp(read), "written_at": timestamp(written), "available_read": available,
            }});
            let response = PurchaseResponse::parse(201, false, None, body.to_string().as_bytes());
            Record::new(&plan.burst_order(0), 0, Duration::ZERO, Duration::ZERO, response)
        };
        let collisions = |sales: &[(&str, Option<i64>, i64, i64)]| {
            let records: Vec<_> = sales.iter().copied().map(record).collect();
            let timeline = Timeline::of(Strategy::None, &records);
            assert_eq!(timeline.sales[0].read_ms, 0.0);
            timeline.sales.iter().map(|sale| sale.collides).collect::<Vec<_>>()
        };

        // Each sale is (event, free seats that it read, read time in ms, write time in ms).
        let first = ("a", Some(9), 10, 20);
        assert_eq!(collisions(&[("a", Some(9), 15, 30), first]), [false, true]);
        assert_eq!(collisions(&[first, ("a", Some(9), 25, 30)]), [false, false], "a seat was released");
        assert_eq!(
            collisions(&[first, ("a", Some(8), 15, 30)]),
            [false, false],
            "the second purchase saw the first write"
        );
        assert_eq!(collisions(&[first, ("b", Some(9), 15, 30)]), [false, false], "another event");
        assert_eq!(collisions(&[("a", None, 10, 20), ("a", None, 15, 30)]), [false, false], "atomic");
    }
}
